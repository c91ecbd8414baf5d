/** The effects of compatibility flags that are not set, with the remedy in wrangler.toml. */
const effects = {
  enable_ctx_exports:
    "ctx.exports.Store does not exist, so a Worker cannot use its own store: set compatibility_date to 2025-11-17 or later",
  enable_request_signal:
    "locks are acquired for clients that have gone: add enable_request_signal to compatibility_flags",
  global_fetch_strictly_public:
    "REPLICA_URLS of the same zone or account cannot be reached: add global_fetch_strictly_public to compatibility_flags",
} as const;

type Flag = keyof typeof effects;

/** The runtime's own description of its flags; undefined outside of Workers. */
const runtime = (globalThis as { readonly Cloudflare?: Cloudflare }).Cloudflare;

/** Describes the effects of those flags that are not set. */
const describeMissing = (...flags: readonly Flag[]): readonly string[] =>
  flags
    .filter((flag) => runtime?.compatibilityFlags[flag] === false)
    .map((flag) => `${effects[flag]} in wrangler.toml`);

/** The flags that every store needs, and that are not set. */
export const missingFlags = describeMissing("enable_ctx_exports", "enable_request_signal");

/** The further flags that replicas in separate Workers need, and that are not set. */
export const missingRemoteFlags = describeMissing("global_fetch_strictly_public");

/**
 * True if a request that another one wakes continues in its own context, so that requests can share a call. Otherwise
 * it continues in the context of the other, where the runtime refuses its timers, calls and response.
 * `@cloudflare/vitest-plugin` turns this off for all tests, with the flag `no_handle_cross_request_promise_resolution`.
 */
export const canWakeOtherRequests: boolean =
  runtime?.compatibilityFlags["handle_cross_request_promise_resolution"] !== false;
