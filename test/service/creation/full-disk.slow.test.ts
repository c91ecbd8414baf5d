/** A statement fails while a replica creates its tables, joins its group or leaves it. */
import { afterEach, expect, test, vi } from "vitest";
import { Disk } from "../../world/disk.ts";
import type { SimulatedObject } from "../../world/object.ts";
import { findInRows } from "../../world/stored-text.ts";
import { expectIntactReplicas } from "../deployments/intact.ts";
import { Deployment } from "../deployments/releases.ts";

afterEach(() => void vi.restoreAllMocks());

test.each([
  ["present", "meta"],
  ["present", "machine"],
  ["present", "long_values"],
  ["0.8", "raft"],
  ["0.8", "machine"],
  ["0.7", "machine"],
] as const)(
  "[V4] A namespace can be created after the build %s has found no room for the table %s",
  (build, table) =>
    new Deployment(build).run(async (store) => {
      const { world } = store;
      const { value: exec } = Object.getOwnPropertyDescriptor(Disk.prototype, "exec")!;
      const creation = new RegExp(`^CREATE TABLE (IF NOT EXISTS )?${table} `);
      vi.spyOn(Disk.prototype, "exec").mockImplementation(function (this: Disk, query, ...values) {
        if (!creation.test(query)) return exec.call(this, query, ...values);
        // The world ends a test at a finding of any other replica.
        for (const object of world.replicas("new")) object.isDamaged = build === "0.8";
        throw new Error("database or disk is full: SQLITE_FULL");
      });
      expect((await store.ask("PUT", "/v1/ns/new/keys/a", "1")).status).toBeGreaterThanOrEqual(500);
      vi.restoreAllMocks();
      await world.pause(120_000);
      if (build !== "present") store.deploy("present");
      for (const object of world.replicas("new")) object.isDamaged = false;

      expect(await store.ask("PUT", "/v1/ns/new/keys/a", "1")).toMatchObject({ status: 201 });
      await expectIntactReplicas(store, "/v1/ns/new");
    }),
);

/** Lets the first statement that matches fail at one replica. Returns a function that tells whether it has. */
function failOnce({ world }: Deployment, id: string, statement: RegExp, restarts = true) {
  let hasFailed = false;
  const { value: exec } = Object.getOwnPropertyDescriptor(Disk.prototype, "exec")!;
  vi.spyOn(Disk.prototype, "exec").mockImplementation(function (this: Disk, query, ...values) {
    const object = world.objects.get(`shop/${id}`);
    if (hasFailed || object?.disk !== this || !statement.test(query))
      return exec.call(this, query, ...values);
    hasFailed = true;
    // By then the earlier statements are durable, and no caller has tried again.
    if (restarts) world.agenda.after(this.flushMs[1] + 1, () => object.restart());
    throw new Error("database or disk is full: SQLITE_FULL");
  });
  return () => hasFailed;
}

const replacement = '{"replaces":"3"}';

test.each([
  ["present", /^INSERT INTO membership/, true],
  ["present", /^SELECT \* FROM raft/, false],
  ["0.11", /^INSERT INTO membership/, true],
] as const)(
  "[V4] A replica joins although the build %s has failed at %s",
  (build, statement, restarts) =>
    new Deployment(build).run(async (store) => {
      const { world } = store;
      const hasFailed = failOnce(store, "4", statement, restarts);
      await store.ask("POST", "/cluster/members", replacement);
      if (build !== "present") store.deploy("present");
      await world.succeed("enam", "PUT", "/keys/a", { body: "secret" });
      await world.pause(10_000);

      expect(hasFailed()).toBe(true);
      expect(findInRows(world.replica("4"), /secret/)).toEqual(new Set(["secret"]));
      await expectIntactReplicas(store);
    }),
);

// The first replica that stores these rows bootstraps the group, and the second one joins it at a contact.
test.each([
  ["present", "storages", 1],
  ["present", "storages", 2],
  ["0.11", "membership", 1],
  ["0.11", "storages", 1],
  ["0.11", "storages", 2],
] as const)(
  "[B3] A lost disk loses no write after the build %s has failed to store %s at replica number %i",
  (build, row, number) =>
    new Deployment(build).run(async (store) => {
      const { world } = store;
      const { value: exec } = Object.getOwnPropertyDescriptor(Disk.prototype, "exec")!;
      const writers = new Set<SimulatedObject>();
      const failing = () => [...writers][number - 1];
      vi.spyOn(Disk.prototype, "exec").mockImplementation(function (this: Disk, query, ...values) {
        const object = [...world.objects.values()].find(
          ({ disk, name }) => disk === this && name.startsWith("new/"),
        );
        const isRow = query.startsWith(`INSERT INTO ${row} `) || values[0] === row;
        const storesRow = object !== undefined && query.startsWith("INSERT") && isRow;
        if (storesRow) writers.add(object);
        if (!storesRow || object !== failing()) return exec.call(this, query, ...values);
        world.agenda.after(this.flushMs[1] + 1, () => object.strike("dead"));
        throw new Error("database or disk is full: SQLITE_FULL");
      });
      const path = "/v1/ns/new/keys/a";
      await store.ask("PUT", path, "1");
      await world.pause(30_000);
      await world.succeed("enam", "PUT", path, { body: "2" });
      vi.restoreAllMocks();
      await world.pause(5000);

      const [down, lost] = world.replicas("new").filter((object) => object !== failing());
      down!.strike("dead");
      lost!.wipe();
      store.deploy("present");
      failing()!.strike(null);
      for (let reads = 0; reads < 2; reads++) {
        expect(await store.ask("GET", path)).toMatchObject({ status: 503 });
        await world.pause(5000);
      }
      down!.strike(null);
      await world.pause(120_000);
      expect(await store.ask("GET", path)).toMatchObject({ status: 200, text: "2" });
    }),
);

test.each([/^DELETE FROM log$/, /^DELETE FROM blocks$/])(
  "A removed replica deletes its data although it has failed at %s",
  (statement) =>
    new Deployment("present").run(async (store) => {
      const { world } = store;
      await world.succeed("enam", "PUT", "/keys/a", { body: "secret" });
      await world.pause(60_000);
      world.strike("3", "dead");
      await world.succeed("enam", "POST", "/cluster/members", { body: replacement });
      await world.pause(60_000);
      expect(findInRows(world.replica("3"), /secret/)).toEqual(new Set(["secret"]));
      const hasFailed = failOnce(store, "3", statement);
      world.heal();
      await world.pause(900_000);

      expect(hasFailed()).toBe(true);
      expect(findInRows(world.replica("3"), /secret/)).toEqual(new Set());
    }),
);

test.each([/^DELETE FROM log$/, /^DELETE FROM blocks$/])(
  "[V4] A removed replica deletes the data that 0.11 has left after a failure at %s",
  (statement) =>
    new Deployment("0.11").run(async (store) => {
      const { world } = store;
      const removed = world.replica("3");
      await world.succeed("enam", "PUT", "/keys/a", { body: "secret" });
      // The erasure moves the value from the log to the tables.
      await world.pause(statement.test("DELETE FROM log") ? 60_000 : 24 * 3_600_000);
      world.strike("3", "dead");
      await world.succeed("enam", "POST", "/cluster/members", { body: replacement });
      await world.pause(60_000);
      failOnce(store, "3", statement);
      world.heal();
      await world.pause(900_000);
      expect(findInRows(removed, /secret/)).toEqual(new Set(["secret"]));
      const status = async (): Promise<string> => (await world.describe(removed)).type;
      const before = await status();

      store.deploy("present");
      world.interceptStorage(({ isWrite }) => {
        if (isWrite) throw new Error("Exceeded allowed rows written in Durable Objects free tier.");
      });
      expect(await status(), "while it cannot write").toBe(before);
      world.interceptStorage(null);
      await world.pause(60_000);
      expect(await status()).toBe(before);
      expect(findInRows(removed, /secret/)).toEqual(new Set());
    }),
);

test("[D10] A removed replica refers to its group while the data that 0.11 has left cannot be deleted", () =>
  new Deployment("0.11").run(async (store) => {
    const { world } = store;
    const removed = world.replica("3");
    await world.succeed("enam", "PUT", "/keys/a", { body: "secret" });
    await world.pause(24 * 3_600_000);
    world.strike("3", "dead");
    await world.succeed("enam", "POST", "/cluster/members", { body: replacement });
    await world.pause(60_000);
    failOnce(store, "3", /^DELETE FROM blocks$/);
    world.heal();
    await world.pause(900_000);
    expect(findInRows(removed, /secret/)).toEqual(new Set(["secret"]));

    store.deploy("present");
    world.interceptStorage(({ statement }) => {
      if (statement === "DELETE FROM blocks")
        throw new Error("database or disk is full: SQLITE_FULL");
    });
    const { aborts } = await world.count(async () => {
      expect(await world.describe(removed)).toMatchObject({ type: "left" });
    });
    expect(aborts).toBe(0);
  }));
