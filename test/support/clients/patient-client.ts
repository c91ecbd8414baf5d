/**
 * Requests to a store of any release that outlast the elections and timeouts of a busy machine. Retries use an
 * `Idempotency-Key`, because release 0.1 knows no `KV-Request-Id`.
 */
import { ok } from "node:assert/strict";
import { eventually } from "../eventually.ts";
import { StoreClient, type StoreResponse } from "./store-client.ts";

type Sent = Parameters<StoreClient["send"]>;

/** An `internal_error` is retryable too, but it is a bug that must fail the test. */
const isTransient = ({ status, body }: StoreResponse): boolean =>
  status === 503 || (status >= 400 && body.includes("outcome_unknown"));

const isNotApplied = ({ body }: StoreResponse): boolean => body.includes('"outcome":"not_applied"');

/** The paths whose writes accept an `Idempotency-Key` in all releases. */
const keyedPaths = /^\/v1\/ns\/[^/]+\/(?:keys|txn|leases|locks|history)\b/;

export interface FinalResponse extends StoreResponse {
  /** True if an earlier attempt may have taken effect. */
  readonly followsUnknownOutcome: boolean;
}

/**
 * Retries a request after transient errors. A write gets an `Idempotency-Key` if it accepts one and has no id.
 *
 * @param refusal a text that marks a 503 as the expected response.
 */
export function fetchFinal(
  url: string,
  init: RequestInit = {},
  refusal?: string,
): Promise<FinalResponse> {
  const { method = "GET" } = init;
  const headers = new Headers(init.headers);
  const hasId = headers.has("Idempotency-Key") || headers.has("KV-Request-Id");
  if (method !== "GET" && !hasId && keyedPaths.test(new URL(url).pathname))
    headers.set("Idempotency-Key", crypto.randomUUID());
  let mayBeApplied = false;
  return eventually(`${method} ${url} has a final response`, async () => {
    const followsUnknownOutcome = mayBeApplied;
    mayBeApplied = true;
    const sent = await fetch(url, { ...init, headers, redirect: "manual" });
    const response = { status: sent.status, headers: sent.headers, body: await sent.text() };
    if (!isTransient(response) || (refusal !== undefined && response.body.includes(refusal)))
      return { ...response, followsUnknownOutcome };
    if (isNotApplied(response)) mayBeApplied = followsUnknownOutcome;
    throw new Error(response.body);
  });
}

/** A `StoreClient` that sends its requests with `fetchFinal`. */
export class PatientClient extends StoreClient {
  readonly #base: string;
  readonly #namespace: string;

  constructor(url: string, namespace = "default") {
    super(url, namespace);
    this.#base = `${url}/v1/ns/${namespace}`;
    this.#namespace = namespace;
  }

  override send(...request: Sent): Promise<FinalResponse> {
    return this.#send(request);
  }

  /** Sends a request that must succeed. */
  async succeed(...request: Sent): Promise<StoreResponse> {
    const response = await this.#send(request);
    ok(response.status < 300, summaryOf(request, response));
    return response;
  }

  /** Sends a request that must fail with 503 and this text. */
  async expectRefusal(text: string, ...request: Sent): Promise<StoreResponse> {
    const response = await this.#send(request, text);
    ok(response.status === 503 && response.body.includes(text), summaryOf(request, response));
    return response;
  }

  /** Deletes the namespace, which must exist. */
  async deleteNamespace(): Promise<void> {
    const { status, body, followsUnknownOutcome } = await this.send(
      "DELETE",
      `?confirm=${this.#namespace}`,
    );
    ok(status === 204 || (status === 404 && followsUnknownOutcome), body);
  }

  /** Changes the members, and waits until the change is complete. Returns the ids of the new members. */
  async changeMembers(method: string, path: string, change?: object): Promise<string[]> {
    const before = await this.#stableMembers();
    const request: Sent = [method, `/cluster/members${path}`, change && JSON.stringify(change)];
    const response = await eventually(`${method} ${request[1]} is accepted`, async () => {
      const each = await this.once.send(...request);
      // A change has no idempotency key, so only the members show whether an attempt has taken effect.
      if (isTransient(each) && (await this.#stableMembers()).join() === before.join())
        throw new Error(each.body);
      return each;
    });
    ok(response.status < 300 || isTransient(response), summaryOf(request, response));
    return (await this.#stableMembers()).filter((id) => !before.includes(id));
  }

  #stableMembers(): Promise<string[]> {
    return eventually("no change of the members is in progress", async () => {
      const { members } = await json<{ members: { id: string; role: string }[] }>(
        this.succeed("GET", "/cluster/members"),
      );
      const isChanging = members.some(({ role }) => role === "learner" || role === "leaving");
      return !isChanging && members.map(({ id }) => id);
    });
  }

  #send([method, path, body, headers = {}]: Sent, refusal?: string): Promise<FinalResponse> {
    return fetchFinal(this.#base + path, { method, headers, body } as RequestInit, refusal);
  }
}

const summaryOf = ([method, path]: Sent, { status, body }: StoreResponse): string =>
  `${method} ${path}: ${status} ${body.slice(0, 500)}`;

export const json = async <T>(response: Promise<StoreResponse>): Promise<T> =>
  JSON.parse((await response).body) as T;
