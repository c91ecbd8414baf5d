import { expect, test } from "vitest";
import { z } from "zod";
import { queue, transact, type Tx } from "../../src/structures/queue.ts";
import { codeOf, type Store, withClockLead, withStore } from "./store.ts";

const jobs = queue("jobs", z.number(), { timeout: "10s", retries: ["4s"] });
const hourMs = 3_600_000;

/** Collects the reports of a consumer. */
function reports() {
  const all: string[] = [];
  const onError = (error: unknown, job?: { attempt: number }) =>
    void all.push(`${job?.attempt} ${(error as { code?: string }).code ?? String(error)}`);
  return { all, onError };
}

test("One consumer runs the jobs in order, and leaves no key", () =>
  withStore(async (store) => {
    const numbers = Array.from({ length: 20 }, (_, i) => i);
    await transact(store.kv, (tx) => Promise.all(numbers.map((n) => jobs(tx).enqueue(n))));
    const ran: number[] = [];
    expect(await jobs(store.kv).drain(({ data }) => void ran.push(data))).toEqual({
      done: 20,
      failed: 0,
      lost: 0,
    });
    expect([ran, await store.names("jobs")]).toEqual([numbers, []]);
  }));

test("A failing job blocks no other, waits for its retry, and ends as a dead letter", () =>
  withStore(async (store) => {
    const all = jobs(store.kv);
    const id = await all.enqueue(-1);
    const invalid = await queue("jobs", z.string())(store.kv).enqueue("of newer code");
    await all.enqueue(1);
    const { all: errors, onError } = reports();
    const drain = () =>
      all.drain(({ data }) => (data < 0 ? Promise.reject(new Error("bad")) : undefined), {
        onError,
      });
    expect(await drain()).toEqual({ done: 1, failed: 2, lost: 0 });
    await store.world.pause(6000);
    expect(await drain()).toEqual({ done: 0, failed: 2, lost: 0 });
    expect(errors.toSorted()).toEqual([
      "1 Error: bad",
      "1 invalid_record",
      "2 Error: bad",
      "2 invalid_record",
    ]);
    expect(await all.dead.get(id!)).toEqual({
      data: -1,
      attempts: 2,
      error: "Error: bad",
      failedAt: expect.stringMatching(/^1970-.*Z$/),
    });
    expect((await all.dead.get(invalid!))?.data).toBe("of newer code");
    expect(await store.names("jobs")).toHaveLength(2);
  }));

test("A claim voids the earlier receipt, and a job that kills its consumers ends", () =>
  withStore(async ({ kv, world }) => {
    const all = jobs(kv);
    await all.enqueue(1);
    const first = (await all.claim({ timeout: "3s" }))!;
    expect(await all.claim()).toBeNull();
    await world.pause(3500);
    expect((await all.claim())?.attempt).toBe(2);
    expect([
      await all.ack(first.receipt),
      await all.ack(first.receipt, (tx) => tx.put("late", "")),
      await all.fail(first.receipt, "late"),
      await kv.has("late"),
    ]).toEqual([false, false, false, false]);
    await world.pause(11_000);
    expect(await all.claim()).toBeNull();
    expect((await all.dead.get(first.id))?.error).toContain("has not finished within its timeout");
  }));

test("The writes of an acknowledgement run again after a conflict, and commit once", () =>
  withStore(async ({ kv }) => {
    await jobs(kv).enqueue(1);
    const { receipt } = (await jobs(kv).claim())!;
    const ack = () =>
      jobs(kv).ack(receipt, async (tx) => {
        const n = Number(await tx.get("n"));
        if (n === 0) await kv.put("n", 10);
        tx.put("n", n + 1);
      });
    expect([await ack(), await ack(), await kv.get("n")]).toEqual([true, false, "11"]);
  }));

test("A handler that exceeds the timeout gets `job_timeout`, blocks nothing, and commits nothing", () =>
  withStore(async ({ kv, world }) => {
    const id = await jobs(kv).enqueue(1);
    const { all, onError } = reports();
    const reasons: string[] = [];
    const drain = () =>
      jobs(kv).drain(
        async (_, signal) => {
          await world.pause(60_000);
          reasons.push(signal.reason.code);
          return (tx) => tx.put("late", "");
        },
        { onError },
      );
    await drain();
    await world.pause(6000);
    expect(await drain()).toEqual({ done: 0, failed: 1, lost: 0 });
    await world.pause(60_000);
    expect([all, reasons]).toEqual([
      ["1 job_timeout", "2 job_timeout"],
      ["job_timeout", "job_timeout"],
    ]);
    expect((await jobs(kv).dead.get(id!))?.error).toContain(
      "timeout of 10000 ms: raise the timeout",
    );
    expect(await kv.has("late")).toBe(false);
  }));

test.each([hourMs, -hourMs])(
  "A consumer whose clock is off by %d ms keeps delays and timeouts",
  (leadMs) =>
    withStore(async (store) => {
      const { kv, world } = store;
      const other = jobs(store.open());
      const claim = () => withClockLead(leadMs, () => other.claim());
      await jobs(kv).enqueue(1, { delay: "20s" });
      expect(await claim()).toBeNull();
      await world.pause(20_000);
      expect((await claim())?.attempt).toBe(1);
      await world.pause(7000);
      expect([await jobs(kv).claim(), await claim()]).toEqual([null, null]);
      await world.pause(4000);
      expect((await jobs(kv).claim())?.attempt).toBe(2);
    }),
);

test("A consumer that was suspended takes the time again, and a producer's fast clock delays no job", () =>
  withStore(async (store) => {
    const all = jobs(store.kv);
    await withClockLead(hourMs, () => jobs(store.open()).enqueue(1));
    await all.ack((await all.claim())!.receipt);
    await store.world.pause(50_000);
    performance.now = () => store.world.agenda.nowMs - 50_000;
    await all.enqueue(2);
    expect((await all.claim())?.data).toBe(2);
    expect(await jobs(store.open()).claim()).toBeNull();
  }));

test("`once` admits one job for its time, and a failed transaction enqueues none", () =>
  withStore(async (store) => {
    const daily = queue("jobs", z.number(), { onceFor: "1m" });
    const enqueue = () => daily(store.open()).enqueue(1, { once: "a/../b" });
    expect((await Promise.all([enqueue(), enqueue(), enqueue()])).filter(Boolean)).toHaveLength(1);
    await codeOf(
      transact(store.kv, (tx) =>
        daily(tx)
          .enqueue(2)
          .then(() => Promise.reject(new Error("no"))),
      ),
    );
    await store.world.pause(60_000);
    expect(await enqueue()).not.toBeNull();
    expect(await store.names("jobs:due/")).toHaveLength(2);
  }));

test("The largest job can become a dead letter", () =>
  withStore(async ({ kv }) => {
    const texts = queue("texts", z.string(), { retries: [] })(kv);
    expect(await codeOf(texts.enqueue("ü".repeat(65_536)))).toBe("value_too_large");
    const id = await texts.enqueue('"'.repeat(65_535));
    await texts.fail((await texts.claim())!.receipt, "\0".repeat(5000));
    expect((await texts.dead.get(id!))?.data).toHaveLength(65_535);
  }));

test("Invalid calls fail without a request", () =>
  withStore(async (store) => {
    const all = jobs(store.kv);
    const define = (options: object) => async () => queue("a", z.number(), options);
    const calls = {
      invalid_value: [() => all.enqueue("1" as never)],
      bad_receipt: [() => all.ack("../x"), () => all.fail(undefined as never, "")],
      bad_parameter: [
        ...[
          { timeout: 0 },
          { timeout: 60_000 },
          { retries: 3 },
          { retries: ["soon"] },
          { retry: [] },
        ].map(define),
        () => all.enqueue(1, { delay: Date.UTC(2027) }),
        () => all.enqueue(1, { dealy: 1 } as never),
        () => all.drain(undefined as never),
        () => all.ack("000000000000001/1/a", { timeout: 1 } as never),
      ],
    };
    for (const [code, list] of Object.entries(calls))
      for (const call of list) expect(await codeOf(call()), String(call)).toBe(code);
    expect(store.requests).toEqual([]);
  }));

test("A failover between the handler and its acknowledgement does not run the job again", () =>
  withStore(async (store) => {
    const all = queue("jobs", z.number())(store.open({ timeout: "2s" }));
    await all.enqueue(1);
    const stop = new AbortController();
    const handler = () => {
      stop.abort();
      for (const id of ["1", "2"]) store.world.strike(id, "dead");
      void store.world.pause(5000).then(() => store.world.heal());
      return (tx: Tx) => tx.increment("n");
    };
    const counts = await all.drain(handler, { signal: stop.signal });
    expect([counts, await store.kv.get("n")]).toEqual([{ done: 1, failed: 0, lost: 0 }, "1"]);
  }));

/** Starts listeners, which record the time at which each job runs. */
function startListeners(store: Store, count: number) {
  const stop = new AbortController();
  const ranMs = new Map<number, number>();
  const { all: errors, onError } = reports();
  const listeners = Array.from({ length: count }, () =>
    jobs(store.open({ timeout: "2s" })).listen(({ data }) => void ranMs.set(data, Date.now()), {
      signal: stop.signal,
      onError,
    }),
  );
  return { ranMs, errors, stop: () => (stop.abort(), Promise.all(listeners)) };
}

test(
  "Idle listeners send no requests, before a job, after it, and while a delayed one waits",
  { tags: "long" },
  () =>
    withStore(async (store) => {
      const { kv, world } = store;
      const { ranMs, errors, stop } = startListeners(store, 4);
      const idle = () => world.pause(5000).then(() => store.count(() => world.pause(300_000)));
      expect(await idle()).toBe(0);
      const startMs = Date.now();
      await jobs(kv).enqueue(1);
      expect(await idle()).toBe(0);
      const delayedMs = Date.now() + 600_000;
      await jobs(kv).enqueue(2, { delay: "10m" });
      expect(await idle()).toBe(0);
      await world.pause(300_000);
      await stop();
      expect(ranMs.get(1)! - startMs).toBeLessThan(3000);
      expect(ranMs.get(2)! - delayedMs).toSatisfy((ms: number) => ms >= 0 && ms < 3000);
      expect(errors).toEqual([]);
      expect(await store.count(() => world.pause(60_000))).toBe(0);
    }),
);

test("A listener runs the job of a dead consumer, and one behind a page of deleted jobs", () =>
  withStore(async (store) => {
    const { kv, world } = store;
    await jobs(kv).enqueue(1);
    await jobs(kv).claim();
    await transact(kv, async (tx) => {
      for (let i = 0; i < 64; i++) await jobs(tx).enqueue(0, { delay: "1m" });
    });
    await jobs(kv).enqueue(2, { delay: "2m" });
    const { ranMs, stop } = startListeners(store, 1);
    await world.pause(20_000);
    const first = (await store.names("jobs:due/")).slice(0, 64);
    await transact(kv, (tx) => first.map((key) => tx.delete(key)));
    await world.pause(120_000);
    await stop();
    expect([...ranMs.keys()]).toEqual([1, 2]);
  }));

test("A listener that starts in an outage reports it, and continues afterwards", () =>
  withStore(async (store) => {
    await jobs(store.kv).enqueue(1);
    for (const id of ["1", "2"]) store.world.strike(id, "dead");
    const { ranMs, errors, stop } = startListeners(store, 1);
    await store.world.pause(60_000);
    store.world.heal();
    await store.world.pause(30_000);
    await stop();
    expect([...ranMs.keys()]).toEqual([1]);
    expect(errors.length).toSatisfy((count: number) => count > 0 && count < 20);
  }));

test("A stopped listener finishes its job and claims no other, and a refused one throws", () =>
  withStore(async (store) => {
    for (const n of [1, 2]) await jobs(store.kv).enqueue(n);
    const stop = new AbortController();
    await jobs(store.kv).listen(() => (stop.abort(), store.world.pause(1000)), {
      signal: stop.signal,
    });
    expect(await jobs(store.kv).claim()).toMatchObject({ data: 2, attempt: 1 });
    expect(await store.names("jobs:data/")).toHaveLength(1);
    expect(await codeOf(jobs(store.open({ namespace: "No!" })).listen(() => {}))).toBe(
      "bad_namespace",
    );
  }));

test("A claim whose response comes too late does not cost the job its attempt", () =>
  withStore(async (store) => {
    const single = queue("jobs", z.number(), { retries: [] });
    await single(store.kv).enqueue(1);
    let delay: Promise<void> | undefined;
    const kv = store.open({
      timeout: "2s",
      async intercept({ body }, send) {
        const response = await send();
        if (body.includes("/new/")) await (delay ??= store.world.pause(3000));
        return response;
      },
    });
    expect(await single(kv).drain(() => {})).toEqual({ done: 1, failed: 0, lost: 0 });
    expect(delay).toBeDefined();
  }));

test("Writes that hang, and errors that are no `Error`, end as dead letters", () =>
  withStore(async ({ kv }) => {
    const single = queue("jobs", z.number(), { retries: [] })(kv);
    const thrown = [Object.create(null), { status: 500 }];
    for (const n of [0, 1, 2]) await single.enqueue(n);
    await single.drain(
      ({ data }) => (data < 2 ? Promise.reject(thrown[data]) : () => new Promise(() => {})),
      { onError() {} },
    );
    const letters = (await single.dead.list()).items.map(({ value }) => value.error);
    expect(letters.toSorted()).toEqual([
      expect.stringContaining("within its timeout"),
      '{"status":500}',
      "{}",
    ]);
  }));

test("An acknowledgement with an old receipt returns false, even if its writes throw", () =>
  withStore(async ({ kv }) => {
    await jobs(kv).enqueue(1);
    const { receipt } = (await jobs(kv).claim())!;
    const ack = () => jobs(kv).ack(receipt, () => Promise.reject(new Error("no")));
    await expect(ack()).rejects.toThrow("no");
    await jobs(kv).ack(receipt);
    expect(await ack()).toBe(false);
  }));

test("Idle listeners do not all go for each job", () =>
  withStore(async (store) => {
    const { ranMs, stop } = startListeners(store, 8);
    const enqueue = async (first: number) => {
      for (let n = first; n < first + 20; n++)
        await jobs(store.kv)
          .enqueue(n)
          .then(() => store.world.pause(2000));
    };
    await enqueue(0);
    const requests = await store.count(() => enqueue(20));
    await stop();
    expect(ranMs.size).toBe(40);
    expect(requests / 20).toBeLessThan(9);
  }));
