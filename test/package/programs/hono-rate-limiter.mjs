import assert from "node:assert/strict";
import { Hono } from "hono";
import { rateLimiter } from "hono-rate-limiter";
import { QuorumKVLimits, rateLimitBinding } from "quorumkv/rate-limit";
import { atOnce, countOf } from "./at-once.mjs";

/** A limit holds for simultaneous requests, with the store and with the binding. */
export default async function (kv) {
  const keyGenerator = (c) => c.req.header("client");
  const store = new QuorumKVLimits(kv, "limits/");
  const binding = rateLimitBinding(kv, { limit: 5, period: 60, prefix: "binding/" });
  for (const options of [{ limit: 5, windowMs: 60_000, store }, { binding }]) {
    const app = new Hono()
      .use(rateLimiter({ ...options, keyGenerator }))
      .get("/", (c) => c.text("passed"));
    const statusFor = async (client) => (await app.request("/", { headers: { client } })).status;
    const statuses = await atOnce(20, () => statusFor("ann"));
    assert.deepEqual([countOf(200, statuses), countOf(429, statuses)], [5, 15]);
    assert.equal(await statusFor("bob"), 200);
  }
}
