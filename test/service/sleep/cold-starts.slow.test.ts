/** Rare requests to a sleeping group whose replicas need time to start: E24. */
import { describe, expect, test } from "vitest";
import { startingMs } from "../../../src/protocol/cold-starts.ts";
import type { Region } from "../../../src/base/regions.ts";
import type { ObjectCounts } from "../../world/counts.ts";
import { failoverWriteMs } from "../../world/durations.ts";
import { World } from "../../world/world.ts";

const america = "enam,wnam,weur";

/** The regions of new namespaces, as in first-read.test.ts. */
const defaultSets = [america, "eeur,wnam,weur", "apac-ne,wnam,apac-se", "oc,wnam,apac-se"];

/** Long enough for a group to fall asleep and be evicted. */
const idleMs = 30_000;

interface Outcome extends ObjectCounts {
  readonly ms: number;
}

/** Runs a test in a world where replica 1 leads, and no replica is in memory. */
function inEvictedGroup(
  set: string,
  work: (world: World) => Promise<void>,
  coldStartMs = 0,
): Promise<void> {
  const homes = set.split(",") as Region[];
  const vars = { SLEEP_AFTER_MS: "1000" };
  const world = new World({
    regions: homes,
    vars,
    coldStartMs,
    weather: { jitter: 0 },
  });
  return world.run(async () => {
    // A new namespace needs more cold starts in sequence than a request has time for.
    await world.ask(homes[0]!, "PUT", "/keys/a", { body: "1" });
    await world.succeed(homes[0]!, "PUT", "/keys/a", { body: "1" });
    await world.pause(idleMs);
    await work(world);
    expect(world.errors).toEqual([]);
  });
}

function setColdStarts(world: World, ms: number): void {
  for (const object of world.replicas()) object.coldStartMs = ms;
}

/** Brings replicas into memory without waking them, as reads at level `any` do. */
async function load(world: World, ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map((id) => world.describe(world.replica(id))));
}

/** Sends a request, and counts what the replicas do until they are evicted again. */
async function measure(
  world: World,
  from: Region,
  method: string,
  path = "/keys/a",
): Promise<Outcome> {
  let ms = 0;
  const counts = await world.count(async () => {
    ({ ms } = await world.succeed(from, method, path, { body: method === "PUT" ? "2" : null }));
    await world.pause(idleMs);
  });
  return { ...counts, ms };
}

async function termOf(world: World): Promise<number> {
  const statuses = await Promise.all(world.replicas().map((object) => world.describe(object)));
  return Math.max(...statuses.map((status) => (status.type === "status" ? status.term : 0)));
}

/** The edges beside the replicas, and a far one. */
const clientsOf = (set: string): Region[] => [...(set.split(",") as Region[]), "afr"];

describe.each(defaultSets)("With replicas in %s", (set) => {
  test.each([
    ["write", "knows the leader"],
    ["write", "is new"],
    ["read", "knows the leader"],
    ["read", "is new"],
  ])(
    "[E24] a rare %s from an edge that %s wakes nobody, and waits for one start",
    async (kind, edge) => {
      // Such an edge warms up two replicas before it knows whether its write will call them.
      const warmUps = kind === "write" && edge === "is new" ? 2 : 0;
      await inEvictedGroup(set, async (world) => {
        for (const from of clientsOf(set)) {
          const request = async (startMs: number, loaded: string[] = []): Promise<Outcome> => {
            setColdStarts(world, startMs);
            if (edge === "is new") world.forget();
            await load(world, loaded);
            return measure(world, from, kind === "write" ? "PUT" : "GET");
          };
          await measure(world, from, "PUT");
          const instant = await request(0);
          const cases: [number, string[]][] = [
            [200, []],
            [700, []],
            [700, ["1"]],
            [700, ["2", "3"]],
          ];
          for (const [startMs, loaded] of cases) {
            const { alarmsSet, ms, requests } = await request(startMs, loaded);
            const what = `from ${from}, starts of ${startMs} ms, in memory: ${loaded.join()}`;
            expect(alarmsSet, what).toBe(0);
            expect(ms, what).toBeLessThan(instant.ms + startMs + 2 * startingMs);
            if (loaded.length === 0)
              expect(requests, what).toBeLessThanOrEqual(instant.requests + warmUps);
          }
        }
      });
    },
  );

  test("rare requests succeed without an election if starts take 1 s", async () => {
    const work = async (world: World): Promise<void> => {
      const term = await termOf(world);
      for (const from of clientsOf(set))
        for (const method of ["PUT", "GET"])
          for (const loaded of [[], ["2", "3"]]) {
            if (from !== "wnam") world.forget();
            await world.pause(idleMs);
            await load(world, loaded);
            await measure(world, from, method);
          }
      expect(await termOf(world)).toBe(term);
    };
    await inEvictedGroup(set, work, 1000);
  });

  test.each(["2", "3"])(
    "[E24] a leader check of follower %s deposes no leader that is starting",
    async (id) => {
      await inEvictedGroup(set, async (world) => {
        setColdStarts(world, 700);
        await load(world, ["2", "3"]);
        await (await world.callObject(`shop/${id}`, "/poke", { method: "POST" })).arrayBuffer();
        await world.pause(idleMs);
        expect(await termOf(world)).toBe(1);
      });
    },
  );
});

test.each(["knows the leader", "is new"])(
  "[E24] A write from an edge that %s outlasts a hanging leader if starts take 700 ms",
  async (edge) => {
    for (const from of clientsOf(america))
      await inEvictedGroup(america, async (world) => {
        await measure(world, from, "PUT");
        setColdStarts(world, 700);
        if (edge === "is new") world.forget();
        world.strike("1", "silent");
        await measure(world, from, "PUT");
      });
  },
);

test("A rare write with a TTL wakes nobody if only its leader is in memory", async () => {
  await inEvictedGroup(america, async (world) => {
    await measure(world, "enam", "PUT", "/keys/b?ttl=10d");
    await measure(world, "enam", "PUT", "/keys/c?ttl=20d");
    setColdStarts(world, 700);
    await load(world, ["1"]);
    expect((await measure(world, "enam", "PUT", "/keys/a?ttl=30d")).alarmsRung).toBe(0);
  });
});

test("A far client's write wakes nobody shortly after its rare one", async () => {
  await inEvictedGroup(america, async (world) => {
    setColdStarts(world, 700);
    const { alarmsSet } = await world.count(async () => {
      await world.succeed("afr", "PUT", "/keys/a", { body: "2" });
      await world.pause(2000);
      await measure(world, "afr", "PUT");
    });
    expect(alarmsSet).toBe(0);
  });
});

test("Only the first of several writes starts the followers", async () => {
  await inEvictedGroup(america, async (world) => {
    const requests: number[] = [];
    for (let n = 0; n < 3; n++) {
      const counts = await world.count(async () => {
        await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
        await world.pause(4000);
      });
      requests.push(counts.requests);
    }
    expect(requests).toEqual([5, 3, 3]);
  });
});

test.each(["knows the leader", "is new"])(
  "[E24] An edge that %s allows for no start if the followers report an active group",
  async (edge) => {
    await inEvictedGroup(america, async (world) => {
      if (edge === "is new") world.forget();
      // The ninth write within a second wakes the group, and the response to the next one shows that.
      for (let n = 0; n < 10; n++) await world.succeed("wnam", "PUT", "/keys/a", { body: "2" });
      world.strike("1", "silent");
      expect((await world.succeed("enam", "PUT", "/keys/a", { body: "3" })).ms).toBeLessThan(
        failoverWriteMs,
      );
    });
  },
);
