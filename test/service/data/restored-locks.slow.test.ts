/** A restore makes all fencing tokens invalid, so the next client gets a restored lock. */
import { describe, expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";
import type { GeographySimulation } from "../../world/world.ts";

async function restoreOwnExport(world: GeographySimulation): Promise<void> {
  const body = (await world.succeed("enam", "GET", "/export")).text;
  await world.succeed("enam", "POST", "/import?replace", { body });
}

async function acquire(world: GeographySimulation, id?: string, wait = "0s") {
  const headers = id === undefined ? {} : { "KV-Lock-Id": id };
  const path = `/locks/job?ttl=1h&wait=${wait}`;
  const { status, text, ms } = await world.ask("enam", "POST", path, { headers });
  return { ...(JSON.parse(text) as { token: number; lease: string }), status, ms };
}

describe.each([
  ["with", "first"],
  ["without", undefined],
])("A restored lock %s a KV-Lock-Id", (_, id) => {
  test("goes to exactly one client, and its former holder cannot disturb that one", () =>
    inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
      const former = await acquire(world, id);
      await restoreOwnExport(world);
      await world.pause(30_000);
      const all = await Promise.all(["x", "y", undefined].map((each) => acquire(world, each)));
      const [holder, ...others] = all.toSorted((a, b) => a.status - b.status);
      expect([holder!.status, ...others.map(({ status }) => status)]).toEqual([200, 409, 409]);
      expect(holder!.token).toBeGreaterThan(former.token);
      for (const method of ["PUT", "DELETE"])
        expect((await world.ask("enam", method, `/locks/job?token=${former.token}`)).status).toBe(
          412,
        );
      expect((await world.ask("enam", "PUT", `/leases/${former.lease}`)).status).toBe(404);
      expect((await acquire(world)).status).toBe(409);
      await world.succeed("enam", "PUT", `/locks/job?token=${holder!.token}`);
    }));

  test("goes to a client that was already waiting", () =>
    inWorld({}, async (world) => {
      await acquire(world, id);
      const waiting = acquire(world, "next", "60s");
      await world.pause(1000);
      await restoreOwnExport(world);
      const { status, ms } = await waiting;
      expect(status).toBe(200);
      // The first waiter makes an attempt every 5 s.
      expect(ms).toBeLessThan(7000);
    }));

  test.each(["present", "deleted"])("leaves the other keys of its lease if its key is %s", (key) =>
    inWorld({}, async (world) => {
      const { lease } = await acquire(world, id);
      await world.succeed("enam", "PUT", `/keys/progress?lease=${lease}`, { body: "1" });
      if (key === "deleted") await world.succeed("enam", "DELETE", "/keys/job");
      await restoreOwnExport(world);
      expect((await acquire(world, "next")).status).toBe(200);
      await world.succeed("enam", "GET", "/keys/progress");
      await world.succeed("enam", "DELETE", "/keys/job");
      expect((await acquire(world, "third")).status).toBe(409);
    }),
  );
});

test.each(["", "?ttl=1h"])("A request for a lock leaves the restored value of job%s", (query) =>
  inWorld({}, async (world) => {
    await world.succeed("enam", "PUT", `/keys/job${query}`, { body: "data" });
    await restoreOwnExport(world);
    await acquire(world);
    expect((await world.succeed("enam", "GET", "/keys/job")).text).toBe("data");
  }),
);
