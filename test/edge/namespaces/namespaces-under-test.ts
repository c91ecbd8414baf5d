import { regionLocations } from "../../../src/cluster/worker/local-network.ts";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import type { Region } from "../../../src/base/regions.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import type { ClientBatchResult } from "../../../src/protocol/client.ts";
import type {
  BootstrapRequest,
  BootstrapResult,
  RetireRequest,
} from "../../../src/protocol/management.ts";
import { replicaOrigin, replicaPaths } from "../../../src/protocol/replica-call.ts";
import type { Member } from "../../../src/raft/types.ts";
import { executeOnEmptyState } from "../../../src/replica/missing/empty-state.ts";
import { parseClientBatch } from "../../../src/replica/validate.ts";
import { idleMetrics } from "../../support/edge/idle-metrics.ts";
import { RealStore } from "../../support/edge/real-store.ts";
import { app, lifetime } from "../edge-under-test.ts";

/** Tests share the leader cache of the process, so each has namespaces of its own. */
let count = 0;
export const newName = (prefix = "ns-"): string => `${prefix}${String(count++).padStart(4, "0")}`;

type HeaderMap = Readonly<Record<string, string>>;

const rootToken = "root-token-".padEnd(40, "x");
export const accessControl = { KV_ROOT_TOKEN: rootToken };
export const rootHeaders: HeaderMap = { Authorization: `Bearer ${rootToken}` };

/** Replicas besides the first never join a group, and serve no batches. */
function answerWithoutGroup(path: string): Response {
  if (path === replicaPaths.client) throw new Error("this replica serves no batches");
  return new Response(toBytes({ type: "uninitialised", storage: 7, acceptsPlacedIds: true }));
}

/**
 * The app with namespaces that do not exist until it creates them. Each then is a group of one real
 * replica.
 */
export class NamespacesUnderTest {
  readonly stores = new Map<string, RealStore>();
  /**
   * The calls of the edge to replicas, such as `shop /bootstrap`. Leaves out status requests, and
   * retries: the leader cache may know the sequence number of an earlier test.
   */
  readonly calls: string[] = [];
  /** The members with which groups were founded, except that of the registry. */
  readonly initialMembers: (readonly Member[])[] = [];
  /**
   * The region that the first call to each object names, by the name of the object. Cloudflare
   * creates it there.
   */
  readonly homes = new Map<string, string | undefined>();
  /** Namespaces whose replicas do not respond. */
  readonly unreachable = new Set<string>();
  /** Namespaces whose bootstrap replica has lost its storage, and whose other replicas the settings do not name. */
  readonly lost = new Set<string>();
  /** Namespaces whose replica 1 does not know reservations, because a deployment has not reached it. */
  readonly older = new Set<string>();
  /** The region of the clients; null if it is unknown. */
  from: Region | null = null;
  /** Runs once before a call, such as `shop /bootstrap`. */
  readonly before = new Map<string, () => unknown>();
  readonly env: EdgeBindings;

  constructor(vars: Partial<EdgeBindings> = {}) {
    const objects = {
      idFromName: (name: string) => name,
      get: (name: string, { locationHint }: DurableObjectNamespaceGetDurableObjectOptions) => ({
        fetch: (url: string, init: RequestInit) => {
          if (!this.homes.has(name)) this.homes.set(name, locationHint);
          return this.#reach(name, url, init);
        },
      }),
      jurisdiction: (): object => objects,
    };
    this.env = {
      REPLICAS: "1",
      REGIONS: "local",
      HEARTBEAT_MS: "50",
      ELECTION_MIN_MS: "150",
      ELECTION_MAX_MS: "300",
      ...vars,
      REPLICA: objects as object as DurableObjectNamespace,
    };
  }

  /** Sends a request to a path below `/v1/ns`. */
  async send(
    method: string,
    path: string,
    body: string | null = null,
    headers: HeaderMap = {},
    vars: Partial<EdgeBindings> = {},
  ): Promise<Response> {
    const env = { ...this.env, ...vars };
    const cf = this.from === null ? undefined : regionLocations[this.from];
    const request = new Request(`http://localhost/v1/ns${path}`, { method, body, headers });
    return app.fetch(Object.assign(request, { cf }), env, lifetime);
  }

  /** Creates a token, and returns the headers with it. Needs access control. */
  async authorize(
    namespaces: readonly string[],
    can: readonly string[],
    prefixes: readonly string[] = [""],
  ): Promise<HeaderMap> {
    const body = JSON.stringify({ namespaces, prefixes, can, ttl: "1m" });
    const response = await this.send("POST", "/../tokens", body, rootHeaders);
    const { token } = await response.json<{ token: string }>();
    return { Authorization: `Bearer ${token}` };
  }

  /** Adds a group without an entry in the registry, as a store from before the registry has it. */
  found(namespace: string): RealStore {
    const store = new RealStore(namespace);
    this.stores.set(namespace, store);
    return store;
  }

  async #reach(name: string, url: string, init: RequestInit): Promise<Response> {
    const [namespace = "", id] = name.split("/");
    const path = new URL(url).pathname;
    const call = `${namespace} ${path}`;
    const first = this.before.get(call);
    this.before.delete(call);
    await first?.();
    if (this.unreachable.has(namespace)) throw new Error(`${name} is unreachable`);
    // Replica 1 stands in for members with placed ids.
    if (path === replicaPaths.bootstrap && id !== "1")
      return this.#answerBootstrap(namespace, init);
    if (path === replicaPaths.retire) {
      const { members } = fromBytes<RetireRequest>(init.body as ArrayBuffer);
      return new Response(toBytes({ type: "left", id, members, isNoMember: true }));
    }
    if (id !== "1") return answerWithoutGroup(path);
    const isStatus = path === replicaPaths.status || path === replicaPaths.checkLeader;
    if (!isStatus && this.calls.at(-1) !== call) this.calls.push(call);
    if (path === replicaPaths.reserve) return this.#answerReserve(name, namespace);
    if (path === replicaPaths.bootstrap) return this.#answerBootstrap(namespace, init);
    const store = this.stores.get(namespace);
    if (store !== undefined) return store.env.REPLICA.get(name).fetch(url, init);
    if (path !== replicaPaths.client) return new Response(toBytes({ type: "uninitialised" }));
    const batch = parseClientBatch(fromBytes(init.body as ArrayBuffer));
    const results = executeOnEmptyState(batch);
    const servedBy = { replica: "1", region: "local", role: "none", term: 0, epoch: 1 };
    const { version } = batch;
    const result: ClientBatchResult = {
      version,
      results,
      servedBy,
      sequence: 0,
      revision: 0,
      isEmpty: true,
    };
    const description = { status: { type: "uninitialised" }, metrics: idleMetrics(true) };
    return new Response(toBytes(batch.describe === true ? { ...result, description } : result));
  }

  async #answerReserve(name: string, namespace: string): Promise<Response> {
    if (this.older.has(namespace)) return new Response("no POST /reserve here", { status: 404 });
    const store = this.stores.get(namespace);
    if (store === undefined) return answerWithoutGroup(replicaPaths.reserve);
    return store.env.REPLICA.get(name).fetch(`${replicaOrigin}${replicaPaths.status}`, {});
  }

  #answerBootstrap(namespace: string, { body }: RequestInit): Response {
    const isNew = !this.stores.has(namespace) && !this.lost.has(namespace);
    if (isNew) {
      if (namespace !== "_quorumkv")
        this.initialMembers.push(fromBytes<BootstrapRequest>(body as ArrayBuffer).members);
      this.found(namespace);
    }
    return new Response(toBytes({ type: isNew ? "founded" : "exists" } satisfies BootstrapResult));
  }
}
