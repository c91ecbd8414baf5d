import assert from "node:assert/strict";
import { asMemcached } from "quorumkv/rate-limit";
import { RateLimiterMemcache } from "rate-limiter-flexible";
import { atOnce, countOf } from "./at-once.mjs";

/** Two servers have one limit, which holds for simultaneous calls. */
export default async function (kv) {
  const options = { storeClient: asMemcached(kv, "limits/"), points: 5, duration: 60 };
  const limiters = [new RateLimiterMemcache(options), new RateLimiterMemcache(options)];
  const consume = (i) =>
    limiters[i % 2].consume("ann").then(
      () => "passed",
      (refusal) => (refusal instanceof Error ? refusal.message : "refused"),
    );
  const results = await atOnce(20, consume);
  assert.deepEqual([countOf("passed", results), countOf("refused", results)], [5, 15]);
  assert.equal(await limiters[0].delete("ann"), true);
  assert.equal((await limiters[1].consume("ann")).remainingPoints, 4);
}
