/** The work of the storage for lists and prefix deletions, with the real sizes of blocks. */
import { afterEach, expect, test, vi } from "vitest";
import { Generation } from "../../../src/replica/storage/tables/generation.ts";
import { Store } from "../../structures/store.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

afterEach(() => void vi.restoreAllMocks());

const keyOf = (i: number): string => `k/${String(i).padStart(6, "0")}`;
const valueOf = (i: number): string => `${i}`.padEnd(1000, "x");

/** Stores keys, and restarts the replicas so that their caches are empty. */
async function fill(world: World, count: number): Promise<void> {
  const lines = Array.from({ length: count }, (_, i) =>
    JSON.stringify({ key: keyOf(i), value: valueOf(i) }),
  );
  await world.succeed("enam", "POST", "/import?format=jsonl&overwrite", { body: lines.join("\n") });
  await world.pause(5000);
  world.deploy();
  await world.succeed("enam", "PUT", "/keys/z", { body: "1" });
}

test("the deletion of 6,000 stored keys takes fewer than 3,000 SQL statements", () =>
  inWorld({}, async (world) => {
    await fill(world, 6000);
    const exec = vi.spyOn(world.replica("1").disk, "exec");
    expect(await new Store(world).kv.deletePrefix("k/")).toBe(6000);
    expect(exec.mock.calls.length).toBeLessThan(3000);
  }));

test("a list with values does not look up each key again", () =>
  inWorld({}, async (world) => {
    await fill(world, 500);
    await world.pause(5000);
    const get = vi.spyOn(Generation.prototype, "get");
    const { keys } = await new Store(world).kv.list({ prefix: "k/", values: true });
    expect(keys.map(({ value }) => value)).toEqual(
      Array.from({ length: 500 }, (_, i) => valueOf(i)),
    );
    expect(get.mock.calls.length).toBeLessThan(50);
  }));
