import { describe, expect, test } from "vitest";
import { type Region, regions } from "../../../src/base/regions.ts";
import { deployedTimers } from "../../../src/cluster/vars.ts";
import { writeMs } from "../../world/durations.ts";
import { replicas } from "../../world/in-world.ts";
import { World, type TimedResponse, type WorldOptions } from "../../world/world.ts";

const megabyte = 1e6;
const value = "x".repeat(megabyte);

/** The most times that a value may pass a link. */
const maxCopies = 1.3;

/** Longer than the time after which idle replicas are evicted, in ms. */
const evictionMs = 120_000;

const putLarge = (world: World, count: number): Promise<TimedResponse[]> =>
  Promise.all(
    Array.from({ length: count }, (_, i) =>
      world.ask("enam", "PUT", `/keys/${i}`, { body: value }),
    ),
  );

const failures = (responses: readonly TimedResponse[]): string[] =>
  responses.filter(({ status }) => status >= 300).map(({ text }) => text);

/** Runs `work`, and returns the megabytes that reach some regions because of it. */
async function megabytesTo(
  world: World,
  ends: readonly Region[],
  work: () => Promise<unknown>,
): Promise<number> {
  const links = regions.flatMap((from) => ends.map((to) => [from, to] as const));
  const total = (): number => links.reduce((sum, link) => sum + world.carriedBytes(...link), 0);
  const before = total();
  await work();
  await world.pause(10_000);
  return (total() - before) / megabyte;
}

/** Runs `work` while another isolate sends small puts, which keep the group awake and must all succeed. */
async function besideSmallPuts<T>(world: World, work: () => Promise<T>): Promise<T> {
  const responses: TimedResponse[] = [];
  const state = { isDone: false };
  const putting = (async () => {
    for (; !state.isDone; await world.pause(200))
      responses.push(await world.ask("enam", "PUT", "/keys/small", { body: "x", isolate: 1 }));
  })();
  await world.pause(3000);
  const result = await work().finally(() => (state.isDone = true));
  await putting;
  expect(failures(responses)).toEqual([]);
  return result;
}

function expectOnce(megabytes: number, needed: number): void {
  expect(megabytes).toBeGreaterThanOrEqual(needed);
  expect(megabytes).toBeLessThanOrEqual(maxCopies * needed);
}

describe.each([1, 2, 3])("With seed %i and links of limited rate,", (seed) => {
  /** @param rate in MB/s. */
  function atRate(
    rate: number,
    work: (world: World) => Promise<void>,
    { vars, ...more }: Partial<WorldOptions> = {},
  ): Promise<void> {
    const world = new World({
      regions: replicas,
      seed,
      weather: { bytesPerSecond: rate * megabyte },
      vars: { SLEEP_AFTER_MS: "1000", ...vars },
      ...more,
    });
    return world.run(async () => {
      for (const from of ["enam", "apac"] as const)
        await world.succeed(from, "PUT", "/keys/a", { body: "1" });
      await world.pause(5000);
      await work(world);
    });
  }

  async function expectPutsTravelOnce(
    world: World,
    count: number,
    followers = replicas.slice(1),
  ): Promise<void> {
    const megabytes = await megabytesTo(world, followers, async () =>
      expect(failures(await putLarge(world, count))).toEqual([]),
    );
    expectOnce(megabytes, count * followers.length);
  }

  const loads = [
    [2, 1.5],
    [8, 3],
  ];

  test.each(loads)(
    "[L16] [L17] %i large puts at %d MB/s travel once beside small puts",
    (count, rate) =>
      atRate(rate, (world) => besideSmallPuts(world, () => expectPutsTravelOnce(world, count))),
  );

  test.each(loads)(
    "[L17] [L19] %i large puts at %d MB/s travel once from an evicted leader",
    (count, rate) =>
      atRate(rate, async (world) => {
        await world.pause(evictionMs);
        await expectPutsTravelOnce(world, count);
      }),
  );

  test.each(loads)(
    "[L20] %i large puts at %d MB/s travel once to the only follower",
    (count, rate) =>
      atRate(rate, async (world) => {
        world.strike("3", "dead");
        await besideSmallPuts(world, () => expectPutsTravelOnce(world, count, ["wnam"]));
      }),
  );

  test.each([
    ["two values", "dead", 2, false],
    ["two values", "silent", 2, false],
    ["one value after a slow flush", "dead", 1, true],
    ["two values after a slow flush", "dead", 2, true],
  ] as const)(
    "[L17] [L20] the loss of %s beside a %s follower costs about a second",
    (_, fate, count, stalls) =>
      atRate(20, async (world) => {
        world.strike("3", fate);
        await besideSmallPuts(world, async () => {
          if (stalls) {
            const fault = world.degrade({ region: "wnam", kind: "flush", degree: 1200 });
            world.agenda.after(150, () => world.recover(fault));
            await putLarge(world, 1);
            await world.pause(3000);
          }
          world.links.set("shop/1 shop/2", "large");
          world.agenda.after(150, () => world.mend());
          const puts = await putLarge(world, count);
          expect(failures(puts)).toEqual([]);
          // After the time of 1 MB at 1 MB/s, a heartbeat shows the loss. Each value then passes two links, in 50 ms each.
          expect(Math.max(...puts.map(({ ms }) => ms))).toBeLessThan(
            1000 + (count + 1) * (writeMs("enam", "enam", "wnam") + 100),
          );
        });
      }),
  );

  test("[L17] large puts travel once to each of four followers", () => {
    const five: readonly Region[] = [...replicas, "eeur", "apac-se"];
    return atRate(
      3,
      (world) => besideSmallPuts(world, () => expectPutsTravelOnce(world, 3, five.slice(1))),
      { regions: five },
    );
  });

  test.each([1.5, 3, 10])("[L17] a lost large append at %d MB/s is sent again soon", (rate) =>
    atRate(rate, async (world) => {
      world.strike("3", "dead");
      await besideSmallPuts(world, async () => {
        const [usual] = await putLarge(world, 1);
        world.links.set("shop/1 shop/2", "large");
        world.agenda.after(300, () => world.mend());
        const [delayed] = await putLarge(world, 1);
        expect(failures([usual!, delayed!])).toEqual([]);
        // The leader allows twice the last time, or a heartbeat interval. A heartbeat and the copy follow.
        const allowedMs = Math.max(2 * usual!.ms, Number(deployedTimers.HEARTBEAT_MS));
        expect(delayed!.ms).toBeGreaterThan(usual!.ms + 300);
        expect(delayed!.ms).toBeLessThan(allowedMs + 2 * usual!.ms);
      });
    }),
  );

  test("a follower that returns gets each missed value once", () =>
    atRate(1.5, async (world) => {
      world.strike("2", "dead");
      for (let i = 0; i < 2; i++) await putLarge(world, 2);
      world.strike("2", null);
      const put = () => world.succeed("enam", "PUT", "/keys/a", { body: "2" });
      expectOnce(await megabytesTo(world, ["wnam"], put), 4);
    }));

  test("a new member gets its snapshot once", () =>
    atRate(
      3,
      async (world) => {
        await putLarge(world, 3);
        await world.pause(5000);
        const body = JSON.stringify({ region: "eeur", replaces: "3" });
        const change = () => world.succeed("enam", "POST", "/cluster/members", { body });
        expectOnce(await besideSmallPuts(world, () => megabytesTo(world, ["eeur"], change)), 3);
      },
      { vars: { LOG_BYTES: "4096" } },
    ));

  test.each([
    ["a get", ["/keys/0"]],
    ["a get at the nearest replica", ["/keys/0?consistency=any"]],
    ["four gets", ["/keys/0", "/keys/1", "/keys/2", "/keys/3"]],
  ])("[W6] the large response to %s travels once", (_, paths) =>
    atRate(
      1.5,
      async (world) => {
        await putLarge(world, paths.length);
        await world.succeed("apac", "GET", "/keys/a");
        await world.pause(evictionMs);
        const megabytes = await megabytesTo(world, ["apac"], async () => {
          for (const { text } of await Promise.all(
            paths.map((path) => world.succeed("apac", "GET", path)),
          ))
            expect(text.length).toBe(megabyte);
        });
        expectOnce(megabytes, paths.length);
      },
      { vars: { BATCHERS: "off" } },
    ),
  );

  test.each([
    ["PUT", "enam", { body: value }],
    ["GET", "weur", {}],
  ] as const)(
    "[W6] a batcher does not repeat a large %s that small ones overtake",
    (method, to, init) =>
      atRate(
        1.5,
        async (world) => {
          await putLarge(world, 1);
          const small = () =>
            world.succeed("weur", method, "/keys/a", method === "PUT" ? { body: "2" } : {});
          for (let i = 0; i < 10; i++) await small();
          const megabytes = await megabytesTo(world, [to], async () => {
            const large = world.succeed("weur", method, "/keys/0", init);
            await world.pause(50);
            for (let i = 0; i < 5; i++) await small();
            await large;
          });
          expectOnce(megabytes, 1);
        },
        { vars: { BATCHERS: "on", SLEEP_AFTER_MS: "0" } },
      ),
  );

  test("[W6] a stalled response does not delay a later read at a silent leader", () =>
    atRate(
      3,
      async (world) => {
        await putLarge(world, 1);
        for (let i = 0; i < 3; i++) await world.succeed("apac", "GET", "/keys/a");
        world.setRate("enam", "apac", 1000);
        const large = world.succeed("apac", "GET", "/keys/0");
        await world.pause(400);
        world.strike("1", "silent");
        const small = await world.succeed("apac", "GET", "/keys/a");
        expect((await large).text.length).toBe(megabyte);
        // Before the middle of the election timeout.
        expect(small.ms).toBeLessThan(1.5 * Number(deployedTimers.ELECTION_MIN_MS));
      },
      { vars: { BATCHERS: "off", SLEEP_AFTER_MS: "0" } },
    ));

  test.each([
    ["2 s for each MB", false],
    ["twice the time of the last one", true],
  ])("[W6] a batcher repeats a lost large write after %s", (_, isMeasured) =>
    atRate(
      30,
      async (world) => {
        const small = () => world.succeed("weur", "PUT", "/keys/a", { body: "1" });
        for (let i = 0; i < 10; i++) await small();
        const put = () => world.succeed("weur", "PUT", "/keys/0", { body: value });
        const allowedMs = isMeasured ? 2 * (await put()).ms : 2000;
        for (const { name } of world.batchers()) world.links.set(`${name} shop/1`, "large");
        world.agenda.after(200, () => world.mend());
        const large = put();
        await world.pause(250);
        await small();
        expect((await large).ms).toBeLessThan(allowedMs + 2 * writeMs("weur", "enam", "wnam"));
      },
      { vars: { BATCHERS: "on", SLEEP_AFTER_MS: "0" } },
    ),
  );

  test("[W6] a read goes to another replica if a response body takes too long", () =>
    atRate(3, async (world) => {
      await putLarge(world, 1);
      await world.succeed("apac", "GET", "/keys/a");
      world.setRate("enam", "apac", 1000);
      const { text } = await world.succeed("apac", "GET", "/keys/0");
      expect(text.length).toBe(megabyte);
    }));

  test("a value of several parts travels once to each follower, and once to a reader and an export", () =>
    atRate(3, async (world) => {
      const body = value.repeat(3);
      const put = () => world.succeed("enam", "PUT", "/keys/large", { body });
      expectOnce(await besideSmallPuts(world, () => megabytesTo(world, ["wnam", "weur"], put)), 6);
      for (const path of ["/keys/large", "/export"])
        expectOnce(await megabytesTo(world, ["apac"], () => world.succeed("apac", "GET", path)), 3);
    }));
});
