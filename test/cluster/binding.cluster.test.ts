import { isDeepStrictEqual } from "node:util";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { createNamespaces } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

const rootToken = "root-token-".padEnd(40, "x");
let miniflare: Miniflare;

beforeAll(async () => {
  const [store, caller] = await Promise.all(
    ["store", "caller"].map((name) => bundleWorker(null, `test/cluster/two-workers/${name}.ts`)),
  );
  const common = { compatibilityDate, compatibilityFlags: ["enable_request_signal"] };
  const bind = (props?: object) => ({ name: "store", entrypoint: "Store", props });
  const carts = { namespace: "shop", prefix: "cart/", can: ["read"] };
  miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      workers: [
        {
          ...common,
          name: "caller",
          modules: [{ type: "ESModule", path: "caller.mjs", contents: caller! }],
          serviceBindings: {
            SHOP: bind({ namespace: "shop" }),
            CARTS: bind(carts),
            TYPO: bind({ namespace: "shop", prefixes: ["a"] }),
            WITHOUT_PROPS: bind(),
            CARTS_BY_DEFAULT: { name: "store", props: carts },
            PLACE: { name: "store", entrypoint: "Place" },
          },
        },
        {
          ...common,
          name: "store",
          unsafeDirectSockets: [{ host: "127.0.0.1", port: 0 }],
          modules: [{ type: "ESModule", path: "store.mjs", contents: store! }],
          bindings: {
            KV_ROOT_TOKEN: rootToken,
            REGIONS: "local",
            ...steadyTimers,
          },
          durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
        },
      ],
    } as never),
  );
  const { origin } = await miniflare.unsafeGetDirectURL("store");
  await createNamespaces(`${origin}/api/kv`, ["shop"], rootToken);
});

afterAll(() => miniflare.dispose());

const tokyo = { continent: "AS", longitude: "139.7" } as const;

async function call(binding: string, ...calls: readonly (readonly unknown[])[]) {
  const init = { method: "POST", body: JSON.stringify({ binding, calls }), cf: tokyo };
  const response = await miniflare.dispatchFetch("http://caller/", init);
  return (await response.json()) as unknown[];
}

test("A Worker uses a store through a binding with props, without a token", async () => {
  const [put, value, list] = await call(
    "SHOP",
    ["put", "cart/1", "3"],
    ["get", "cart/1"],
    ["list", { prefix: "cart/1" }],
  );
  expect(put).toMatchObject({ created: true });
  expect(value).toBe("3");
  expect(list).toMatchObject({ keys: [{ name: "cart/1" }] });
});

test("A store learns through a binding where the client of the calling Worker is", async () => {
  expect(await call("PLACE", ["get", "any", "json"])).toMatchObject([tokyo]);
});

test("Values pass through a binding as streams", async () => {
  const [read] = await call("SHOP", ["stream", "large", 48]);
  expect(read).toMatchObject({ bytes: 48 * 64 * 1024 });
  expect((read as { pieces: number }).pieces).toBeGreaterThan(1);
});

test("Locks and watches work in a Worker", async () => {
  // A busy machine can miss the renewal of a short lock. Without renewals, a lock of any TTL is lost.
  const kept = [{ isLost: false, other: "lock_held" }, false];
  let locked: unknown[] = [];
  for (let ttl = 1; ttl <= 16 && !isDeepStrictEqual(locked, kept); ttl *= 4)
    locked = await call("SHOP", ["lock", `job-${ttl}`, 1500 * ttl, { ttl }], ["has", `job-${ttl}`]);
  expect(locked).toEqual(kept);
  const results = await call(
    "SHOP",
    ["put", "watched", "1"],
    ["watch", { prefix: "watched", from: 0 }],
    ["watchBriefly", 300],
    ["get", "watched"],
  );
  expect(results).toMatchObject([
    { created: true },
    { type: "put", key: "watched", value: "1" },
    { name: "TimeoutError" },
    "1",
  ]);
});

test("Errors keep their code and outcome", async () => {
  const results = await call("SHOP", ["put", "new", "1", { ifRevision: 7 }], ["put", "", "1"]);
  expect(results).toMatchObject([
    { name: "QuorumKVError", code: "precondition_failed", outcome: "not_applied", status: 412 },
    { name: "QuorumKVError", outcome: "not_applied" },
  ]);
});

test.each(["CARTS", "CARTS_BY_DEFAULT"])("The props of %s restrict its caller", async (binding) => {
  await call("SHOP", ["put", "cart/2", "4"]);
  const results = await call(binding, ["get", "cart/2"], ["get", "other"], ["put", "cart/2", "5"]);
  const forbidden = { code: "forbidden", outcome: "not_applied" };
  expect(results).toMatchObject(["4", forbidden, forbidden]);
});

test("A binding without props needs a token, and one with unknown props has no rights", async () => {
  expect(await call("WITHOUT_PROPS", ["get", "a"])).toMatchObject([{ code: "unauthorized" }]);
  const [error] = await call("TYPO", ["get", "a"]);
  expect(error).toMatchObject({ code: "misconfigured" });
  expect((error as Error).message).toContain("unknown field prefixes");
});

test("The user's Worker serves the HTTP API below a path", async () => {
  const { origin } = await miniflare.unsafeGetDirectURL("store");
  const kv = new QuorumKV({ url: `${origin}/api/kv`, token: rootToken, namespace: "shop" });
  await kv.put("by/http", "1");
  expect(await kv.get("by/http")).toBe("1");
  expect(await call("SHOP", ["get", "by/http"])).toEqual(["1"]);
  const response = await fetch(`${origin}/api/kv/v1/ns/shop/replicas/9/keys/a`);
  expect(await response.json()).toMatchObject({
    type: "/api/kv/problems/unauthorized",
    instance: "/api/kv/v1/ns/shop/replicas/9/keys/a",
  });
});

test.each([
  [1000, 1],
  [300, 100_000],
])(
  "%i parallel puts of %i bytes succeed after a request was cancelled in its burst",
  async (count, bytes) => {
    const prefix = `burst/${bytes}/`;
    await call("SHOP", ["put", "lone", "1"], ["abandonBurst", count, bytes]);
    expect(await call("SHOP", ["burst", prefix, count, bytes], ["count", { prefix }])).toEqual([
      [],
      count,
    ]);
  },
);
