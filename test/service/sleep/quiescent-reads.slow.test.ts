/** Linearizable reads of a quiescent group that the edge cannot confirm: docs/internals/raft-rules.md, R25 to R28. */
import { describe, expect, test } from "vitest";
import { inWorld, trips } from "../../world/in-world.ts";
import { wakes } from "../../world/wakes.ts";
import type { World, WorldOptions } from "../../world/world.ts";

const quiescent = <T>(
  work: (world: World) => Promise<T>,
  more: Partial<WorldOptions> = {},
): Promise<T> =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" }, coldStartMs: 0, ...more }, async (world) => {
    await world.pause(30_000);
    return work(world);
  });

/** Sends reads a few ms apart, so that the edge has more calls in flight than it confirms itself. */
const burst = (world: World, from: "enam" | "oc" = "enam") =>
  Promise.all(
    Array.from({ length: 40 }, (_, i) =>
      world.pause(15 * i).then(() => world.ask(from, "GET", "/keys/a")),
    ),
  );

describe("[R25] The group stays quiescent", () => {
  test.each(["enam", "oc"] as const)(
    "for concurrent reads from %s, which write nothing",
    async (from) => {
      await quiescent(async (world) => {
        const read = async () => {
          for (const { text } of await burst(world, from)) expect(text).toBe("1");
        };
        const { rows, alarmsSet } = await world.count(async () =>
          expect(await wakes(world, read)).toBe(false),
        );
        expect([rows, alarmsSet]).toEqual([0, 0]);
      });
    },
  );

  test("[R28] for concurrent reads of an edge that has read at a follower", async () => {
    await quiescent(async (world) => {
      world.forget();
      world.replica("1").coldStartMs = 150;
      const { headers } = await world.succeed("oc", "GET", "/keys/a");
      expect(headers.get("KV-Served-By")).toContain("follower");
      expect(await wakes(world, () => burst(world, "oc"))).toBe(false);
    });
  });

  test("for a read that meets a write in flight, and shows it", async () => {
    await quiescent(async (world) => {
      const both = async () => {
        const write = world.succeed("enam", "PUT", "/keys/a", { body: "2" });
        await world.pause(100);
        const read = await world.succeed("enam", "GET", "/keys/a");
        expect([read.text, trips(read)]).toEqual(["2", 1]);
        await write;
      };
      expect(await wakes(world, both)).toBe(false);
    });
  });

  test("for an export", async () => {
    await quiescent(async (world) => {
      expect(await wakes(world, () => world.succeed("enam", "GET", "/export"))).toBe(false);
    });
  });

  test.each(["dead", "silent"] as const)("while a follower is %s", async (fate) => {
    await quiescent(async (world) => {
      world.strike("3", fate);
      const read = async () => {
        for (const { text, ms } of await burst(world))
          expect([text, ms < 700]).toEqual(["1", true]);
      };
      expect(await wakes(world, read)).toBe(false);
    });
  });

  test("with five replicas", async () => {
    const regions = ["enam", "wnam", "weur", "eeur", "apac-ne"] as const;
    await quiescent(async (world) => expect(await wakes(world, () => burst(world))).toBe(false), {
      regions,
    });
  });
});

describe("[R26] A quiescent leader that was replaced", () => {
  test.each([true, false])(
    "shows no old value; it reaches the others again: %s",
    async (isMended) => {
      await quiescent(async (world) => {
        for (const other of ["2", "3", "weur"]) world.cut("1", other);
        for (let status = 0; status !== 200; await world.pause(1000))
          ({ status } = await world.ask("weur", "PUT", "/keys/a", { body: "2" }));
        await world.pause(120_000);
        if (isMended) world.mend();
        const { status, text } = await world.ask("enam", "GET", "/export");
        expect(status === 200 ? text : "").not.toContain('"value":"1"');
        for (const each of await burst(world)) expect(each.text).not.toBe("1");
        expect((await world.succeed("enam", "GET", "/export")).text).toContain('"value":"2"');
      });
    },
  );
});

test("[R26] A leader shows a write that only a follower has acknowledged", async () => {
  await quiescent(async (world) => {
    for (const id of ["2", "3"]) world.links.set(`shop/1 shop/${id}`, "response");
    const { headers } = await world.succeed("weur", "PUT", "/keys/a", { body: "2" });
    expect(headers.get("KV-Served-By")).toContain("follower");
    await world.pause(200);
    world.mend();
    expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("2");
  });
});

test("[R27] A replaced leader does not miss a value that has expired only in its own state", async () => {
  await quiescent(async (world) => {
    await world.succeed("enam", "PUT", "/keys/b?ttl=60s", { body: "old" });
    await world.pause(5000);
    for (const other of ["2", "3", "weur"]) world.cut("1", other);
    for (let status = 0; status !== 200; await world.pause(1000))
      ({ status } = await world.ask("weur", "PUT", "/keys/b", { body: "lasting" }));
    await world.pause(120_000);
    expect((await world.ask("enam", "GET", "/replicas/1/keys/b")).status).toBe(503);
    expect((await world.ask("enam", "GET", "/keys/b")).text).toBe("lasting");
  });
});

test("[R28] Reads that reach a follower in the middle of a write leave the group asleep", () =>
  inWorld({ weather: { jitter: 0 }, vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await world.pause(60_000);
    const { alarmsSet } = await world.count(async () => {
      for (let isolate = 1; isolate <= 5; isolate++) {
        // Without a time floor, the first write starts the replicas before it is sent.
        const headers = { "KV-Request-Id": String(isolate) };
        const write = world.succeed("weur", "PUT", "/keys/b", { body: "1", headers });
        // New isolates know no leader, and send their reads to all replicas.
        for (let ms = 0; ms < 150; ms += 3, await world.pause(3))
          void world.succeed("weur", "GET", "/keys/a", { isolate: 1000 * isolate + ms });
        await write;
        await world.pause(3000);
      }
    });
    expect(alarmsSet).toBe(0);
  }));
