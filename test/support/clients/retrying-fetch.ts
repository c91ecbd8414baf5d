/** The store gives up a request after 5 s, which a busy machine can need for the first write of a namespace. */
import { setTimeout as sleep } from "node:timers/promises";
import { authorize } from "../../../src/cluster/vars.ts";
import { maxWaitMs } from "../eventually.ts";

export type Fetch = (url: string, init?: RequestInit) => Promise<Response>;

/** The errors that slowness alone can cause. `internal_error` is retryable too, but a test must see it. */
const slownessCodes = new Set([
  "no_leader",
  "unavailable",
  "not_ready",
  "overloaded",
  "upload_lost",
  "outcome_unknown",
]);

/** The store recognises the retries of these writes by their `KV-Request-Id`. */
const pathsWithRequestId = /\/v1\/ns\/[^/]+\/(?:replicas\/\d+\/)?(?:keys|txn|leases|history)\b/;
const lockPaths = /\/v1\/ns\/[^/]+\/locks\//;
/** Each POST to these paths has an effect of its own. */
const unrepeatablePaths = /\/v1\/ns\/[^/]+\/(?:backups|cluster\/(?:members|optimize|rebuild))$/;

/**
 * Returns a `fetch` that retries after the errors that slowness can cause, and applies a write at most once. After
 * `maxWaitMs` it returns the last error.
 *
 * Only locks get an `Idempotency-Key`, because that header changes what a namespace stores for a write.
 */
export const withRetries =
  (send: Fetch): Fetch =>
  async (url, init = {}) => {
    const { method = "GET" } = init;
    const target = new URL(url);
    const isWrite = method !== "GET" && method !== "HEAD";
    const hasRequestId = isWrite && pathsWithRequestId.test(target.pathname);
    const headers = {
      ...(hasRequestId && { "kv-request-id": crypto.randomUUID() }),
      ...(isWrite && lockPaths.test(target.pathname) && { "idempotency-key": crypto.randomUUID() }),
      ...Object.fromEntries(new Headers(init.headers)),
    };
    const endMs = Date.now() + maxWaitMs;
    for (;;) {
      const response = await send(target.href, { ...init, headers });
      const outcome = await outcomeOfSlowness(response, method);
      if (outcome === null || Date.now() > endMs) return response;
      if (outcome === "unknown") {
        if (unrepeatablePaths.test(target.pathname)) return response;
        // The namespace of a test has so few writes that it remembers all of them.
        if (hasRequestId && !target.searchParams.has("retry_floor"))
          target.search += `${target.search && "&"}retry_floor=0`;
      }
      await sleep(100);
    }
  };

/** Returns the `outcome` of an error that slowness can cause; null for any other response. */
async function outcomeOfSlowness(response: Response, method: string): Promise<string | null> {
  if (response.status < 500) return null;
  if (method === "HEAD" || response.headers.get("Content-Type") !== "application/problem+json")
    return response.status === 503 ? "not_applied" : null;
  const { code, outcome } = await response.clone().json<{ code: string; outcome: string }>();
  return slownessCodes.has(code) ? outcome : null;
}

export const retryingFetch = withRetries((url, init) => fetch(url, init));

/**
 * Creates namespaces for a test of `QuorumKV`, the CLI or another program. On a busy machine, a creation can
 * outlast their retries.
 */
export async function createNamespaces(
  url: string,
  names: readonly string[],
  token: string | null = null,
): Promise<void> {
  for (const name of names) {
    const init = { method: "PUT", headers: authorize(token) };
    const response = await retryingFetch(`${url}/v1/ns/${name}`, init);
    const text = await response.text();
    if (!response.ok) throw new Error(`${name} was not created: ${text}`);
  }
}
