import assert from "node:assert/strict";
import rateLimit from "@fastify/rate-limit";
import fastify from "fastify";
import { fastifyStore } from "quorumkv/rate-limit";
import { atOnce, countOf } from "./at-once.mjs";

/** Two servers have one limit, which holds for simultaneous requests. */
export default async function (kv) {
  const startServer = async () => {
    const app = fastify();
    await app.register(rateLimit, {
      max: 5,
      timeWindow: 60_000,
      store: fastifyStore(kv, "limits/"),
    });
    app.get("/", () => "passed");
    return app;
  };
  const servers = [await startServer(), await startServer()];
  const results = await atOnce(20, async (i) => (await servers[i % 2].inject("/")).statusCode);
  assert.deepEqual([countOf(200, results), countOf(429, results)], [5, 15]);
}
