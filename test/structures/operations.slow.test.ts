/** Consumers with concurrency, limits and careless callbacks, and the methods for operators. */
import { expect, test } from "vitest";
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { type Handler, NonRetryableError, queue, transact } from "../../src/structures/queue.ts";
import { QueueAdmin } from "../../src/structures/queue/admin.ts";
import { releasedStructures } from "../fixtures/released-structures.ts";
import { deployed } from "./scale-loads.ts";
import { codeOf, type Interceptor, type Store, withStore } from "./store.ts";

const jobs = queue("jobs", z.number(), { timeout: "10s", retries: ["1h"] });
const quiet = { onError() {} };
const range = (length: number) => Array.from({ length }, (_, i) => i);
const fill = (kv: QuorumKV, count: number) =>
  transact(kv, (tx) => Promise.all(range(count).map(async (n) => (await jobs(tx).enqueue(n))!)));
const giveUp = () => Promise.reject(new NonRetryableError("no".repeat(100)));

test.each([() => JSON.parse("{"), async () => JSON.parse("{")])(
  "A failing onError stops nothing, and the attempt keeps its causes (%#)",
  (onError) =>
    withStore(async ({ kv, world }) => {
      const [id] = await fill(kv, 2);
      const cause = new AggregateError([new Response("", { status: 503 })]);
      const error = new Error("x".repeat(5000), { cause });
      cause.cause = error;
      const counts = await jobs(kv).drain(
        ({ data }) => (data ? undefined : Promise.reject(error)),
        { onError },
      );
      expect(counts).toEqual({ done: 1, failed: 1, lost: 0 });
      expect((await jobs(kv).stats()).lastFailure).toMatchObject({
        id,
        attempt: 1,
        error: expect.stringContaining("503"),
      });
      expect(world.errors.splice(0)).toEqual([expect.stringContaining("onError has failed too")]);
    }),
);

test.each([0, 20_000])(
  "A handler that ends its own job, and goes on for %d ms, gets no timeout",
  (ms) =>
    withStore(async (store) => {
      await fill(store.kv, 3);
      const [own, errors] = [jobs(store.open()), [] as unknown[]];
      const handler: Handler<number> = async ({ id, data, receipt }) => {
        await [() => own.ack(receipt), () => own.fail(receipt, "no"), () => own.cancel(id)][
          data
        ]!();
        await store.world.pause(ms);
      };
      const counts = await jobs(store.kv).drain(handler, {
        onError: (error) => errors.push(error),
      });
      expect([counts, errors]).toEqual([{ done: 1, failed: 1, lost: 1 }, []]);
    }, deployed),
);

test("An overdue handler keeps its place, but not for ever", () =>
  withStore(async ({ kv, world }) => {
    await fill(kv, 3);
    const startsMs: number[] = [];
    await jobs(kv).drain(async ({ data }) => {
      startsMs.push(Date.now());
      return data === 0 ? world.pause(30_000) : new Promise<void>(() => {});
    }, quiet);
    expect(startsMs.map((ms) => Math.round((ms - startsMs[0]!) / 10_000))).toEqual([0, 3, 14]);
  }, deployed));

test("A handler that extends its job keeps it, and commits once", () =>
  withStore(async (store) => {
    const { kv, world } = store;
    await fill(kv, 1);
    const late = jobs(
      store.open({
        intercept: (_, send) => send().then((response) => world.pause(1000).then(() => response)),
      }),
    );
    const counts = await jobs(kv).drain(async ({ receipt }) => {
      for (const _ of range(3)) {
        await late.extend(receipt, "10s");
        await world.pause(6000);
        expect(await jobs(kv).claim()).toBeNull();
      }
      void late.extend(receipt, "10s");
      await world.pause(500);
      return (tx) => tx.increment("n");
    });
    expect([counts.done, await kv.get("n"), await store.names("jobs")]).toEqual([1, "1", []]);
    await fill(kv, 1);
    const { receipt } = (await jobs(kv).claim())!;
    const next = await jobs(kv).extend(receipt, "1m");
    expect([await jobs(kv).extend(receipt, "1m"), await jobs(kv).ack(next!)]).toEqual([null, true]);
  }));

test("The jobs of one batch do not affect each other", () =>
  withStore(async ({ kv }) => {
    await fill(kv, 12);
    const limited = await jobs(kv).drain(() => (tx) => tx.increment("seats", 1, { max: 10 }), {
      ...quiet,
      concurrency: 12,
    });
    expect([limited, await kv.get("seats")]).toEqual([{ done: 10, failed: 2, lost: 0 }, "10"]);
    await fill(kv, 6);
    await jobs(kv).drain(() => async (tx) => tx.put("n", Number(await tx.get("n")) + 1), {
      concurrency: 6,
    });
    expect(await kv.get("n")).toBe("6");
  }, deployed));

test("A slow job holds up only its own place, also in a listener", () =>
  withStore(async ({ kv, world }) => {
    const stop = new AbortController();
    const ended: number[] = [];
    let [running, most] = [0, 0];
    const handler: Handler<number> = async ({ data }) => {
      most = Math.max(most, ++running);
      await world.pause(data < 0 ? 9000 : 100);
      running--;
      if (ended.push(data) === 8) stop.abort();
    };
    const listening = jobs(kv).listen(handler, { concurrency: 3, signal: stop.signal });
    await jobs(kv).enqueue(-1);
    await world.pause(2000);
    await fill(kv, 8);
    await listening;
    expect([ended, most]).toEqual([[...range(8), -1], 3]);
  }, deployed));

test("A drain keeps its limits, and gives back the jobs that it has not begun", () =>
  withStore(async (store) => {
    await fill(store.kv, 8);
    expect((await jobs(store.kv).drain(() => {}, { concurrency: 2, maxJobs: 3 })).done).toBe(3);
    const before = await store.names("jobs");
    const slow = store.open({
      intercept: ({ body }, send) =>
        body.includes("/new/") ? store.world.pause(3000).then(send) : send(),
    });
    expect((await jobs(slow).drain(() => {}, { concurrency: 4, maxTime: "2s" })).done).toBe(0);
    expect(await store.names("jobs")).toEqual(before);
    for (const options of [{ concurrency: 0 }, { maxJobs: 1.5 }, { maxTime: "soon" }])
      expect(await codeOf(jobs(slow).drain(() => {}, options))).toBe("bad_parameter");
  }));

test("`run` takes only its own job, and `cancel` removes a job in any state", () =>
  withStore(async (store) => {
    const all = jobs(store.kv);
    const ids = [...(await fill(store.kv, 4)), (await all.enqueue(9, { delay: "1h" }))!];
    await all.fail((await all.claim())!.receipt, "no");
    const { receipt } = (await all.claim())!;
    const ran: number[] = [];
    for (const id of [null, "missing", ...ids.toSpliced(2, 1)])
      await all.run(id, ({ data }) => void ran.push(data));
    expect(ran).toEqual([3]);
    expect(await all.stats()).toMatchObject({ due: 1, delayedOrRunning: 3, dead: 0 });
    expect(await Promise.all(ids.map((id) => all.cancel(id)))).toEqual([
      true,
      true,
      true,
      false,
      true,
    ]);
    expect([await all.ack(receipt), await store.names("jobs")]).toEqual([false, []]);
  }, deployed));

test("A burst keeps its order, and its dead letters return with their ids", () =>
  withStore(async (store) => {
    const all = jobs(store.kv);
    const ids = (await Promise.all(range(18).map(() => fill(store.kv, 60)))).flat();
    const queued = async () => (await store.names("jobs:due/")).map((name) => name.split("/")[3]!);
    expect(await queued()).toEqual(ids);
    await store.world.pause(60_000);
    await all.drain(giveUp, { ...quiet, concurrency: 40, maxJobs: 60 });
    expect(await all.stats()).toMatchObject({
      due: 1020,
      dead: 60,
      oldestDueSeconds: expect.closeTo(62, -1),
    });
    await all.drain(giveUp, { ...quiet, concurrency: 40, maxJobs: 200 });
    await store.kv.put("jobs:dead/0", "{broken");
    expect([await all.retry(ids[0]!), await all.retry(ids[0]!), await all.retryAll()]).toEqual([
      true,
      false,
      259,
    ]);
    expect((await queued()).toSorted()).toEqual(ids);
  }, deployed));

test("A job keeps its exact JSON as a dead letter, and after its retry", () =>
  withStore(async ({ kv }) => {
    const raw = queue("raw", z.unknown())(kv);
    const json = '{"id":12345678901234567890, "2":[1.10,{"data":"\\",}"}],"1":1e400}';
    const id = (await raw.enqueue(1))!;
    await kv.put(`raw:data/${id}`, json);
    await raw.drain(giveUp, quiet);
    const { letters } = await new QueueAdmin(kv, "raw").listDead(null);
    expect(JSON.stringify(letters)).toContain('"id":12345678901234567890');
    await kv.put("raw:dead/other", `{"error":"data","more":{"data":1}, "d\\u0061ta" : ${json} }`);
    await kv.put("raw:dead/without", '{"more":{"data":1}}');
    expect(await raw.retryAll()).toBe(2);
    expect([await kv.get(`raw:data/${id}`), await kv.get("raw:data/other")]).toEqual([json, json]);
  }));

test("A job keeps its digits when its consumer's schema adds a default", () =>
  withStore(async ({ kv }) => {
    const line = z.object({ id: z.number(), size: z.number().default(1) });
    const orders = queue("orders", z.array(line))(kv);
    const id = (await orders.enqueue([]))!;
    // JavaScript cannot tell these ids apart.
    const lines = ['"id":12345678901234567890', '"id":12345678901234567891,"price":1.10'];
    await kv.put(`orders:data/${id}`, `[{${lines.join("},{")}}]`);
    await orders.drain(giveUp, quiet);
    await orders.retryAll();
    expect(await kv.get(`orders:data/${id}`)).toBe(`[{"size":1,${lines.join('},{"size":1,')}}]`);
  }));

test("`retryAll` reaches a dead letter behind a full page of malformed ones", () =>
  withStore(async (store) => {
    await store.putAll(
      range(252).map((n) => `jobs:dead/${n}`),
      "{broken",
    );
    await store.kv.put("jobs:dead/last", { data: 1 });
    expect(await jobs(store.kv).retryAll({ timeout: "10s" })).toBe(1);
  }));

test("`retryAll` fills each of its transactions with large dead letters", () =>
  withStore(async (store) => {
    for (const n of range(8)) await store.kv.put(`jobs:dead/${n}`, { data: "x".repeat(90_000) });
    expect(await jobs(store.kv).retryAll()).toBe(8);
    expect(store.requests.filter(({ body }) => body.includes("jobs:due/"))).toHaveLength(2);
  }));

test("A consumer without rivals lists only the first 64 jobs, even with a high concurrency", () =>
  withStore(async (store) => {
    await fill(store.kv, 2);
    await jobs(store.kv).drain(() => {}, { concurrency: 40 });
    const limits = store.requests.flatMap(({ path }) => /limit=(\d+)/.exec(path)?.[1] ?? []);
    expect(new Set(limits)).toEqual(new Set(["64"]));
  }));

test("A job whose stored failure lacks a field counts, but is not the last failure", () =>
  withStore(async (store) => {
    await fill(store.kv, 2);
    const [first, second] = await store.names("jobs:due/");
    await store.kv.put(first!, { error: "no" });
    await store.kv.put(second!, { failedAt: new Date(0).toISOString() });
    expect(await jobs(store.kv).stats()).toMatchObject({ due: 2, lastFailure: null });
  }));

test("A drain begins no further job after the store has refused a result", () =>
  withStore(async (store) => {
    await fill(store.kv, 3);
    const problem = { code: "forbidden", outcome: "not_applied", detail: "no permission" };
    const intercept: Interceptor = async ({ body }, send) => {
      const isResult = body.includes("jobs:due/") && !body.includes("/new/");
      return isResult ? Response.json(problem, { status: 403 }) : send();
    };
    const ran: number[] = [];
    const draining = jobs(store.open({ intercept })).drain(
      ({ data }) => void ran.push(data),
      quiet,
    );
    expect([await codeOf(draining), ran]).toEqual(["forbidden", [0]]);
  }));

test("A late retry does not run a job that has ended since", () =>
  withStore(async (store) => {
    const [all, [id]] = [jobs(store.kv), await fill(store.kv, 1)];
    await all.drain(giveUp, quiet);
    const late = store.open({
      async intercept({ method }, send) {
        if (method === "POST") await all.retry(id!).then(() => all.drain(() => {}));
        return send();
      },
    });
    expect([await jobs(late).retry(id!), await store.names("jobs")]).toEqual([false, []]);
  }));

test("A listener continues when a full namespace has room again", () =>
  withStore(
    async ({ kv, world }) => {
      await fill(kv, 2);
      // The leader measures its size once a second, so these puts take it well beyond the limit.
      await Promise.allSettled(range(5).map((n) => kv.put(`ballast/${n}`, "x".repeat(900_000))));
      await world.pause(2000);
      expect((await jobs(kv).drain(() => JSON.parse("{"), { ...quiet, maxJobs: 1 })).failed).toBe(
        1,
      );
      const [stop, errors] = [new AbortController(), [] as unknown[]];
      const listening = jobs(kv).listen(
        ({ attempt }) => (attempt === 1 ? giveUp() : stop.abort()),
        {
          signal: stop.signal,
          onError: (error) => errors.push(error),
        },
      );
      await world.pause(5000);
      expect(errors[1]).toMatchObject({ code: "storage_full" });
      await kv.deletePrefix("ballast/");
      await listening;
      expect(await kv.count({ prefix: "jobs:due/" })).toBe(1);
    },
    { vars: { STORAGE_BYTES: "2000000" } },
  ));

/** Returns a client that runs a step before its first request whose body matches. */
function interrupted(store: Store, pattern: RegExp, step: () => Promise<unknown>): QuorumKV {
  let matches = 0;
  return store.open({
    intercept: ({ body }, send) =>
      pattern.test(body) && matches++ === 0 ? step().then(send) : send(),
  });
}

test.each(["drain", "claim"])(
  "A %s that loses its job takes a later one that has no consumer",
  (method) =>
    withStore(async (store) => {
      const [id] = await fill(store.kv, 1);
      const all = jobs(
        interrupted(store, /\/new\//, () =>
          jobs(store.kv).run(id!, () => (tx) => jobs(tx).enqueue(1)),
        ),
      );
      await (method === "drain" ? all.drain(() => {}) : all.claim());
      expect((await all.stats()).due).toBe(0);
    }, deployed),
);

test("Deleting all dead letters passes each id once, even if its job fails again", () =>
  withStore(async (store) => {
    await store.putAll(
      range(130).map((n) => `jobs:dead/${n}`),
      { data: 1 },
    );
    const kv = store.open({
      async intercept({ body }, send) {
        const response = await send();
        if (body.includes("jobs:dead/1")) await store.kv.put("jobs:dead/0", { data: 2 });
        return response;
      },
    });
    expect(await new QueueAdmin(kv, "jobs").deleteAllDead()).toBe(130);
    expect(await store.names("jobs")).toEqual(["jobs:dead/0"]);
  }));

test.each(["retryAll", "deleteAllDead"] as const)(
  "`%s` up to a revision leaves later letters, and one that changes during the pass",
  (method) =>
    withStore(async (store) => {
      await store.putAll(["jobs:dead/a", "jobs:dead/b", "jobs:dead/c"], { data: 1 });
      const { revision: upTo } = await store.kv.list({});
      await store.kv.put("jobs:dead/later", { data: 1 });
      const kv = interrupted(store, /jobs:dead\/b/, () => store.kv.put("jobs:dead/b", { data: 2 }));
      expect(await new QueueAdmin(kv, "jobs")[method]({ upTo })).toBe(2);
      expect(await store.names("jobs:dead/")).toEqual(["jobs:dead/b", "jobs:dead/later"]);
    }),
);

test("A cancelled job does not disturb the order of the others", () =>
  withStore(async (store) => {
    const [[id], ran] = [await fill(store.kv, 9), [0]];
    await jobs(interrupted(store, /\/new\//, () => jobs(store.kv).cancel(id!))).drain(
      ({ data }) => void ran.push(data),
    );
    expect(ran).toEqual(range(9));
  }, deployed));

test("A stalled commit holds up neither other commits nor a job that becomes due", () =>
  withStore(async (store) => {
    await fill(store.kv, 1);
    await jobs(store.kv).enqueue(1, { delay: "2s" });
    const kv = interrupted(store, /increment/, () => store.world.pause(8000));
    const draining = jobs(kv).drain(() => (tx) => tx.increment("n"), { concurrency: 2 });
    await store.world.pause(5000);
    expect([await store.kv.get("n"), (await draining).done]).toEqual(["1", 2]);
  }, deployed));

test("An extension counts although its response arrives after the timeout", () =>
  withStore(async (store) => {
    await fill(store.kv, 1);
    const slow = jobs(interrupted(store, /due/, () => store.world.pause(2000)));
    const counts = await jobs(store.kv).drain(
      async ({ receipt }) =>
        void (await store.world.pause(9000).then(() => slow.extend(receipt, "5m"))),
      quiet,
    );
    expect(counts.done).toBe(1);
  }, deployed));

test("Writes that do not commit are reported with their true cause", () =>
  withStore(async ({ kv }) => {
    await fill(kv, 2);
    const errors: string[] = [];
    await queue("jobs", z.number(), { retries: [] })(kv).drain(
      ({ data, receipt }) => {
        if (data === 1) void jobs(kv).ack(receipt);
        return (tx) => tx.get("n").then(() => kv.increment("n"));
      },
      { onError: (error) => errors.push(String(error)) },
    );
    expect(errors).toEqual([
      expect.stringContaining("write through tx"),
      expect.stringContaining("acknowledged already"),
    ]);
  }, deployed));

test.each(releasedStructures)(
  "Producers and consumers of release %s work beside new ones",
  (_, released) =>
    withStore(async (store) => {
      const old = released.queue("jobs", z.number(), { retries: [0] })(
        store.open({}, released.QuorumKV),
      );
      const all = queue("jobs", z.number(), { retries: [0] })(store.kv);
      const id = await old.enqueue(0);
      await old.drain(giveUp, quiet);
      expect([await all.retry(id), await all.cancel(await old.enqueue(9))]).toEqual([true, true]);
      for (const n of range(19)) await (n % 2 ? old : all).enqueue(n);
      const handler: Handler<number> = ({ attempt }) =>
        attempt === 1 ? Promise.reject(new Error("again")) : (tx) => tx.increment("n");
      const counts = await Promise.all([
        old.drain(handler, quiet),
        all.drain(handler, { ...quiet, concurrency: 2 }),
      ]);
      expect(counts.map(({ done }) => done > 0)).toEqual([true, true]);
      expect([await store.kv.get("n"), await store.names("jobs")]).toEqual(["20", []]);
    }, deployed),
);
