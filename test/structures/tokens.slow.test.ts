import { expect, test } from "vitest";
import { z } from "zod";
import { collection, transact } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { createToken, rootToken, withAccessControl } from "../world/access-control.ts";
import { codeOf, Store, withStore } from "./store.ts";

const users = collection("app/users", z.string(), { unique: { email: (email) => email } });
const mails = queue("app/mails", z.string());

test("A token for the name of a collection or queue is enough, and one that reads can run a transaction that reads", () =>
  withAccessControl(async (world) => {
    const store = new Store(world);
    const open = async (scope: object) =>
      store.open({ token: (await createToken(world, scope)).token });
    const writer = await open({ can: ["read", "write"], prefixes: ["app/users"] });
    await users(writer).put("ann", "a");
    expect((await users(writer).rewrite()).failed).toEqual([]);
    expect(await codeOf(mails(writer).enqueue("a"))).toBe("forbidden");
    const reader = await open({ can: ["read"], prefixes: ["app/users"] });
    expect((await transact(reader, (tx) => users(tx).find("email", "a")))?.id).toBe("ann");
    expect(await codeOf(users(reader).delete("ann"))).toBe("forbidden");
    const ofRecords = await open({ can: ["read"], prefixes: ["app/users/"] });
    expect(await transact(ofRecords, (tx) => users(tx).get("ann"))).toBe("a");
    const readThree = () =>
      transact(ofRecords, async (tx) => {
        for (const id of ["ann", "bob", "cy"]) await users(tx).get(id);
      });
    // Only the first read asks for the state of the indexes, which this token may not see.
    expect(await store.count(readThree)).toBe(4);
    const producer = await open({ can: ["write"], prefixes: ["app/mails"] });
    await mails(producer).enqueue("a");
    const consumer = await open({ can: ["read", "write"], prefixes: ["app/mails"] });
    expect((await mails(consumer).drain(() => {})).done).toBe(1);
    expect(await codeOf(mails(consumer).listen(() => {}))).toBe("forbidden");
    expect(await new Store(world).open({ token: rootToken }).count({ prefix: "app/mails" })).toBe(
      0,
    );
  }));

test("Reads of a missing namespace do not create it, and a listener waits for its first job", () =>
  withStore(async (store) => {
    const kv = store.open({ namespace: "later" });
    expect(await transact(kv, (tx) => users(tx).find("email", "a"))).toBeNull();
    expect(await users(kv).delete("ann")).toBe(false);
    const stop = new AbortController();
    const errors: unknown[] = [];
    const listening = mails(kv).listen(() => stop.abort(), {
      signal: stop.signal,
      onError: (error) => errors.push(error),
    });
    await store.world.pause(5000);
    expect(await store.count(() => store.world.pause(120_000))).toBe(0);
    expect((await store.world.ask("enam", "GET", "/v1/ns/later")).status).toBe(404);
    await mails(kv).enqueue("a");
    await listening;
    expect(errors).toEqual([]);
  }));
