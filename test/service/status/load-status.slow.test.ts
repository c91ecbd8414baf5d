/** The cluster status shows the load that real replicas measure. */
import { expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const statusOf = async (world: World) =>
  JSON.parse((await world.succeed("enam", "GET", "/cluster")).text);

const warningsOf = async (world: World): Promise<string[]> =>
  (await statusOf(world)).warnings.map(({ code }: { code: string }) => code);

test("The status warns about many calls without batchers, until the load has ended", () =>
  inWorld({ vars: { BATCHERS: "off", SHARE_CALLS: "off" } }, async (world) => {
    expect(await warningsOf(world)).toEqual([]);
    const reads: Promise<unknown>[] = [];
    for (let i = 0; i < 1000; i++) {
      reads.push(world.succeed("enam", "GET", "/keys/a?consistency=any"));
      await world.pause(1);
    }
    const { replicas, batchers, warnings } = await statusOf(world);
    await Promise.all(reads);
    expect(warnings).toMatchObject([{ code: "many_direct_calls", replicas: ["1"] }]);
    expect(batchers).toEqual({});
    expect(replicas[0].load.callsPerSecond).toBeGreaterThan(160);
    expect(replicas[1].load.callsPerSecond).toBeLessThan(20);
    await world.pause(5000);
    expect(await warningsOf(world)).toEqual([]);
  }));

test("Only writes with an idempotency key shorten the time for which idempotency keys are kept", () =>
  inWorld({ vars: { STORAGE_BYTES: "10000000" } }, async (world) => {
    const write = (headersOf: (i: number) => HeadersInit) =>
      Promise.all(
        Array.from({ length: 100 }, (_, i) =>
          world.succeed("enam", "PUT", "/keys/a", { body: "1", headers: headersOf(i) }),
        ),
      );
    await write(() => ({}));
    expect(await warningsOf(world)).toEqual([]);
    await write((i) => ({ "Idempotency-Key": `order-${i}` }));
    expect(await warningsOf(world)).toEqual(["short_idempotency_window"]);
  }));

test("The status shows the batchers while they are in use", () =>
  inWorld({ vars: { BATCHERS: "on" } }, async (world) => {
    await world.pause(10_000);
    for (const from of ["enam", "weur"] as const) await world.succeed(from, "GET", "/keys/a");
    expect((await statusOf(world)).batchers).toEqual({ enam: 1, weur: 1 });
    await world.pause(10_000);
    expect((await statusOf(world)).batchers).toEqual({});
  }));
