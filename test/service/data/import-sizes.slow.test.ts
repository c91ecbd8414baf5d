/** An import uses large transactions where they save round trips, and small ones where they would fail or harm others. */
import { expect, test } from "vitest";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { Store } from "../../structures/store.ts";
import { inWorld, trips } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";
import { failuresDuring, importLines, linesOf } from "./bulk-keys.ts";

/** Returns a function that lists the number of keys of each transaction that was sent. */
function observeSizes(world: World): () => number[] {
  const sizes = new Map<string, number>();
  world.observeCalls(({ request }) => {
    for (const each of (request as Partial<ClientBatch> | null)?.requests ?? [])
      if (each?.type === "transaction") sizes.set(each.requestId, each.then.length);
  });
  return () => [...sizes.values()];
}

/** The isolate can then tell that its first transaction was the only write. */
const learnSequence = (world: World) => world.succeed("enam", "PUT", "/keys/a", { body: "2" });

test("An import of 2,000 small keys waits for four commits", () =>
  inWorld({}, async (world) => {
    await learnSequence(world);
    const sizes = observeSizes(world);
    expect(trips(await importLines(world, linesOf(2000, 20)))).toBe(4);
    expect(sizes()).toEqual([128, 640, 640, 592]);
  }));

test("Ten times the keys take at most twelve times as long", () =>
  inWorld({}, async (world) => {
    const { ms } = await importLines(world, linesOf(700, 20));
    expect((await importLines(world, linesOf(7000, 20, "m/"))).ms).toBeLessThanOrEqual(12 * ms);
  }));

test("An import keeps the last value of a repeated key", () =>
  inWorld({}, async (world) => {
    const lines = Array.from({ length: 900 }, (_, i) =>
      JSON.stringify({ key: `k/${1000 + (i % 300)}`, value: `${i}` }),
    );
    expect(JSON.parse((await importLines(world, lines)).text)).toMatchObject({ imported: 900 });
    const { keys } = await new Store(world).kv.list({ prefix: "k/", values: true });
    const expected = Array.from({ length: 300 }, (_, i) => 600 + i);
    expect(keys.map(({ value }) => Number(value))).toEqual(expected);
  }));

test("Transactions stay small while they take long", () =>
  inWorld({}, async (world) => {
    await learnSequence(world);
    for (const region of ["wnam", "weur"] as const)
      world.degrade({ region, kind: "flush", degree: 160 });
    const sizes = observeSizes(world);
    await importLines(world, linesOf(384, 20));
    expect(sizes()).toEqual([128, 128, 128]);
  }));

test("Transactions grow slowly while others write", () =>
  inWorld(
    { weather: { roundTripMs: (from, to) => (from === to ? 0 : 150), jitter: 0 } },
    async (world) => {
      const sizes = observeSizes(world);
      await failuresDuring(world, async () => {
        await world.pause(500);
        await importLines(world, linesOf(608, 20));
      });
      const all = sizes();
      expect(all[1]).toBeGreaterThan(128);
      for (const [i, size] of all.slice(1).entries())
        expect(size).toBeLessThanOrEqual(Math.ceil(1.5 * all[i]!));
    },
  ));

test("A transaction of larger values has at most five times the bytes of the previous one", () =>
  inWorld({}, async (world) => {
    await learnSequence(world);
    const sizes = observeSizes(world);
    await importLines(world, [...linesOf(128, 1), ...linesOf(256, 2000, "m/")]);
    expect(sizes()).toEqual([128, 128, 128]);
  }));

test.each([
  ["small values", () => linesOf(2000, 200)],
  ["values of 1 KB", () => linesOf(1500, 1000)],
  ["small values and then large ones", () => [...linesOf(1500, 1), ...linesOf(500, 2000, "m/")]],
])("An import of %s finishes on links of 0.25 MB/s", (_, linesIn) =>
  inWorld({ weather: { bytesPerSecond: 250_000 } }, async (world) => {
    const lines = linesIn();
    const { text } = await importLines(world, lines, { from: "weur" });
    expect(JSON.parse(text)).toMatchObject({ imported: lines.length });
  }),
);

test.each([
  [1, "distant", {}],
  [4, "distant", {}],
  [4, "near", { weather: {} }],
])(
  "Imports (%i at once) on slow, %s replicas finish, and fail no other request",
  (count, _, more) =>
    inWorld({ capacity: { slowdown: 4 }, ...more }, async (world) => {
      const importAll = () =>
        Promise.all(
          Array.from({ length: count }, (__, i) =>
            importLines(world, linesOf(1500, 50, `${i}/`), { isolate: 3 + i }),
          ),
        );
      expect(await failuresDuring(world, importAll)).toEqual([]);
    }),
);

test("A transaction whose responses are lost for its whole timeout is retried, and applied once", () =>
  inWorld({}, async (world) => {
    const { revision } = await new Store(world).kv.put("a", "2");
    const sizes = observeSizes(world);
    // The second transaction is on its way to the followers then, and they commit it.
    world.agenda.after(400, () => {
      for (const id of ["1", "2", "3"]) world.strike(id, "silent");
    });
    world.agenda.after(5800, () => {
      for (const id of ["1", "2", "3"]) world.strike(id, null);
    });
    const { text, ms } = await importLines(world, linesOf(900, 200));
    expect(ms).toBeGreaterThan(5800);
    expect(JSON.parse(text)).toMatchObject({ imported: 900, revision: revision + 4 });
    // A follower can return the last result before the call to the leader ends.
    await world.pause(1000);
    expect(sizes()).toEqual([128, 640, 128, 4]);
  }));

test("An import continues if its namespace is deleted between two transactions", () =>
  inWorld({}, async (world) => {
    const importing = importLines(world, linesOf(1500, 20), { from: "weur" });
    await world.pause(200);
    await world.succeed("enam", "DELETE", "/v1/ns/shop?confirm=shop");
    expect(JSON.parse((await importing).text)).toMatchObject({ imported: 1500 });
  }));

test("An import ends with an unknown outcome if the replicas stay silent", () =>
  inWorld({}, async (world) => {
    world.agenda.after(400, () => {
      for (const id of ["1", "2", "3"]) world.strike(id, "silent");
    });
    const body = linesOf(900, 200).join("\n");
    const { text, ms } = await world.ask("enam", "POST", "/import?format=jsonl&overwrite", {
      body,
    });
    expect(JSON.parse(text)).toMatchObject({ outcome: "unknown", imported: 128 });
    expect(ms).toBeLessThan(25_000);
  }));
