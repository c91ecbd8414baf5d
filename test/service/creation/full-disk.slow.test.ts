/** A statement fails while the replicas of a new namespace create their tables. */
import { afterEach, expect, test, vi } from "vitest";
import { Disk } from "../../world/disk.ts";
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
