// @module-tag long
/** Compares the methods of a KVNamespace in miniflare's Workers KV with those of a store. */
import { beforeAll, expect, test } from "vitest";
import { type Results, runOnMiniflare, runOnStore } from "../adapters/workers-kv/runtimes.ts";
import { scenarios } from "../adapters/workers-kv/scenarios.ts";

let results: Readonly<Record<"workersKV" | "binding" | "client", Results>>;

beforeAll(async () => {
  results = { workersKV: await runOnMiniflare(), ...(await runOnStore()) };
});

test.each(Object.entries(scenarios))(
  "%s",
  (name, { workersKV, store = workersKV, binding = store }) => {
    const seen = {
      workersKV: results.workersKV[name],
      binding: results.binding[name],
      client: results.client[name],
    };
    expect(seen).toEqual({ workersKV, binding, client: store });
  },
);
