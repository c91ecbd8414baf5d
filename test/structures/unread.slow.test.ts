/** An insert and a transaction that save a read decide as if they had made it. */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { collection, transact } from "../../src/structures/collection.ts";
import { createToken, rootToken, withAccessControl } from "../world/access-control.ts";
import { codeOf, Store, withStore } from "./store.ts";

const users = collection("users", z.string(), { unique: { email: (email) => email } });
const withoutIndex = collection("users", z.string());

describe("An insert", () => {
  test("of each of several clients at once creates one record, also as the first write", () =>
    withStore(async (store) => {
      for (const id of ["ann", "bob"]) {
        const inserts = [1, 2, 3].map((n) => codeOf(users(store.open()).insert(id, id + n)));
        const codes = await Promise.all(inserts);
        expect(codes.toSorted()).toEqual(["no error", "record_exists", "record_exists"]);
      }
      expect(await store.names("users:unique/")).toHaveLength(2);
    }));

  test("does not trust an index that code without it has made incomplete", () =>
    withStore(async ({ kv }) => {
      await users(kv).insert("ann", "a");
      await withoutIndex(kv).insert("bob", "b");
      expect(await codeOf(users(kv).insert("cy", "b"))).toBe("index_incomplete");
    }));

  test("does not call an index complete beside records that another tool has written", () =>
    withStore(async ({ kv }) => {
      await kv.put("users/bob", '"b"');
      expect(await codeOf(users(kv).insert("cy", "b"))).toBe("index_incomplete");
    }));

  test("takes a unique value whose record is gone", () =>
    withStore(async ({ kv }) => {
      await users(kv).insert("ann", "a");
      await kv.delete("users/ann");
      await users(kv).insert("bob", "a");
      expect((await users(kv).find("email", "a"))?.id).toBe("bob");
    }));

  test("with a token that only reads still names an existing record", () =>
    withAccessControl(async (world) => {
      const store = new Store(world);
      await users(store.open({ token: rootToken })).insert("ann", "a");
      const reader = users(store.open({ token: (await createToken(world)).token }));
      expect(await codeOf(reader.insert("ann", "b"))).toBe("record_exists");
      expect(await codeOf(reader.insert("bob", "b"))).toBe("forbidden");
    }));

  test("into a full namespace still names an existing record", () =>
    withStore(
      async ({ kv, world }) => {
        await users(kv).insert("ann", "a");
        // The leader measures its size once a second, so these puts take it well beyond the limit.
        await Promise.allSettled([1, 2, 3].map((n) => kv.put(`${n}`, "x".repeat(900_000))));
        await world.pause(2000);
        expect(await codeOf(users(kv).insert("ann", "b"))).toBe("record_exists");
        expect(await codeOf(users(kv).insert("bob", "b"))).toBe("storage_full");
      },
      { vars: { STORAGE_BYTES: "1048576" } },
    ));
});

describe("A transaction", () => {
  test.each([0, 1])("notices that an index became incomplete before %i further reads", (reads) =>
    withStore(async ({ kv }) => {
      await users(kv).insert("ann", "a");
      let runs = 0;
      const inserting = transact(kv, async (tx) => {
        await users(tx).get("cy");
        if (runs++ === 0) await withoutIndex(kv).put("bob", "b");
        if (reads > 0) await tx.get("other");
        await users(tx).insert("cy", "b");
      });
      expect(await codeOf(inserting)).toBe("index_incomplete");
    }),
  );

  test("sees the state of the indexes at the revision of its later reads", () =>
    withStore(async ({ kv }) => {
      await kv.put("users:indexes", "1");
      const seen = await transact(kv, async (tx) => {
        await users(tx).get("ann");
        await kv.txn().put("users:indexes", "2").put("other", "2").commit();
        return [await tx.get("other"), await tx.get("users:indexes")];
      });
      expect(seen).toEqual(["2", "2"]);
    }));

  test("can read 128 records", () =>
    withStore(async ({ kv }) => {
      const ids = Array.from({ length: 128 }, (_, n) => `${n}`);
      const sizes = await transact(kv, async (tx) => (await users(tx).getMany(ids)).size);
      const inTwoSteps = await transact(kv, async (tx) => {
        await users(tx).getMany(ids.slice(1));
        return users(tx).get("0");
      });
      expect([sizes, inTwoSteps]).toEqual([128, null]);
    }));
});
