// @module-tag long
/** Compares the adapters for bindings of Cloudflare with the bindings of miniflare. */
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type RateLimitBinding, rateLimitBinding } from "../../src/adapters/rate-limit.ts";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { differences, keys, type Step, year } from "./originals/compare.ts";

let miniflare: Miniflare;
let bindings: { readonly KV: KVNamespace; readonly LIMIT: RateLimitBinding };

beforeAll(async () => {
  miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      compatibilityDate,
      modules: [{ type: "ESModule", path: "worker.mjs", contents: "export default {};" }],
      kvNamespaces: ["KV"],
      ratelimits: { LIMIT: { namespace_id: "1", simple: { limit: 3, period: 60 } } },
    }),
  );
  bindings = await miniflare.getBindings();
});

afterAll(() => miniflare.dispose());

const start = Math.floor(Date.now() / 1000);

/** Workers KV refuses the long keys, which the store accepts. */
const shortKeys = [...keys.filter((key) => key.length < 100), "x/y", "./z"];

/** An endless TTL is stored as none. Others are rounded, since the clock continues. */
const showExpiration = (expiration = Infinity): unknown =>
  expiration > start + 10 * year ? "endless" : Math.round((expiration - start) / 10_000);

const namespaceStep: Step<KVNamespace> = async (namespace, pick) => {
  const key = pick(shortKeys);
  const put = (): Promise<void> => {
    const expiry = pick([
      {},
      { expirationTtl: 10_000 },
      { expirationTtl: "20000" },
      { expirationTtl: 20 * year },
      { expiration: start + 30_000 },
      { expiration: start + 30_000, expirationTtl: 10_000 },
      { expiration: start * 1000 },
      { expirationTtl: 0 },
    ]);
    // The driver of unstorage passes its `ttl` with `expirationTtl`. The adapter refuses other unknown options.
    const foreign = "expirationTtl" in expiry ? pick([{}, { ttl: 0 }, { ttl: 50_000 }]) : {};
    const options = { ...expiry, ...foreign, metadata: pick([undefined, null, 0, { by: "é" }]) };
    return namespace.put(key, pick(["1", "", '{"a":1}']), options as KVNamespacePutOptions);
  };
  const list = async (): Promise<unknown> => {
    const options = { prefix: pick([null, "a", "x/.", "x/../", "."]), limit: pick([0, 2, 2.5]) };
    const found: string[] = [];
    for (let cursor: string | null = null; ;) {
      const page: KVNamespaceListResult<unknown> = await namespace.list({ ...options, cursor });
      for (const { name, metadata = null, expiration } of page.keys) {
        found.push(JSON.stringify([name, metadata, showExpiration(expiration)]));
      }
      if (page.list_complete) return found.toSorted();
      ({ cursor } = page);
    }
  };
  const calls = {
    put,
    list,
    get: () => namespace.get(key, { type: "text", cacheTtl: 60 }),
    getWithMetadata: () => namespace.getWithMetadata(key, "text"),
    delete: () => namespace.delete(key),
  };
  return calls[pick(["put", "put", "list", "get", "getWithMetadata", "delete"])]();
};

test("asKVNamespace has the results of Workers KV", async () => {
  const adapter = asKVNamespace(new ClientUnderTest().kv);
  const found = await differences(namespaceStep, bindings.KV, adapter, { seed: 1, calls: 100 });
  expect(found).toEqual([]);
});

test("rateLimitBinding has the results of the rate limiting binding within a period", async () => {
  // The periods of the original begin with each minute, so a run that crosses one is repeated.
  for (;;) {
    const minute = Math.floor(Date.now() / 60_000);
    const step: Step<RateLimitBinding> = (binding, pick) =>
      binding.limit({ key: `${minute}/${pick(["ann", "..", keys[7]])}` });
    const adapter = rateLimitBinding(new ClientUnderTest().kv, {
      limit: 3,
      period: 60,
      prefix: "limits/",
    });
    const found = await differences(step, bindings.LIMIT, adapter, { seed: 1, calls: 16 });
    if (minute !== Math.floor(Date.now() / 60_000)) continue;
    expect(found).toEqual([]);
    return;
  }
});
