import type { EdgeBindings } from "../../../src/base/bindings.ts";
import type { Right } from "../../../src/edge/permissions/principal.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { RealStore } from "../../support/edge/real-store.ts";
import { app, lifetime } from "../edge-under-test.ts";

export const rootToken = "root-token-".padEnd(40, "x");

let count = 0;

interface Sent {
  readonly token?: string | null;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | ReadableStream<Uint8Array>;
}

export interface TokenRequest {
  readonly namespaces: readonly string[];
  readonly prefixes?: readonly string[];
  readonly can: readonly Right[];
  readonly ttl?: string;
}

/** The app with access control, and a real replica for each namespace, which is a group of its own. */
export class GuardedStore {
  /** A name that no other store of the process uses, since all apps share the leader cache. */
  readonly namespace: string;
  readonly rootToken = rootToken;
  /** The names of the replicas that were called. */
  readonly calls: string[] = [];
  /** Namespaces whose replicas do not respond. */
  readonly unreachable = new Set<string>();
  readonly #stores: Map<string, RealStore>;
  readonly env: EdgeBindings;

  constructor(vars: Partial<EdgeBindings> = {}, shared?: GuardedStore) {
    this.namespace = shared?.namespace ?? `guarded-${count++}`;
    this.#stores = (shared && shared.#stores) ?? new Map();
    const REPLICA = {
      idFromName: (name: string) => name,
      get: (name: string) => {
        const namespace = name.split("/")[0]!;
        this.calls.push(name);
        if (this.unreachable.has(namespace)) throw new Error("unreachable");
        return this.storeOf(namespace).env.REPLICA.get(name);
      },
    };
    this.env = {
      ...this.storeOf(this.namespace).env,
      KV_ROOT_TOKEN: rootToken,
      REPLICA,
      BACKUPS: new MemoryBucket(),
      ...vars,
    } as unknown as EdgeBindings;
  }

  /** Another edge of the same store, which does not know the requests to this one. */
  otherEdge(): GuardedStore {
    return new GuardedStore({}, this);
  }

  storeOf(namespace: string): RealStore {
    const store = this.#stores.get(namespace) ?? new RealStore(namespace);
    this.#stores.set(namespace, store);
    return store;
  }

  /** Sends a request with the root token, or another one, or none if it is null. */
  async fetch(method: string, path: string, { token = rootToken, headers, body }: Sent = {}) {
    const authorization = token === null ? {} : { Authorization: `Bearer ${token}` };
    const carried = body === undefined ? {} : { body, duplex: "half" };
    const init = { method, headers: { ...authorization, ...headers }, ...carried } as RequestInit;
    return app.request(path, init, this.env, lifetime);
  }

  /** Sends a request to a path below the namespace. */
  send(method: string, path: string, sent?: Sent): Promise<Response> {
    return this.fetch(method, `/v1/ns/${this.namespace}${path}`, sent);
  }

  async createToken(
    request: TokenRequest,
  ): Promise<{ readonly token: string; readonly id: string }> {
    const body = JSON.stringify({ ttl: "10m", prefixes: [""], ...request });
    const response = await this.fetch("POST", "/v1/tokens", { body });
    if (response.status !== 201) throw new Error(await response.text());
    return response.json<{ token: string; id: string }>();
  }

  /** Creates a token for the namespace of the store. */
  async tokenFor(can: readonly Right[], prefixes: readonly string[] = [""]): Promise<string> {
    return (await this.createToken({ namespaces: [this.namespace], prefixes, can })).token;
  }
}
