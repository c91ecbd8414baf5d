/** Ordinary mistakes with collections and transactions give the right result, a warning or a clear error. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection, type Failure, transact, type Tx } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { deployed } from "./scale-loads.ts";
import { codeOf, withStore } from "./store.ts";

const Order = z.object({ user: z.string(), at: z.coerce.date(), tags: z.array(z.string()) });
type Order = z.infer<typeof Order>;
const order = (user: string, day = 1): Order => ({ user, at: new Date(2027, 0, day), tags: ["a"] });
const index = { user: (o: Order) => [o.user, o.at] as const };
const orders = collection("orders", Order, { index });
const accounts = collection("accounts", z.object({ n: z.number(), note: z.string().optional() }));

const mistakes = Object.entries({
  "where has no value": { query: { where: undefined } },
  "but the query has [number]": { query: { to: 5 } },
  "but the query has [string, string]": { query: { where: "ann", to: "2027-01-01" } },
  "returns a list of the record": { unique: { tag: (o: Order) => o.tags } },
  "returns false": { unique: { user: (o: Order) => o.tags.length > 1 && o.user } },
}) as [string, { query?: object; unique?: never }][];

test.each(mistakes)(
  "A collection throws, with and without `strict: true`: %s",
  (text, { query, unique = {} }) =>
    withStore(async ({ kv }) => {
      const use = async (name: string, options: { strict?: true }) => {
        const all = collection(name, Order, { ...options, index, unique })(kv);
        await all.put("a", order("ann"));
        await all.list({ index: "user", ...query });
      };
      await expect(use("a", {})).rejects.toThrow(text);
      await expect(use("b", { strict: true })).rejects.toThrow(text);
    }),
);

test("A definition is refused with `strict: false`, or with a timeout that is meant in ms", () => {
  expect(() => collection("a", Order, { strict: false as never })).toThrow("remove the option");
  expect(() => queue("a", Order, { timeout: 30_000 })).toThrow('write "30000ms" or "30000s"');
  for (const timeout of [30, 1800, 18_000, "30000s"]) queue("a", Order, { timeout });
});

test("Dates are parts, and a new isolate refuses a text in their place", () =>
  withStore(async ({ kv }) => {
    for (const day of [1, 2, 3]) await orders(kv).put(`${day}`, order("ann", day));
    const range = { index: "user", where: "ann" } as const;
    expect(await orders(kv).count({ ...range, from: new Date(2027, 0, 2) })).toBe(2);
    expect(await codeOf(orders(kv).list({ ...range, from: new Date("x") }))).toBe("bad_key");
    for (const wrong of [{ from: "2027" }, { where: 1 }] as object[]) {
      const fresh = collection("orders", Order, { strict: true, index })(kv);
      expect(await codeOf(fresh.list({ ...range, ...wrong }))).toBe("bad_parameter");
    }
  }));

test("A cursor of another query is refused", () =>
  withStore(async ({ kv }) => {
    for (const id of ["a", "b"]) await orders(kv).put(id, order("ann"));
    const range = { index: "user", where: "ann" } as const;
    const { cursor } = await orders(kv).list({ ...range, limit: 1 });
    for (const other of [
      {},
      { ...range, where: "bob" },
      { ...range, reverse: true },
      { ...range, from: new Date(0) },
    ])
      expect(await codeOf(orders(kv).list({ ...other, cursor }))).toBe("bad_cursor");
    expect((await orders(kv).list({ ...range, cursor })).items).toMatchObject([{ id: "b" }]);
  }));

test("A write that makes an index incomplete warns, once it has committed", () =>
  withStore(async (store) => {
    const warnings: string[] = [];
    const kv = store.open({ warn: (message) => warnings.push(message) });
    const plain = collection("orders", Order);
    await orders(kv).put("a", order("ann"));
    await codeOf(
      transact(kv, (tx) =>
        plain(tx)
          .put("a", order("x"))
          .then(() => JSON.parse("{")),
      ),
    );
    expect(warnings).toEqual([]);
    await plain(kv).put("a", order("bob"));
    expect(warnings).toEqual([expect.stringContaining("index/user of orders incomplete")]);
  }));

test("An update that changes its argument and returns nothing fails", () =>
  withStore(async ({ kv }) => {
    await accounts(kv).put("a", { n: 1 });
    await expect(accounts(kv).update("a", (old) => void old!.n++)).rejects.toThrow("in place");
    expect(await accounts(kv).update("a", () => undefined)).toEqual({ n: 1 });
  }));

test.each<[string, (tx: Tx) => Promise<unknown>]>([
  ["a record", async (tx) => accounts(tx).put("b", (await accounts(tx).get("b")) ?? { n: 1 })],
  ["a key", async (tx) => tx.put("b", Number(await tx.get("b")))],
  ["its own write", async (tx) => tx.put("b", Number(await tx.get("debit")))],
])("A transaction writes nothing if a step without await reads %s, and then writes", (_, step) =>
  withStore(async (store) => {
    const call = transact(store.kv, (tx) => {
      tx.put("debit", 1);
      step(tx).catch(() => {});
    });
    await expect(call).rejects.toThrow("an await is missing");
    expect(await store.names("")).toEqual(["a"]);
  }),
);

test("A transaction writes nothing if a step without await has failed before its end", () =>
  withStore(async (store) => {
    const call = transact(store.kv, async (tx) => {
      void accounts(tx).update("a", () => JSON.parse("{"));
      await accounts(tx).put("b", { n: 1 });
    });
    await expect(call).rejects.toThrow("an await is missing");
    expect(await store.names("")).toEqual(["a"]);
  }));

test("A transaction commits beside an unused read, and explains a conflict with its own write", () =>
  withStore(async ({ kv }) => {
    await transact(kv, (tx) => (void tx.get("unused"), tx.put("n", 1)));
    expect(await kv.get("n")).toBe("1");
    const call = transact(kv, async (tx) =>
      tx.put("m", [await tx.get("n"), await kv.increment("n")]),
    );
    await expect(call).rejects.toThrow(/"n" has changed.*itself.*write through tx/);
  }));

test("A value that JSON would change is refused with its path", () =>
  withStore(async (store) => {
    const records = collection("any", z.unknown())(store.kv);
    const jobs = queue("jobs", z.unknown())(store.kv);
    const parts = [
      new Map(),
      /a/,
      new Error("a"),
      new Uint8Array(1),
      () => {},
      undefined,
      NaN,
      1n,
      new Date("x"),
      Promise.resolve(),
      new URLSearchParams("a=1"),
    ];
    const error = { code: "bad_value", message: expect.stringContaining("the field a.0 of") };
    for (const part of parts) {
      await expect(records.put("a", { a: [part] })).rejects.toMatchObject(error);
      await expect(jobs.enqueue({ a: [part] })).rejects.toMatchObject(error);
    }
    await expect(records.put("a", { a: [new Date()] })).rejects.toMatchObject(error);
    await expect(jobs.enqueue({ a: [new Date()] })).rejects.toMatchObject(error);
    await expect(transact(store.kv, (tx) => tx.put("k", { a: [NaN] }))).rejects.toMatchObject(
      error,
    );
    expect(store.requests).toEqual([]);
    expect(await records.put("a", { a: undefined, b: {}, c: [] })).toEqual({ b: {}, c: [] });
  }));

test.each([
  ["Date", "string", new Date(0)],
  ["bigint", "null", 1n],
  ["NaN", "null", NaN],
])(
  "The error for a value that JSON would change names both types: %s and %s",
  (written, read, part) =>
    withStore(async ({ kv }) => {
      const records = collection("any", z.unknown())(kv);
      await expect(records.put("a", { part })).rejects.toThrow(
        `(${written}) would be read back as another value (${read})`,
      );
    }),
);

test.each([0, 70_000])(
  "`watch` shows only whole transactions, with values of %d more bytes",
  (bytes) =>
    withStore(async ({ kv }) => {
      const set = (n: number) =>
        transact(kv, async (tx) => {
          await accounts(tx).put("a", { n });
          await accounts(tx).put("b", { n: -n, note: "x".repeat(bytes) });
        });
      await set(1);
      for await (const all of accounts(kv).watch()) {
        const { n } = all.get("a")!;
        expect(all.get("b")!.n).toBe(-n);
        if (n === 1) for (const next of [2, 3]) await set(next);
        if (n === 3) break;
      }
    }),
);

/** A watch need not report the revision of a write to another key. */
function withoutProgress(response: Response): Response {
  const filter = new TransformStream<Uint8Array, Uint8Array>({
    transform: (bytes, stream) =>
      stream.enqueue(
        Buffer.from(
          Buffer.from(bytes)
            .toString()
            .replaceAll(/event: progress.*?\n\n/gs, ":\n\n"),
        ),
      ),
  });
  return new Response(response.body!.pipeThrough(filter), response);
}

test.each([
  { puts: [], deletes: [] },
  { puts: ["a", "z"], deletes: [] },
  { puts: ["a"], deletes: ["m7-99"] },
  { puts: [], deletes: ["m0-0", "m7-99"] },
])(
  "The first map of `watch` has one revision, with %o between its two pages",
  ({ puts, deletes }) =>
    withStore(async (store) => {
      for (let page = 0; page < 8; page++) {
        const txn = store.kv.txn();
        for (let i = 0; i < 128; i++) txn.put(`accounts/m${page}-${i}`, { n: 0 });
        await txn.commit();
      }
      let laterPages = 0;
      const kv = store.open({
        async intercept({ path }, send) {
          if (path.includes("/watch")) return withoutProgress(await send());
          if (!path.includes("cursor=") || laterPages++ > 0) return send();
          await transact(store.kv, (tx) => {
            for (const id of puts) tx.put(`accounts/${id}`, { n: 1 });
            for (const id of deletes) tx.delete(`accounts/${id}`);
          });
          await store.kv.put("elsewhere", "");
          return send();
        },
      });
      const [watch, startMs] = [
        accounts(kv).watch({ signal: AbortSignal.timeout(60_000) }),
        Date.now(),
      ];
      expect((await watch.next()).value!.size).toBe(1024 + puts.length - deletes.length);
      expect(Date.now() - startMs).toBeLessThan(3000);
      await watch.return();
    }, deployed),
);

test("`list`, `watch` and `rewrite` name a record for which a callback throws, and go on", () =>
  withStore(async ({ kv }) => {
    const fails = (text: unknown): string => (text === "b" ? JSON.parse("{") : text);
    const same = { index: { i: (text: string) => text } };
    const loose = collection("c", z.string(), same)(kv);
    for (const id of ["a", "b", "c"]) await loose.put(id, id);
    const bySchema = collection("c", z.string().transform(fails), same)(kv);
    const byIndex = collection("c", z.string(), { index: { i: fails } })(kv);
    const failures: Failure[] = [];
    const onInvalid = (failure: Failure) => failures.push(failure);
    for (const all of [bySchema, byIndex]) {
      expect(await codeOf(all.list({ index: "i" }))).toBe("invalid_record");
      expect((await all.list({ index: "i", onInvalid })).items).toHaveLength(2);
      expect(await codeOf(all.count({ index: "i" }))).toBe("invalid_record");
      failures.push(...(await all.rewrite()).failed);
    }
    failures.push(...(await loose.rewrite({ change: fails })).failed);
    expect((await bySchema.watch({ onInvalid }).next()).value!.size).toBe(2);
    const error = { message: expect.stringContaining('"c/b"'), cause: expect.any(SyntaxError) };
    expect(failures).toMatchObject(Array(6).fill({ id: "b", error }));
  }));

test("Collections and queues in the folder of a collection do not disturb it", () =>
  withStore(async ({ kv }) => {
    for (const name of ["orders/a/items", "orders/archive"])
      await collection(name, Order, { index })(kv).put("x", order("x"));
    await queue("orders/mails", z.string())(kv).enqueue("x");
    await orders(kv).put("z", order("ann"));
    expect((await orders(kv).list({ limit: 1 })).items).toMatchObject([{ id: "z" }]);
    expect([await orders(kv).count(), await orders(kv).count({ index: "user" })]).toEqual([1, 1]);
    expect(await orders(kv).rewrite()).toEqual({ failed: [], cursor: null });
  }));

test("`insert` creates a record once, and `getMany` reads several", () =>
  withStore(async (store) => {
    const insert = () => codeOf(accounts(store.open()).insert("a", { n: 1 }));
    expect((await Promise.all([insert(), insert()])).toSorted()).toEqual([
      "no error",
      "record_exists",
    ]);
    expect([...(await accounts(store.kv).getMany(["b", "a"]))]).toEqual([
      ["b", null],
      ["a", { n: 1 }],
    ]);
    expect((await accounts(store.kv).getMany([])).size).toBe(0);
  }));

test("Transactions with one idempotency key commit once in 24 hours, and share their result", () =>
  withStore(async (store) => {
    const options = { idempotencyKey: "payment 1", input: "pay" };
    const pay = () =>
      transact(
        store.open(),
        (tx) => accounts(tx).update("a", (old) => ({ n: (old?.n ?? 0) + 1 })),
        options,
      );
    expect(await codeOf(transact(store.kv, () => new Date(), options))).toBe("bad_value");
    expect([...(await Promise.all([pay(), pay()])), await pay()]).toEqual(Array(3).fill({ n: 1 }));
    await store.world.pause(86_400_000);
    expect(await store.names("transact")).toEqual([]);
    expect(await pay()).toEqual({ n: 2 });
  }, deployed));
