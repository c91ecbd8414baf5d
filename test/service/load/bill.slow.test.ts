/** The limits of the prices in docs/reference/cost.md, with fewer requests than `npm run bench -- bill` sends. */
import { expect, test } from "vitest";
import { billOf, countsOfAll, loads } from "../../world/bill.ts";
import { inWorld } from "../../world/in-world.ts";

const priceOf = async (name: keyof typeof loads, perSecond: number): Promise<number> => {
  // The warm-up of the highest rate would take half a minute, and changes its price by a few cents.
  const load = { ...loads[name], warmUpSeconds: perSecond > 20 ? 0 : loads[name].warmUpSeconds };
  return (await billOf(load, perSecond, perSecond > 20 ? 990 : 220)).dollars;
};

const writes = ["put", "ttl", "limit", "idempotent"] as const;
const pairs = <T>(names: readonly T[], rates: readonly number[]) =>
  names.flatMap((name) => rates.map((rate) => [name, rate] as const));

test.each(pairs(writes, [0.02, 0.2, 1, 3]))(
  "The write %s at %d a second costs at most 10 % more than on Workers KV",
  { tags: "long" },
  async (name, rate) => expect(await priceOf(name, rate)).toBeLessThan(1.1 * loads[name].workersKv),
);

test.each(pairs(writes, [5, 100]))(
  "The write %s at %d a second costs less than on Workers KV",
  async (name, rate) => expect(await priceOf(name, rate)).toBeLessThan(loads[name].workersKv),
);

test.each([0.02, 1, 3, 8, 20, 100])("Gets at %d a second cost at most $0.90", async (rate) => {
  expect(await priceOf("get", rate)).toBeLessThan(0.9);
});

test.each([0.2, 1, 3, 8, 100])(
  "Sessions at %d requests a second cost at most 30 % more than on Workers KV",
  async (rate) => expect(await priceOf("mixed", rate)).toBeLessThan(1.3 * loads.mixed.workersKv),
);

test("A stream adds nothing to the price of writes to other keys", async () => {
  const alone = await billOf(loads.put, 5, 150);
  const watched = await billOf({ ...loads.put, hasStream: true }, 5, 150);
  expect(watched.dollars).toBeLessThan(1.03 * alone.dollars);
});

test("Sessions that all expire before the next write cost one more write each", async () => {
  const tick = (await priceOf("put", 0.02)) / 11;
  expect(await priceOf("mixed", 0.02)).toBeLessThan((await priceOf("mixed-lasting", 0.02)) + tick);
});

test.each([
  ["get", "GET", null],
  ["put", "PUT", null],
  ["put with a search", "PUT", "1"],
])("No timer keeps a batcher or a replica billed after a %s", (_, method, lost) =>
  inWorld({ vars: { BATCHERS: "on", SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await world.succeed("enam", "PUT", "/keys/a");
    await world.pause(90_000);
    if (lost !== null) world.strike(lost, "dead");
    await world.succeed("weur", method, "/keys/a", { isolate: 7 });
    // The batcher still reports its counts, and the replicas stay awake after a failure.
    await world.pause(2500);
    const busyMs = () =>
      lost === null
        ? [countsOfAll(world).busyMs]
        : world.batchers().map((each) => each.countsSoFar().busyMs);
    const before = busyMs();
    await world.pause(30_000);
    expect(busyMs()).toEqual(before);
  }),
);
