import type { StoreResponse } from "./store-client.ts";

export interface RequestOptions {
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** A client that repeats a request under the same Idempotency-Key until it knows the outcome. */
export class RetryingClient {
  readonly #base: string;
  readonly #name: string;
  #requests = 0;
  /** The number of retries of a request. */
  repeats = 0;

  constructor(url: string, name: string, namespace = "default") {
    this.#base = `${url}/v1/ns/${namespace}`;
    this.#name = name;
  }

  /** Returns the first final response: one that is not retryable. */
  async send(
    method: string,
    path: string,
    { body, headers = {} }: RequestOptions = {},
  ): Promise<StoreResponse> {
    const key = `${this.#name}-${++this.#requests}`;
    const isRead = method === "GET";
    const init: RequestInit = {
      method,
      headers: isRead ? headers : { ...headers, "Idempotency-Key": key },
      ...(body === undefined ? {} : { body }),
    };
    for (;;) {
      const answer = await this.#try(this.#base + path, init);
      if (answer !== null && isFinal(answer)) return answer;
      this.repeats++;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  async #try(url: string, init: RequestInit): Promise<StoreResponse | null> {
    try {
      const response = await fetch(url, init);
      const { status, headers } = response;
      return { status, headers, body: await response.text() };
    } catch {
      // The connection broke, so the outcome is unknown.
      return null;
    }
  }
}

function isFinal({ status, body }: StoreResponse): boolean {
  if (status < 400) return true;
  const { code, retryable } = JSON.parse(body) as { code: string; retryable: boolean };
  // `lock_held` is retryable, since the lock may be released, but it is a result here.
  return !retryable || code === "lock_held";
}
