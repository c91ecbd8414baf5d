import assert from "node:assert/strict";
import express from "express";
import { rateLimit } from "express-rate-limit";
import { QuorumKVLimits } from "quorumkv/rate-limit";
import { atOnce, countOf } from "./at-once.mjs";

/** Two servers have one limit, which holds for simultaneous requests. */
export default async function (kv) {
  const startServer = async () => {
    const limiter = rateLimit({
      windowMs: 60_000,
      limit: 5,
      store: new QuorumKVLimits(kv, "limits/"),
    });
    const app = express().use(limiter);
    app.get("/", (_, response) => response.send("passed"));
    const server = app.listen(0, "127.0.0.1");
    await new Promise((resolve) => server.once("listening", resolve));
    return server;
  };
  const servers = [await startServer(), await startServer()];
  const results = await atOnce(20, async (i) => {
    const response = await fetch(`http://127.0.0.1:${servers[i % 2].address().port}/`);
    return response.status;
  });
  for (const server of servers) server.close();
  assert.deepEqual([countOf(200, results), countOf(429, results)], [5, 15]);
}
