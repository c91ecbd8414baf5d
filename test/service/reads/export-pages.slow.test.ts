/** An export reads large pages on a fast link, and stays complete if its link or its reader is slow. */
import { expect, test } from "vitest";
import { inWorld, trips } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";
import { failuresDuring, importLines, keysOf, linesOf } from "../data/bulk-keys.ts";

/** Reads an export, and awaits `afterChunk` with the bytes of each chunk and their sum. */
async function readExport(
  world: World,
  afterChunk: (bytes: number, total: number) => unknown,
): Promise<string> {
  let text = "";
  for await (const chunk of (await world.fetch("apac", "GET", "/export")).body!) {
    text += new TextDecoder().decode(chunk);
    await afterChunk(chunk.byteLength, text.length);
  }
  return text;
}

function expectComplete(text: string, count: number): void {
  expect(text.slice(-400)).toContain('"done":true');
  expect(text.match(/k\/\d{6}/g)).toEqual(keysOf(count));
}

test("A far export of 4 MB takes at most 9 round trips", () =>
  inWorld({}, async (world) => {
    await importLines(world, linesOf(400, 10_000));
    await world.succeed("apac", "GET", "/keys/a");
    const response = await world.succeed("apac", "GET", "/export");
    expectComplete(response.text, 400);
    expect(trips(response)).toBeLessThanOrEqual(9);
  }));

// A reader seems fast until the buffers of its connection are full.
test.each([
  [1500, 2000, "awake"],
  [1500, 2000, "sleeping"],
  [3, 1_000_000, "sleeping"],
  [2, 1_500_000, "awake"],
  [2, 1_500_000, "sleeping"],
])(
  "A reader of 12 KB/s gets %i values of %i bytes while the namespace is %s",
  (count, bytes, state) =>
    inWorld({ vars: { SLEEP_AFTER_MS: state === "awake" ? "0" : "1000" } }, async (world) => {
      await importLines(world, linesOf(count, bytes));
      const text = await readExport(
        world,
        (size, total) => total > 400_000 && world.pause(size / 12),
      );
      expectComplete(text, count);
    }),
);

test("An export on a link of 50 KB/s reads each page once", () =>
  inWorld({}, async (world) => {
    await importLines(world, linesOf(200, 10_000));
    world.setRate("enam", "apac", 50_000);
    expectComplete(await readExport(world, () => {}), 200);
    expect(world.carriedBytes("enam", "apac")).toBeLessThan(2_200_000);
  }));

test("An export finishes if its link drops to 50 KB/s after the first page", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "0" } }, async (world) => {
    await importLines(world, linesOf(200, 10_000));
    const slowDown = (_: number, total: number) =>
      total > 100_000 && world.setRate("enam", "apac", 50_000);
    expectComplete(await readExport(world, slowDown), 200);
  }));

test("Four exports at once from slow replicas fail no other request", () =>
  inWorld({ capacity: { slowdown: 4 } }, async (world) => {
    await importLines(world, linesOf(300, 10_000));
    const exportOne = async () => expectComplete(await readExport(world, () => {}), 300);
    const exportAll = () => Promise.all(Array.from({ length: 4 }, exportOne));
    expect(await failuresDuring(world, exportAll)).toEqual([]);
  }));
