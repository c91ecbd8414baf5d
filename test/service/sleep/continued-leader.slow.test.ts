/** Guarantees that must also hold when a leader continues its term from a quiescence record. */
import { describe, expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const ids = ["1", "2", "3"];

const evictAll = (world: World): void => {
  for (const id of ids) world.restart(id);
};

const asleep = <T>(work: (world: World) => Promise<T>): Promise<T> =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await world.pause(20_000);
    return work(world);
  });

const valueAt = async (world: World, id: string): Promise<string> =>
  (await world.ask("enam", "GET", `/replicas/${id}/keys/a?consistency=any`)).text;

describe("A lease that became due during an outage of all replicas", () => {
  const firstRequests = {
    nothing: null,
    "a read": ["GET", "/keys/a"],
    "a read of its key": ["GET", "/keys/leased"],
    "a bounded read": ["GET", "/replicas/1/keys/leased?consistency=bounded&max_staleness=1s"],
    "a local read": ["GET", "/replicas/1/keys/leased?consistency=any"],
    "a list": ["GET", "/keys"],
    "a write": ["PUT", "/keys/b"],
    "a compaction": ["POST", "/compact"],
  } as const;
  const versionRows = ['{"2":9,"3":9}', '{"2":8,"3":8}'];
  const cases = Object.entries(firstRequests).flatMap(([name, first]) =>
    versionRows.map((versions) => [name, versions, first] as const),
  );

  test.each(cases)(
    "can be renewed after %s, with the stored peer versions %s",
    async (_, versions, first) => {
      await asleep(async (world) => {
        const granted = await world.succeed("enam", "POST", "/leases?ttl=60s");
        const { lease } = JSON.parse(granted.text) as { lease: string };
        await world.succeed("enam", "PUT", `/keys/leased?lease=${lease}`);
        await world.pause(20_000);
        for (const id of ids) world.strike(id, "dead");
        world.replica("1").disk.exec(`REPLACE INTO meta VALUES ('versions', '${versions}')`);
        await world.pause(300_000);
        for (const id of ids) world.strike(id, null);
        if (first !== null) await world.ask("enam", first[0], first[1]);
        expect((await world.ask("enam", "PUT", `/leases/${lease}`)).status).toBe(200);
      });
    },
  );
});

describe("An acknowledged quiescent write", () => {
  test("reaches all replicas with the next request to its leader, if that has restarted before the last response", async () => {
    await asleep(async (world) => {
      world.cut("1", "3");
      await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
      world.restart("1");
      world.mend();
      await world.pause(3_600_000);
      evictAll(world);
      await valueAt(world, "1");
      await world.pause(20_000);
      const values = await Promise.all(ids.map((id) => valueAt(world, id)));
      expect(values).toEqual(["2", "2", "2"]);
    });
  });
});

describe("A value whose time has passed", () => {
  test("is not read at a new instance of the leader if round trips exceed a second", async () => {
    let ocean = 300;
    const roundTripMs = (from: string, to: string): number => (from === to ? 0 : ocean);
    const options = { vars: { SLEEP_AFTER_MS: "1000" }, weather: { roundTripMs, jitter: 0 } };
    await inWorld(options, async (world) => {
      await world.succeed("enam", "PUT", "/keys/b?ttl=60s", { body: "1" });
      await world.pause(20_000);
      for (const id of ids) world.strike(id, "dead");
      await world.pause(300_000);
      for (const id of ids) world.strike(id, null);
      ocean = 1100;
      expect((await world.ask("enam", "GET", "/keys/b")).status).toBe(404);
    });
  });
});
