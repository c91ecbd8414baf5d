/** `quorumkv/faults`: fault injection for tests that run in the Workers runtime, with `quorumkv/dev-worker`. */
import { type Binding, type CallOptions, QuorumKV } from "../client/index.ts";
import { FaultClient, type FaultMethods } from "./fault-client.ts";

/** The faults of a Worker's own store. A method throws if it has not done what its name says. */
export interface Faults extends FaultMethods {
  /**
   * Returns the id of the leader of a namespace, by default of `default`. Waits for an election until `timeout`, by
   * default 20 s.
   *
   * @throws Error if the namespace does not exist, or has no leader in time.
   */
  leader(namespace?: string, options?: CallOptions): Promise<string>;
  /** Removes all faults: restarts killed replicas, resumes paused and slow ones, and heals a partition. The data stays. */
  reset(): Promise<void>;
}

/** `exports.Store`, where `exports` is from "cloudflare:workers". */
export type StoreExport = (options: { props: { prefix: string } }) => Binding;

/**
 * Returns the faults of the store in the Worker under test. The Worker must be built with `quorumkv/dev-worker` as an
 * alias of `quorumkv/worker`.
 */
export function faultsOf(store: StoreExport): Faults {
  if (typeof store !== "function") {
    throw new TypeError(
      'faultsOf needs exports.Store of "cloudflare:workers", and a Worker that exports Store from "quorumkv/worker"',
    );
  }
  // A binding belongs to the request that has created it, and a test file has several.
  return new WorkerFaults({
    fetch: (url, init) => store({ props: { prefix: "" } }).fetch(url, init),
  });
}

/** The response of `GET /_local`. */
interface ActiveFaults {
  readonly killed: readonly string[];
  readonly paused: readonly string[];
  readonly slow?: Readonly<Record<string, number>>;
}

class WorkerFaults extends FaultClient implements Faults {
  readonly #store: Binding;

  constructor(store: Binding) {
    super(async (path, body) => {
      // Explains a missing alias, whose 404 would look like that of a wrong path.
      await readFaults(store);
      const init = { method: "POST", body: body === undefined ? null : JSON.stringify(body) };
      return request(store, `/_local/${path}`, init);
    });
    this.#store = store;
  }

  override async pause(id: string): Promise<void> {
    await this.#checkNotKilled(id, "pause");
    await super.pause(id);
  }

  override async slow(id: string, ms?: number): Promise<void> {
    await this.#checkNotKilled(id, "slow");
    await super.slow(id, ms);
  }

  override async resume(id: string): Promise<void> {
    await this.#checkNotKilled(id, "resume");
    await super.resume(id);
  }

  async leader(namespace = "default", options?: CallOptions): Promise<string> {
    const kv = new QuorumKV(this.#store, { namespace, timeout: "20s" });
    const path = `/v1/ns/${encodeURIComponent(namespace)}/cluster`;
    // The write below could create a missing namespace.
    const status = await this.#store.fetch(`${origin}${path}`);
    const text = await status.text();
    if (status.status === 404) throw toError(status, text);
    // Only a leader with a majority can commit this write, which changes nothing. A read would also succeed while a
    // partition isolates the leader.
    const key = "leader";
    await kv
      .txn(options)
      .check({ key, exists: true })
      .check({ key, exists: false })
      .delete(key)
      .commit();
    return (await request<{ readonly leader: string }>(this.#store, `${path}/members`)).leader;
  }

  async reset(): Promise<void> {
    const { killed, paused, slow = {} } = await readFaults(this.#store);
    await this.heal();
    for (const id of [...paused, ...Object.keys(slow)]) await super.resume(id);
    for (const id of killed) await this.restart(id);
  }

  async #checkNotKilled(id: string, action: string): Promise<void> {
    const { killed } = await readFaults(this.#store);
    if (killed.includes(id))
      throw new Error(`cannot ${action} replica ${id}, which is killed: restart it`);
  }
}

// The origin is that of this machine, because a store with access control accepts faults from no other.
const origin = "http://localhost";

async function readFaults(store: Binding): Promise<ActiveFaults> {
  const response = await store.fetch(`${origin}/_local`);
  const text = await response.text();
  if (response.ok) return JSON.parse(text) as ActiveFaults;
  if (response.status !== 404) throw toError(response, text);
  throw new Error(
    'this store has no fault injection: add resolve: { alias: { "quorumkv/worker": "quorumkv/dev-worker" } } to vitest.config.ts',
  );
}

async function request<Body>(store: Binding, path: string, init?: RequestInit): Promise<Body> {
  const response = await store.fetch(`${origin}${path}`, init);
  const text = await response.text();
  if (!response.ok) throw toError(response, text);
  return JSON.parse(text) as Body;
}

function toError({ status, headers }: Response, text: string): Error {
  const isProblem = headers.get("Content-Type") === "application/problem+json";
  return new Error(
    isProblem ? (JSON.parse(text) as { readonly detail: string }).detail : `${status} ${text}`,
  );
}
