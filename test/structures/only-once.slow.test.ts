/** Transactions and jobs are applied once, with their own data and their own result. */
import { expect, test } from "vitest";
import { z } from "zod";
import { queue, transact } from "../../src/structures/queue.ts";
import type { TransactOptions } from "../../src/structures/transact.ts";
import { runInWorld } from "../cli/cli-in-world.ts";
import { deployed } from "./scale-loads.ts";
import { codeOf, type Store, withStore } from "./store.ts";

test("An idempotency key answers only the call with the same input, in any order of its fields", () =>
  withStore(async ({ kv }) => {
    const order = (input: unknown) =>
      transact(kv, (tx) => (tx.increment("orders"), "voucher"), { idempotencyKey: "1", input });
    for (const input of [undefined, new Map([[1, 2]]), [NaN]])
      await expect(order(input)).rejects.toThrow("input");
    await order({ user: "ann", item: { sku: "tea", count: 1 } });
    expect(await order({ item: { count: 1, sku: "tea" }, user: "ann" })).toBe("voucher");
    expect(await codeOf(order({ user: "bob", item: { sku: "tea", count: 1 } }))).toBe(
      "idempotency_key_reused",
    );
    expect(await kv.get("orders")).toBe("1");
  }));

test("An input needs an idempotency key, or null for none", () =>
  withStore(async ({ kv }) => {
    const order = (options: TransactOptions) =>
      transact(kv, (tx) => tx.increment("orders"), options);
    // @ts-expect-error The types refuse it too.
    await expect(order({ input: "order" })).rejects.toThrow("input needs an idempotencyKey");
    await order({ idempotencyKey: null, input: "order" });
    expect(await kv.get("orders")).toBe("1");
  }));

const payouts = queue("payouts", z.number(), { retries: ["1s", "1s"] });

/** Leaves a job with two receipts. */
async function importEarlierState({ kv, world }: Store): Promise<void> {
  await payouts(kv).enqueue(10);
  const { stdout: file } = await runInWorld(world, "export");
  await payouts(kv).fail((await payouts(kv).claim())!.receipt, "the bank is closed");
  await runInWorld(world, "import --overwrite", { stdin: [file] });
  await world.pause(5000);
}

test.each([1, 2])(
  "A job that an import has doubled commits once, with a concurrency of %d",
  (concurrency) =>
    withStore(async (store) => {
      await importEarlierState(store);
      expect(await store.names("payouts:due/")).toHaveLength(2);
      const counts = await payouts(store.kv).drain(
        (job) => (tx) => tx.increment("paid", job.data),
        { concurrency },
      );
      expect([counts.done, counts.failed, await store.kv.get("paid")]).toEqual([1, 0, "10"]);
      expect(await store.names("payouts:")).toEqual([]);
    }),
);

test("An outdated receipt commits nothing, although its job still has data", () =>
  withStore(async ({ kv }) => {
    await payouts(kv).enqueue(10);
    const { receipt } = (await payouts(kv).claim())!;
    await payouts(kv).fail(receipt, "the bank is closed");
    expect(await payouts(kv).ack(receipt, (tx) => tx.increment("paid"))).toBe(false);
    expect(await kv.get("paid")).toBeNull();
  }));

test("`once` lasts for the delay of its job, and `onceFor` more", () =>
  withStore(async ({ kv, world }) => {
    const reminders = queue("reminders", z.string(), { onceFor: "1m" })(kv);
    const plan = (delay: string, once = "ann") => reminders.enqueue("ann", { delay, once });
    await plan("5m");
    await world.pause(330_000);
    expect(await plan("5m")).toBeNull();
    await world.pause(60_000);
    expect([await plan("5m"), await plan("3660d", "bob")]).not.toContain(null);
  }, deployed));

const id = z.string().default(() => crypto.randomUUID());

test.each<[string, z.ZodType]>([
  ["a random id", z.object({ id })],
  ["the time", z.object({ at: z.number().default(() => Date.now()) })],
  ["an id in each element", z.object({ lines: z.array(z.object({ id })) })],
  [
    "an id for an invalid value",
    z.object({
      note: z
        .string()
        .min(1)
        .catch(() => crypto.randomUUID()),
    }),
  ],
])("All attempts of a job see the same data if its schema has gained %s", (_, schema) =>
  withStore(async ({ kv, world }) => {
    const old = { note: "", lines: [{ sku: "tea" }, { sku: "tea" }], other: 1 };
    const jobId = await queue("jobs", z.unknown())(kv).enqueue(old);
    const jobs = queue("jobs", schema, { retries: ["1s"] })(kv);
    const first = (await jobs.claim())!;
    await jobs.fail(first.receipt, "again");
    await world.pause(5000);
    const seen: unknown[] = [];
    await jobs.drain(({ data }) => Promise.reject(new Error(`${seen.push(data)}`)), {
      onError() {},
    });
    expect(seen).toEqual([first.data]);
    // Other releases of the application still find their fields.
    expect((await jobs.dead.get(jobId!))!.data).toMatchObject({ lines: old.lines, other: 1 });
  }),
);

test("A job is not written again if its schema only converts it", () =>
  withStore(async ({ kv }) => {
    const jobId = await queue("jobs", z.unknown())(kv).enqueue({ plan: "gold", other: 1 });
    const before = await kv.entry(`jobs:data/${jobId}`);
    const older = queue("jobs", z.object({ plan: z.enum(["free"]).catch("free") }))(kv);
    expect((await older.claim())!.data).toEqual({ plan: "free" });
    expect(await kv.entry(`jobs:data/${jobId}`)).toEqual(before);
  }));

test.each([
  ["constant", z.string().default("a"), 1],
  ["generated", id, 0],
])(
  "If the store refuses to keep a %s default, the handler runs only if no attempt can differ",
  (_, field, done) =>
    withStore(async (store) => {
      await queue("jobs", z.unknown())(store.kv).enqueue({});
      const kv = store.open({
        intercept: async ({ body }, send) =>
          body.includes('\\"field\\"')
            ? Response.json(
                { code: "storage_full", detail: "", outcome: "not_applied" },
                { status: 507 },
              )
            : send(),
      });
      const counts = await queue("jobs", z.object({ field }))(kv).drain(() => {}, { onError() {} });
      expect([counts.done, counts.failed]).toEqual([done, 1 - done]);
    }),
);
