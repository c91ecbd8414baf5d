import { expect, test } from "vitest";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { sendBatch } from "../../world/fill-window.ts";
import { inWorld } from "../../world/in-world.ts";

/** Returns whether a replica reports load after phases with a number of calls a second, and a length in seconds. */
const isLoadedAfter = (BATCHERS: string, ...phases: (readonly [number, number])[]) =>
  inWorld({ regions: ["enam"], vars: { BATCHERS } }, async (world) => {
    await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
    let batch: object | undefined;
    world.observeCalls(({ request }) => {
      if ((request as ClientBatch)?.requests) batch = { ...(request as ClientBatch), requests: [] };
    });
    await world.succeed("enam", "GET", "/keys/a");
    world.observeCalls(null);
    const call = () => sendBatch(world, "shop/1", batch);
    for (const [perSecond, seconds] of phases)
      for (let step = 0; step < 10 * seconds; step++)
        await Promise.all([world.pause(100), ...Array.from({ length: perSecond / 10 }, call)]);
    return (await call()).isLoaded === true;
  });

test.each([
  [130, false, false],
  [170, false, true],
  [220, true, true],
])("[G3] A work of %i is load without batchers: %s, and with them: %s", async (work, off, on) => {
  expect(await isLoadedAfter("off", [work, 5])).toBe(off);
  expect(await isLoadedAfter("on", [work, 5])).toBe(on);
});

test("[G3] An object that has just done much more is not saturated below the usual threshold", async () => {
  expect(await isLoadedAfter("on", [500, 3], [170, 6])).toBe(false);
  expect(await isLoadedAfter("on", [500, 3], [220, 6])).toBe(true);
});

test("[G3] One burst hides a load only for some seconds", async () => {
  expect(await isLoadedAfter("on", [170, 4], [1000, 0.1], [170, 6])).toBe(true);
});

test(
  "[G3] A lasting load renews the peak, even if it stays below the first one",
  { tags: "long" },
  async () => {
    expect(await isLoadedAfter("on", [520, 5], [500, 55], [170, 10])).toBe(false);
  },
);
