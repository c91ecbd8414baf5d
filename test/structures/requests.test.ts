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
