/** A request has six connections, which it shares with its application. */
import { expect, test } from "vitest";
import type { ClientBatchResult } from "../../../src/protocol/client.ts";
import { startingMs } from "../../../src/protocol/cold-starts.ts";
import {
  commitMs,
  contactTimeoutMs,
  electionMs,
  delayedMs,
  writeMs,
} from "../../world/durations.ts";
import { regions } from "../../world/scenario-run.ts";
import { Tenants } from "../../world/tenants.ts";
import { World } from "../../world/world.ts";
import { importLines, linesOf } from "../data/bulk-keys.ts";

test.each([
  [3, "silent", "and evicted"],
  [3, "slow", "and evicted"],
  [5, "silent", "and evicted"],
  [3, "silent", "in memory"],
  [3, "slow", "in memory"],
  [5, "silent", "in memory"],
] as const)(
  "[W4] The first write replaces the sleeping leader of %d replicas within 2 s if it is %s %s",
  (replicas, fault, state) => {
    const vars = { SLEEP_AFTER_MS: "1000" };
    const world = new World({ regions: regions.slice(0, replicas), vars });
    return world.run(async () => {
      await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
      await world.pause(70_000);
      if (state === "in memory") {
        await world.succeed("weur", "PUT", "/keys/a", { body: "1" });
        await world.pause(2000);
      }
      if (fault === "silent") world.strikeRegion("enam", "silent");
      else world.degrade({ region: "enam", kind: "latency", degree: 3000 });
      world.mostOpenCalls = 0;
      const { ms } = await world.succeed("weur", "PUT", "/keys/a?timeout=1950", { body: "2" });
      // No leader check waits for a connection: a probe, the election and one write follow the late call.
      const electedMs = delayedMs("weur", "enam") + contactTimeoutMs + electionMs("wnam", "weur");
      if (state === "in memory")
        expect(ms).toBeLessThan(electedMs + writeMs("weur", "wnam", "weur"));
      // A takeover (G10) needs fewer calls than hedges and leader checks do.
      const most = replicas === 3 && state === "and evicted" ? 4 : 5;
      expect(world.mostOpenCalls, "one connection remains for the application").toBe(most);
    });
  },
);

test("[W4] A read finds a moved group although all its entry replicas hang", () => {
  const world = new World({ regions, vars: { SLEEP_AFTER_MS: "1000" } });
  return world.run(async () => {
    const body = JSON.stringify({ regions: ["oc", "apac-se", "apac-ne"] });
    await world.succeed("oc", "PUT", "/v1/ns/shop", { body });
    await world.succeed("oc", "PUT", "/keys/a", { body: "1" });
    await world.pause(70_000);
    for (const id of ["1", "2", "3", "4", "5"]) world.cut("weur", id);
    expect((await world.succeed("weur", "GET", "/keys/a")).text).toBe("1");
  });
});

test.each([null, "silent"] as const)(
  "The status of 30 sleeping namespaces reports no replica that has only waited for a connection (weur: %s)",
  (fate) => {
    const names = Array.from({ length: 30 }, (_, i) => `tenant-${10 + i}`);
    return new Tenants().run(names, async (store) => {
      store.world.strikeRegion("weur", fate);
      const down: Record<string, string> = {};
      for (let query: string | null = ""; query !== null;) {
        const { namespaces, cursor } = await store.page(query);
        for (const { name, replicas } of namespaces)
          down[name] = replicas.map(({ reachable }) => reachable).join();
        query = cursor && `cursor=${cursor}`;
      }
      expect(down).toEqual(Object.fromEntries(names.map((name) => [name, `true,true,${!fate}`])));
    });
  },
);

test.each([2, 8])("[W4] An upload of %d MiB passes a cut link", (mebibytes) => {
  const world = new World({ regions: regions.slice(0, 3) });
  return world.run(async () => {
    for (const from of ["enam", "weur", "weur"] as const)
      await world.succeed(from, "PUT", "/keys/a", { body: "1" });
    world.cut("weur", "1");
    const body = new Uint8Array(mebibytes << 20);
    expect((await world.ask("weur", "PUT", "/keys/large", { body })).status).toBe(201);
  });
});

test("[W4] The first put into a new store ends no call to an object that is being created", () => {
  const vars = { SLEEP_AFTER_MS: "1000" };
  const creationMs = 1300;
  const world = new World({ regions: regions.slice(0, 3), creationMs, vars });
  // The namespace's objects are created first, and the registry's with its signposts, which are asked once it is late.
  const objectsMs = 2 * creationMs + delayedMs("enam", "enam");
  // Each of the two groups then needs a reservation, an election and a write.
  const maxMs = objectsMs + 2 * 3 * commitMs("enam", "weur");
  return world.run(async () => {
    expect((await world.succeed("enam", "PUT", "/keys/a", { body: "1" })).ms).toBeLessThan(maxMs);
  });
});

test("One scrape covers namespaces with different silent regions if their calls have not waited", () => {
  const names = ["a", "b", "c", "d", "e"];
  return new Tenants({ requestConnections: Infinity }).run(names, async (store) => {
    for (const [id, name] of ["3a", "3b", "2c"]) store.world.replica(id!, name).strike("silent");
    expect(await store.scrape()).toMatchObject({
      store_namespaces: 5,
      store_unhealthy_namespaces: 3,
    });
  });
});

test.each(["enam", "wnam", "weur"] as const)(
  "[W4] The search of a new isolate in %s ends no read that is only as late as all others",
  (from) => {
    const world = new World({ regions: regions.slice(0, 3) });
    return world.run(async () => {
      await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
      world.forget();
      world.degrade({ from: "*", to: "*", callers: "edges", kind: "latency", degree: 500 });
      expect((await world.succeed(from, "GET", "/keys/a?timeout=950")).text).toBe("1");
    });
  },
);

test.each([null, "silent"] as const)(
  "The status reports no replica of the registry that has only waited for a connection (weur: %s)",
  (fate) =>
    new Tenants().run(
      Array.from({ length: 12 }, (_, i) => `tenant-${10 + i}`),
      async (store) => {
        store.world.strikeRegion("weur", fate);
        const { registry } = await store.page();
        expect(registry?.replicas.map(({ reachable }) => reachable)).toEqual([true, true, !fate]);
      },
    ),
);

test("[W4] The hanging attempts of an import's finished batches give way to the next ones", () => {
  const world = new World({ regions: regions.slice(0, 3) });
  const lostBatches = 4;
  return world.run(async () => {
    for (const from of ["enam", "weur", "weur"] as const)
      await world.succeed(from, "PUT", "/keys/a", { body: "1" });
    const endsByRevision = new Map<number, number>();
    world.observeCalls(({ from, response }) => {
      const result = (response as Partial<ClientBatchResult> | null)?.results?.[0];
      if (from !== "weur" || result?.type !== "transaction") return;
      if (endsByRevision.has(result.revision)) return;
      endsByRevision.set(result.revision, Date.now());
      if (endsByRevision.size > lostBatches) return;
      // The first attempt of the next batch is lost on any path.
      for (const id of ["1", "2", "3"]) world.links.set(`weur shop/${id}`, "request");
      world.agenda.after(50, () => world.links.clear());
    });
    await importLines(world, linesOf(2560, 1), { from: "weur" });
    const ends = [...endsByRevision.values()];
    const batchMs = writeMs("weur", "enam", "wnam");
    const times = ends.slice(1, lostBatches + 1).map((ms, n) => ms - ends[n]!);
    // A batch escapes the loss if a follower has returned the result of the previous one early.
    expect(times.filter((ms) => ms > batchMs).length).toBeGreaterThan(1);
    expect(Math.max(...times)).toBeLessThan(contactTimeoutMs + batchMs);
  });
});

test("[W4] A distant Worker creates a store with five chosen regions although cold starts take 700 ms", () => {
  const five = ["enam", "wnam", "weur", "eeur", "apac-se"] as const;
  const world = new World({ regions: five, coldStartMs: 700 });
  return world.run(async () => {
    const body = JSON.stringify({ regions: five.toReversed() });
    expect((await world.ask("oc", "PUT", "", { body })).status).toBe(201);
  });
});

test.each([
  ["with a guess", {}],
  ["without a guess", { "KV-Request-Id": "mine" }],
])(
  "[W4] The start of the registry does not delay a write %s to a group of five that starts slowly",
  async (_, headers) => {
    const timeWith = (coldStartMs: number): Promise<number> => {
      const world = new World({
        regions,
        coldStartMs,
        vars: { SLEEP_AFTER_MS: "1000" },
      });
      return world.run(async () => {
        await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
        await world.pause(70_000);
        const startMs = world.agenda.nowMs;
        await world.succeed("oc", "PUT", "/keys/a", { body: "2", headers });
        return world.agenda.nowMs - startMs - coldStartMs;
      });
    };
    // Only the slower start makes the edge prepare the registry for a new store.
    expect((await timeWith(1000)) - (await timeWith(700))).toBeLessThan(2 * startingMs);
  },
);
