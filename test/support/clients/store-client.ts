/** A client of one namespace, and a writer that records which keys the store must hold. */

import { eventually } from "../eventually.ts";
import { type Fetch, retryingFetch } from "./retrying-fetch.ts";

export interface StoreResponse {
  readonly status: number;
  readonly body: string;
  readonly headers: Headers;
}

/** The fields of problem+json that the tests use. */
export interface ProblemResponse {
  readonly status: number;
  readonly code: string;
  readonly outcome: "not_applied" | "applied" | "unknown";
  readonly retryable: boolean;
  readonly detail: string;
}

export class StoreClient {
  readonly #url: string;
  readonly #namespace: string;
  readonly #fetch: Fetch;

  /** By default, the client makes one attempt for each request. */
  constructor(url: string, namespace = "default", send: Fetch = fetch) {
    this.#url = url;
    this.#namespace = namespace;
    this.#fetch = send;
  }

  /** Returns a client that retries after the errors that a slow machine can cause. */
  static retrying(url: string, namespace = "default"): StoreClient {
    return new StoreClient(url, namespace, retryingFetch);
  }

  /** This client without retries, for a request whose first response is the subject of a test. */
  get once(): StoreClient {
    return new StoreClient(this.#url, this.#namespace);
  }

  put(key: string, value: string, query = ""): Promise<StoreResponse> {
    return this.send("PUT", `${keyPath(key)}${query}`, value);
  }

  get(key: string, query = ""): Promise<StoreResponse> {
    return this.send("GET", `${keyPath(key)}${query}`);
  }

  delete(key: string): Promise<StoreResponse> {
    return this.send("DELETE", keyPath(key));
  }

  async send(
    method: string,
    path: string,
    body?: string | Uint8Array,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<StoreResponse> {
    const response = await this.#fetch(`${this.#url}/v1/ns/${this.#namespace}${path}`, {
      method,
      headers,
      redirect: "manual",
      ...(body === undefined ? {} : { body: body as RequestInit["body"] & {} }),
    });
    return {
      status: response.status,
      body: await response.text(),
      headers: response.headers,
    };
  }
}

const keyPath = (key: string): string => `/keys/${encodeURIComponent(key)}`;

export const isWritten = ({ status }: StoreResponse): boolean => status === 200 || status === 201;

/** Puts one key after another without pause, and records the acknowledged puts. */
export class Writer {
  /** Value by key, of the acknowledged puts. */
  readonly acknowledged = new Map<string, string>();
  /** All other responses. */
  readonly refusals: StoreResponse[] = [];
  readonly #client: StoreClient;
  readonly #name: string;
  readonly #stop = new AbortController();
  #done: Promise<void> = Promise.resolve();

  constructor(client: StoreClient, name: string) {
    this.#client = client.once;
    this.#name = name;
  }

  start(): this {
    this.#done = this.#run();
    return this;
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  /** Waits until `count` more puts have been acknowledged. */
  async progress(count: number): Promise<void> {
    const target = this.acknowledged.size + count;
    await eventually(`${count} more acknowledged puts`, () => {
      if (this.acknowledged.size >= target) return true;
      throw new Error(`last refusal: ${JSON.stringify(this.refusals.at(-1) ?? null)}`);
    });
  }

  async #run(): Promise<void> {
    for (let i = 0; !this.#stop.signal.aborted; i++) {
      const [key, value] = [`${this.#name}/${i}`, `value ${i} of ${this.#name}`];
      // A lost connection counts as a response without an acknowledgement.
      const answer = await this.#client.put(key, value).catch((error: unknown): StoreResponse => ({
        status: 0,
        body: String(error),
        headers: new Headers(),
      }));
      if (isWritten(answer)) this.acknowledged.set(key, value);
      else this.refusals.push(answer);
    }
  }
}

/** Returns the keys whose acknowledged value the store does not hold. */
export async function findMissingKeys(
  client: StoreClient,
  acknowledged: ReadonlyMap<string, string>,
): Promise<string[]> {
  const lost: string[] = [];
  const entries = [...acknowledged];
  for (let i = 0; i < entries.length; i += 16) {
    const some = entries.slice(i, i + 16);
    const answers = await Promise.all(some.map(([key]) => client.get(key)));
    answers.forEach(({ status, body }, n) => {
      const [key, value] = some[n]!;
      if (status !== 200 || body !== value) lost.push(`${key}: ${status} ${body}`);
    });
  }
  return lost;
}
