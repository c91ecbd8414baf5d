/** The number of times that a request crosses an ocean: the deployed Worker in simulated time, where only distances count. */
import { describe, expect, test } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { inWorld, replicas, trips } from "../../world/in-world.ts";
import { World, type TimedResponse } from "../../world/world.ts";

describe("Round trips between regions", () => {
  test.each<[string, Region, number]>([
    ["put", "enam", 1],
    ["put", "weur", 1],
    ["put", "sam", 2],
    ["linearizable", "enam", 1],
    ["linearizable", "weur", 1],
    ["linearizable", "sam", 1],
    ["bounded&max_staleness=1h", "enam", 0],
    ["bounded&max_staleness=1h", "weur", 0],
    ["any", "enam", 0],
    ["any", "weur", 0],
    ["any", "sam", 1],
  ])("%s from %s: %i", async (what, from, expected) => {
    const ask = (world: World): Promise<TimedResponse> =>
      what === "put"
        ? world.succeed(from, "PUT", "/keys/a", { body: "2" })
        : world.succeed(from, "GET", `/keys/a?consistency=${what}`);
    const answer = await inWorld({}, async (world) => {
      // The first one finds out what those after it know.
      await ask(world);
      return ask(world);
    });
    expect(trips(answer)).toBe(expected);
  });

  test("the first linearizable read of an edge, which knows no leader: 1", async () => {
    const answer = await inWorld({}, (world) => world.succeed("sam", "GET", "/keys/a"));
    expect(trips(answer)).toBe(1);
  });

  test.each(replicas)("a session's read of what it has just written in %s: 0", async (from) => {
    const answer = await inWorld({}, async (world) => {
      const { headers } = await world.succeed(from, "PUT", "/keys/a", { body: "2" });
      const seen = { "KV-Bookmark": headers.get("KV-Bookmark")! };
      return world.succeed(from, "GET", "/keys/a?consistency=session", { headers: seen });
    });
    expect(trips(answer)).toBe(0);
  });
});

test.each(["2", "3"])(
  "replica %s falls silent, and holds up nobody, though an object has but six connections",
  async (id) => {
    const answers = await inWorld({ connections: 6 }, async (world) => {
      world.strike(id, "silent");
      const all: TimedResponse[] = [];
      const client = async (_: unknown, n: number): Promise<void> => {
        while (world.agenda.nowMs < 20_000) {
          all.push(await world.ask("enam", "PUT", `/keys/${n}`, { body: "2" }));
          all.push(await world.ask("enam", "GET", `/keys/${n}`));
        }
      };
      await Promise.all(Array.from({ length: 8 }, client));
      return all;
    });
    expect(answers.filter(({ status }) => status >= 300)).toEqual([]);
    expect(new Set(answers.map(({ headers }) => headers.get("KV-Served-By")))).toEqual(
      new Set(["enam/leader/1"]),
    );
    expect(Math.max(...answers.map(trips))).toBeLessThan(4);
  },
);

test.each([
  [5, ["1", "3"]],
  [7, ["1", "3", "6"]],
])("%i replicas elect a leader although %j hang, and occupy connections", async (size, ids) => {
  const homes: Region[] = ["enam", "wnam", "weur", "eeur", "apac-se", "apac-ne", "oc"];
  for (const seed of [1, 2, 3]) {
    const vars = { SLEEP_AFTER_MS: "1000" };
    const world = new World({ regions: homes.slice(0, size), seed, vars });
    await world.run(async () => {
      const put = (): Promise<TimedResponse> => world.ask("sam", "PUT", "/keys/a", { body: "1" });
      await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
      await world.pause(30_000);
      for (const id of ids) world.strike(id, "silent");
      const endMs = world.agenda.nowMs + 15_000;
      while ((await put()).status >= 300 && world.agenda.nowMs < endMs);
      expect(world.agenda.nowMs).toBeLessThan(endMs);
      for (let n = 0; n < 20; n++) expect((await put()).status).toBe(200);
    });
  }
});
