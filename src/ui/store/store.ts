import type { Connector } from "../../admin/operation.ts";
import { Connection } from "../../client/connection.ts";
import { connectionError } from "../../client/error.ts";
import type { ProblemBody } from "../../protocol/problem.ts";

export interface StoreOptions {
  /** The URL of the store, without a slash at the end. */
  readonly url: string;
  readonly token: string | null;
  /** Called with the reason when the store requires another token. */
  readonly onUnauthorized: (reason: string) => void;
  /** Called after each request with whether the store can be read. */
  readonly onConnection: (isConnected: boolean) => void;
}

/** The time after which a request counts as lost, in ms. */
const responseMs = 10_000;

/** The store that serves this page. */
export class Store {
  readonly url: string;
  /** For requests to the whole store. */
  readonly root: Connection;
  readonly #options: StoreOptions;
  readonly #namespaces = new Map<string, Connection>();

  constructor(options: StoreOptions) {
    this.url = options.url;
    this.#options = options;
    this.root = this.connect(null);
  }

  get token(): string | null {
    return this.#options.token;
  }

  /** Sends one request for a path outside of `/v1`, without retries. */
  async get(path: string, signal: AbortSignal): Promise<Response> {
    const { token, onUnauthorized } = this.#options;
    const response = await fetch(this.url + path, {
      headers: token === null ? {} : { Authorization: `Bearer ${token}` },
      signal: AbortSignal.any([signal, AbortSignal.timeout(responseMs)]),
    }).catch((error: unknown) => {
      throw connectionError(this.url, "not_applied", error);
    });
    if (response.status === 401) onUnauthorized(await readReason(response.clone()));
    return response;
  }

  /** Returns the connection to a namespace, always the same one. */
  open(namespace: string): Connection {
    const known = this.#namespaces.get(namespace) ?? this.connect(namespace);
    this.#namespaces.set(namespace, known);
    return known;
  }

  /** Returns a connection that sends another token. Its refusal does not sign out. */
  connectAs(token: string, retryMs?: number): Connection {
    return new Connection({ url: this.url, token, retryMs }, null);
  }

  connect(...[namespace, retryMs, onResponse]: Parameters<Connector["connect"]>): Connection {
    const { url, token, onUnauthorized, onConnection } = this.#options;
    const fetchAndCheck = async (target: string, init?: RequestInit): Promise<Response> => {
      const response = await fetch(target, init).catch((error: unknown) => {
        if (init?.signal?.aborted !== true) onConnection(false);
        throw error;
      });
      // Such as from a namespace without a majority. The views report failed writes and polls themselves.
      const isUnavailable = response.status === 503;
      const isSilent = init?.method !== "GET" || retryMs === 0;
      if (!isUnavailable || !isSilent) onConnection(!isUnavailable);
      if (response.status === 401) onUnauthorized(await readReason(response.clone()));
      onResponse?.(response);
      return response;
    };
    const options = { url, token: token ?? undefined, retryMs, fetch: fetchAndCheck };
    return new Connection(options, namespace);
  }
}

async function readReason(response: Response): Promise<string> {
  const text = await response.text();
  try {
    return (JSON.parse(text) as ProblemBody).detail;
  } catch {
    return text;
  }
}
