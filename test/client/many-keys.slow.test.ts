/** A get of many keys sends its requests in rounds, which neither a slow link nor the connections of a Worker can make fail. */
import { expect, onTestFinished, test, vi } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { type Store, withStore } from "../structures/store.ts";
import { oceanMs } from "../world/durations.ts";

const namesOf = (count: number, prefix = "k"): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}/${i}`);

async function fill(store: Store, names: string[], bytes: number): Promise<void> {
  for (let i = 0; i < names.length; i += 100)
    await store.putAll(names.slice(i, i + 100), "x".repeat(bytes));
}

/** Returns the time of a get that finds all keys, in ms. */
async function timeGet(kv: QuorumKV, names: string[]): Promise<number> {
  const startMs = Date.now();
  const found = await kv.get(names);
  expect(names.filter((name) => !found.get(name))).toEqual([]);
  return Date.now() - startMs;
}

test("A get of 1,000 keys takes at most 3 round trips, and ten times the keys at most twelve times as long", () =>
  withStore(async (store) => {
    await fill(store, namesOf(10_000), 20);
    const ms = await timeGet(store.kv, namesOf(1000));
    expect(Math.round(ms / oceanMs)).toBeLessThanOrEqual(3);
    expect(await timeGet(store.kv, namesOf(10_000))).toBeLessThanOrEqual(12 * ms);
  }));

test("Over a slow link, a get sends one request after the other", () =>
  withStore(async (store) => {
    const names = namesOf(512);
    await fill(store, names, 500);
    for (const region of ["enam", "wnam", "weur"] as const)
      store.world.setRate(region, "sam", 32_000);
    let [open, most] = [0, 0];
    const kv = store.open({
      from: "sam",
      intercept(_, send) {
        most = Math.max(most, ++open);
        return send().finally(() => open--);
      },
    });
    await timeGet(kv, names);
    expect(most).toBe(1);
  }));

test("A get finishes over a slow link if the values after its first request are much larger", () =>
  withStore(async (store) => {
    const [small, large] = [namesOf(128, "small"), namesOf(768, "large")];
    await fill(store, small, 1);
    await fill(store, large, 4000);
    for (const region of ["enam", "wnam", "weur"] as const)
      store.world.setRate(region, "sam", 250_000);
    await timeGet(store.open({ from: "sam" }), [...small, ...large]);
  }));

test("A request that fails in a round is sent again alone", () =>
  withStore(async (store) => {
    const names = namesOf(500);
    await fill(store, names, 1);
    let open = 0;
    const kv = store.open({
      retryMs: 0,
      intercept: (_, send) =>
        open > 0
          ? Promise.reject(new TypeError("fetch failed"))
          : (open++, send().finally(() => open--)),
    });
    await timeGet(kv, names);
  }));

test.each(["enam", "weur", "oc"] as const)(
  "Through a binding in %s, a get and a put of the same request survive a leader that begins to hang",
  (from) =>
    withStore(async (store) => {
      const names = namesOf(1500);
      await fill(store, names, 1);
      const binding = store.world.binding(from, { signal: null });
      let [gets, open, most] = [0, 0, 0];
      let put: Promise<unknown> | undefined;
      const fetch = (url: string, init?: RequestInit): Promise<Response> => {
        if (!url.includes("/get")) return binding.fetch(url, init);
        if (++gets === 2) {
          store.world.strike("1", "silent");
          put = kv.put("b", "1", { timeout: "5s" });
        }
        most = Math.max(most, ++open);
        return binding.fetch(url, init).finally(() => open--);
      };
      const kv = new QuorumKV({ fetch }, { namespace: "shop", warn() {} });
      await timeGet(kv, names);
      await put;
      expect(most).toBe(2);
    }),
);

test("In a Worker, a get of 6,000 keys by URL during a write takes at most 50 requests, and 2 at once", () =>
  withStore(async (store) => {
    vi.stubGlobal("navigator", { userAgent: "Cloudflare-Workers" });
    onTestFinished(() => void vi.unstubAllGlobals());
    await store.kv.put("a", "0");
    let [sent, open, most] = [0, 0, 0];
    let write: Promise<unknown> | undefined;
    const kv = store.open({
      async intercept(_, send) {
        // The store refuses a whole round.
        if (++sent > 20 && open === 0) write ??= store.kv.put("a", "1");
        most = Math.max(most, ++open);
        await write;
        return send().finally(() => open--);
      },
    });
    await kv.get(namesOf(6000));
    expect([sent, most]).toEqual([49, 2]);
  }));
