/** Writes that meet replaced members, an old floor, or several cold starts in sequence. */
import { describe, expect, test } from "vitest";
import { maxBackoffMs } from "../../../src/routing/calls/lateness.ts";
import type { Region } from "../../../src/base/regions.ts";
import { flushMs } from "../../world/durations.ts";
import { World } from "../../world/world.ts";

const regions: Region[] = ["enam", "wnam", "weur"];
const vars = { SLEEP_AFTER_MS: "1000" };
const idleMs = 90_000;
const body = JSON.stringify({ if: [], then: [{ op: "increment", key: "n", by: 1 }] });

const increment = (world: World, from: Region, isolate = 0) =>
  world.succeed(from, "POST", "/txn", { body, isolate });

const counterOf = async (world: World): Promise<string> =>
  (await world.succeed("wnam", "GET", "/keys/n")).text;

/** A deletion makes all floors too old, as a whole window of writes does. */
const deleteNamespace = (world: World) =>
  world.succeed("wnam", "DELETE", "?confirm=shop", { isolate: 9 });

async function replace(world: World, ids: readonly string[]): Promise<void> {
  for (const replaces of ids)
    await world.succeed("enam", "POST", "/cluster/members", { body: JSON.stringify({ replaces }) });
}

test.each(["dead", "silent"] as const)(
  "[Q13] new members replace a %s leader as fast as the first ones",
  async (fate) => {
    const failoverMs = (ids: readonly string[]): Promise<number> => {
      const world = new World({ regions, vars });
      return world.run(async () => {
        await increment(world, "enam");
        await replace(world, ids);
        await world.pause(idleMs);
        world.strikeRegion("enam", fate);
        return (await increment(world, "enam")).ms;
      });
    };
    // The two runs can differ by a pause of the search, and by the flushes of the vote and the commit.
    const chanceMs = maxBackoffMs + 4 * flushMs;
    expect(await failoverMs(["2", "3"])).toBeLessThan((await failoverMs([])) + chanceMs);
  },
);

describe.each(["dead", "silent"] as const)("After the failover from a %s leader", (fate) => {
  async function failOver(world: World): Promise<void> {
    await deleteNamespace(world);
    await increment(world, "wnam", 9);
    world.strikeRegion("enam", fate);
    await increment(world, "wnam", 9);
  }

  test.each([
    ["enam", "off"],
    ["weur", "off"],
    ["enam", "on"],
  ] as const)("an idle isolate in %s writes once, with batchers %s", (from, BATCHERS) => {
    const world = new World({ regions, vars: { ...vars, BATCHERS } });
    return world.run(async () => {
      await increment(world, "enam");
      for (const isolate of [0, 1]) await increment(world, from, isolate);
      await failOver(world);
      await world.pause(idleMs);
      await increment(world, from);
      const headers = { "KV-Request-Id": "without-time-floor" };
      await world.pause(idleMs);
      await world.succeed(from, "POST", "/txn", { body, headers, isolate: 1 });
      expect(await counterOf(world)).toBe("4");
    });
  });
});

test("An isolate sends no write to a leader that it knows to be replaced", () => {
  const world = new World({ regions, vars });
  return world.run(async () => {
    await increment(world, "enam");
    await increment(world, "weur");
    await replace(world, ["1"]);
    await world.pause(idleMs);
    world.strike("1", "dead");
    // The response names the members, and renews the floor.
    await world.succeed("weur", "GET", "/keys/n?consistency=any");
    await deleteNamespace(world);
    await increment(world, "wnam", 9);
    await increment(world, "weur");
    expect(await counterOf(world)).toBe("2");
  });
});

describe("With batchers and slow cold starts", () => {
  const options = { regions, vars: { ...vars, BATCHERS: "on" } };

  const five: Region[] = [...regions, "eeur", "apac-se"];

  test.each(["put", "transaction"])("a %s creates a store with five replicas", (kind) => {
    const slow = { regions: five, coldStartMs: 700, requestConnections: Infinity };
    const world = new World({ ...options, ...slow });
    return world.run(async () => {
      if (kind === "put") await world.succeed("oc", "PUT", "/keys/n", { body: "1" });
      else await increment(world, "oc");
      expect(await counterOf(world)).toBe("1");
    });
  });

  // Twelve objects have to start, and six connections make that take longer than a request may wait.
  test("[W4] with six connections, the retry of such a put succeeds", () => {
    const world = new World({ ...options, regions: five, coldStartMs: 700 });
    return world.run(async () => {
      await world.ask("oc", "PUT", "/keys/n", { body: "1" });
      await world.succeed("oc", "PUT", "/keys/n", { body: "1" });
      expect(await counterOf(world)).toBe("1");
    });
  });

  test.each([
    [600, 30_000],
    [700, 30_000],
    [700, idleMs],
  ])("[N3] of %i ms, a write recreates a moved namespace after %i ms", (coldStartMs, pauseMs) => {
    const world = new World({ ...options, coldStartMs });
    return world.run(async () => {
      await increment(world, "enam");
      await replace(world, ["2", "3"]);
      await deleteNamespace(world);
      await world.pause(pauseMs);
      await increment(world, "enam");
      expect(await counterOf(world)).toBe("1");
    });
  });

  test("[N3] of 1000 ms, a batcher leaves no write to a moved namespace in doubt", () => {
    const world = new World({ ...options, coldStartMs: 1000 });
    return world.run(async () => {
      await increment(world, "enam");
      await replace(world, ["2", "3"]);
      await world.pause(idleMs);
      const inDoubt: boolean[] = [];
      world.observeCalls(({ response }) => {
        const { attempt } = (response ?? {}) as { attempt?: { mayBeApplied?: boolean } };
        if (attempt !== undefined) inDoubt.push(attempt.mayBeApplied === true);
      });
      await increment(world, "enam");
      expect(new Set(inDoubt)).toEqual(new Set([false]));
    });
  });
});
