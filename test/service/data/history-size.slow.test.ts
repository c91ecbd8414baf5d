/** A history that fills a namespace is named by the status and by the error. */
import { expect, test } from "vitest";
import type { QuorumKV } from "../../../src/client/index.ts";
import type { ClusterStatus } from "../../../src/protocol/cluster-status.ts";
import { runInWorld } from "../../cli/cli-in-world.ts";
import { codeOf, type Store, withStore } from "../../structures/store.ts";

const meter = (kv: QuorumKV) =>
  kv
    .txn()
    .increment("rate/ab12cd34/29978944", 1, { ttl: "1h" })
    .increment("usage/2026-12/ab12cd34")
    .commit();

const statusOf = async ({ world }: Store): Promise<ClusterStatus> =>
  JSON.parse((await world.succeed("enam", "GET", "/cluster")).text);

const options = (history: string, maxBytes = 1e9) => ({
  vars: {
    ...(history && { DEFAULT_HISTORY: history }),
    SLEEP_AFTER_MS: "1000",
    STORAGE_BYTES: String(maxBytes),
    LOG_BYTES: "16384",
  },
});

const loads: Record<string, (kv: QuorumKV) => Promise<unknown>> = {
  counters: async (kv) => {
    for (let i = 0; i < 60; i++) await Promise.all(Array.from({ length: 50 }, () => meter(kv)));
  },
  "long values": async (kv) => {
    for (let i = 0; i < 100; i++) await kv.put("a", "x".repeat(40_000));
  },
  "large values": async (kv) => {
    for (let i = 0; i < 4; i++) await kv.put("a", "x".repeat(1_500_000));
  },
};

test.each(Object.keys(loads))(
  "The estimate for %s is near the space that the history takes",
  { tags: "long" },
  async (name) => {
    const measure = (history: string) =>
      withStore(async (store) => {
        await loads[name]!(store.kv);
        await store.world.pause(600_000);
        await runInWorld(store.world, ["ns", "compact", "shop"]);
        return (await statusOf(store)).replicas[0]!;
      }, options(history));
    const [kept, dropped] = [await measure("35d"), await measure("")];
    expect(dropped.historyBytes).toBeUndefined();
    const ratio = kept.historyBytes! / (kept.storageBytes! - dropped.storageBytes!);
    expect(Math.abs(1 - ratio)).toBeLessThan(0.3);
  },
);

test("The revisions that a restore skips do not count", () =>
  withStore(async (store) => {
    const { kv, world } = store;
    const estimate = async (): Promise<number> => {
      await Promise.all(Array.from({ length: 200 }, () => kv.increment("n")));
      return (await statusOf(store)).replicas[0]!.historyBytes!;
    };
    const before = await estimate();
    const { text: body } = await world.succeed("enam", "GET", "/export");
    await world.succeed("enam", "POST", "/import?replace", { body });
    await kv.put("live", "x".repeat(500_000));
    expect((await estimate()) / before).toBeCloseTo(2, 0);
  }, options("35d")));

test("The error and the status name a command after which writes work again", () =>
  withStore(
    async (store) => {
      const { kv, world } = store;
      await kv.put("flags/checkout", "on");
      for (let codes: string[] = []; !codes.includes("storage_full");)
        codes = await Promise.all(Array.from({ length: 50 }, () => codeOf(meter(kv))));
      const advice =
        /about 0\.[3-9] MB is history, which `quorumkv ns create shop --history TIME` shortens/;
      await expect(kv.put("flags/checkout", "off")).rejects.toMatchObject({
        code: "storage_full",
        message: expect.stringMatching(advice),
        details: { history_bytes: expect.any(Number) },
      });
      const { stderr } = await runInWorld(world, ["cluster", "status", "-n", "shop"]);
      expect(stderr).toMatch(advice);
      expect(stderr).toMatch(/MB of each replica is history/);
      await runInWorld(world, ["ns", "create", "shop", "--history", "1s", "--yes"]);
      await world.pause(10_000);
      await kv.put("flags/checkout", "off");
      expect((await statusOf(store)).warnings).toEqual([]);
    },
    options("35d", 1e6),
  ));
