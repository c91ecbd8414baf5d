/** The requests that the manual names for each method. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection, transact } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { codeOf, withStore } from "./store.ts";

const User = z.object({ email: z.string(), team: z.string().default("red") });
const users = collection("users", User, {
  unique: { email: (user) => user.email },
  index: { team: (user) => user.team },
});
const mails = queue("mails", z.string());

test("Each method of a collection takes the documented number of requests", () =>
  withStore(async (store) => {
    const all = users(store.kv);
    const count = store.count.bind(store);
    expect({
      "first put": await count(() => all.put("ann", { email: "a" })),
      put: await count(() => all.put("bob", { email: "b" })),
      get: await count(() => all.get("bob")),
      find: await count(() => all.find("email", "b")),
      "find nothing": await count(() => all.find("email", "x")),
      list: await count(() => all.list()),
      "list by index": await count(() => all.list({ index: "team", where: "red" })),
      update: await count(() => all.update("bob", (old) => ({ ...old!, team: "blue" }))),
      "update of a unique value": await count(() => all.update("bob", () => ({ email: "c" }))),
      "refused put": await count(() => codeOf(all.put("cy", { email: "a" }))),
      delete: await count(() => all.delete("bob")),
      "put and enqueue": await count(() =>
        transact(store.kv, async (tx) => {
          await users(tx).put("dan", { email: "d" });
          await mails(tx).enqueue("dan");
        }),
      ),
    }).toEqual({
      "first put": 3,
      put: 2,
      get: 1,
      find: 2,
      "find nothing": 1,
      list: 1,
      "list by index": 2,
      update: 2,
      "update of a unique value": 3,
      "refused put": 2,
      delete: 2,
      "put and enqueue": 2,
    });
  }));

test("An insert usually takes one request, and the first one no more than a put", () =>
  withStore(async (store) => {
    const count = store.count.bind(store);
    const [all, notes] = [users(store.kv), collection("notes", z.string())(store.kv)];
    const reordered = collection("pairs", User, { index: { a: () => 1, b: () => 2 } });
    const pairs = collection("pairs", User, { index: { b: () => 2, a: () => 1 } })(store.kv);
    await reordered(store.kv).put("ann", { email: "a" });
    const refusal = async (id: string, email: string) => {
      let code = "";
      return [await count(async () => (code = await codeOf(all.insert(id, { email })))), code];
    };
    expect({
      first: await count(() => all.insert("ann", { email: "a" })),
      second: await count(() => all.insert("bob", { email: "b" })),
      "first of the namespace": await count(() =>
        users(store.open({ namespace: "new" })).insert("ann", { email: "a" }),
      ),
      "first without indexes": await count(() => notes.insert("a", "x")),
      "second without indexes": await count(() => notes.insert("b", "x")),
      "other order of the indexes": await count(() => pairs.insert("bob", { email: "b" })),
      "same id": await refusal("bob", "c"),
      "same email": await refusal("cy", "b"),
    }).toEqual({
      // The second and the third request run at the same time.
      first: 4,
      second: 1,
      "first of the namespace": 2,
      "first without indexes": 2,
      "second without indexes": 1,
      "other order of the indexes": 4,
      "same id": [1, "record_exists"],
      "same email": [3, "not_unique"],
    });
    expect((await all.find("email", "b"))?.id).toBe("bob");
    expect([await all.count({ index: "team" }), await pairs.count({ index: "a" })]).toEqual([2, 2]);
  }));

test("A transaction that reads records of two collections and writes them takes two requests", () =>
  withStore(async (store) => {
    const [seats, orders] = [collection("seats", z.string()), collection("orders", z.string())];
    const hold = (id: string) =>
      transact(store.kv, async (tx) => {
        await Promise.all([seats(tx).get(id), orders(tx).get(id)]);
        await seats(tx).put(id, "held");
        await orders(tx).put(id, "pending");
      });
    expect([await store.count(() => hold("1")), await store.count(() => hold("2"))]).toEqual([
      2, 2,
    ]);
  }));

test("Each method of a queue takes the documented number of requests", () =>
  withStore(async (store) => {
    const jobs = mails(store.kv);
    const count = store.count.bind(store);
    const receipts: string[] = [];
    const claim = async () => receipts.push((await jobs.claim())!.receipt);
    expect({
      "empty claim": await count(() => jobs.claim()),
      enqueue: await count(() => jobs.enqueue("a")),
      "enqueue with a delay": await count(() => jobs.enqueue("b", { delay: "100ms" })),
      "enqueue once": await count(() => jobs.enqueue("c", { once: "c" })),
      "first claim": await count(claim),
      claim: await count(claim),
      ack: await count(() => jobs.ack(receipts[0]!)),
      "ack with writes": await count(() => jobs.ack(receipts[1]!, (tx) => tx.increment("sent"))),
      fail: await claim().then(() => count(() => jobs.fail(receipts[2]!, "no"))),
    }).toEqual({
      "empty claim": 1,
      enqueue: 1,
      "enqueue with a delay": 1,
      "enqueue once": 2,
      "first claim": 3,
      claim: 2,
      ack: 1,
      "ack with writes": 1,
      fail: 1,
    });
  }));
