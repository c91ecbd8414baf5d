import type { Context, Next } from "hono";
import { logErrorOf } from "../../protocol/error-log.ts";
import type { EdgeEnv } from "../env.ts";
import { Problem } from "../../base/problem.ts";

/**
 * Limits the requests of each token, if the Worker has the binding RATE_LIMIT. In an open store, and
 * on public paths, each client address counts as a token. Cloudflare counts separately in each of
 * its locations.
 */
export function limitRate(c: Context<EdgeEnv>, next: Next): Promise<void> {
  const { RATE_LIMIT: limiter } = c.env;
  return limiter === undefined ? next() : checkRate(c, limiter).then(next);
}

async function checkRate(c: Context<EdgeEnv>, limiter: RateLimit): Promise<void> {
  const key = c.get("principal")?.id || (c.req.header("CF-Connecting-IP") ?? "");
  // A failure of the limiter must not stop the store.
  const outcome = await limiter.limit({ key }).catch(logErrorOf("the rate limiter"));
  if (outcome?.success === false)
    throw new Problem("rate_limited", "too many requests; send fewer at a time");
}
