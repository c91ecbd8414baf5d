/** Loads of jobs, for the figures of the manual and their tests. */
import { z } from "zod";
import { collection } from "../../src/structures/collection.ts";
import { type Handler, queue, transact } from "../../src/structures/queue.ts";
import { workerDollars } from "../../src/protocol/prices.ts";
import { countsOfAll, dollarsOf } from "../world/bill.ts";
import { difference, type ObjectCounts } from "../world/counts.ts";
import { replicas } from "../world/in-world.ts";
import { type Store, withStore } from "./store.ts";

export const jobs = queue("jobs", z.string());
const data = "x".repeat(100);

/** The usual network between regions, and namespaces that sleep as deployed ones do. */
export const deployed = { weather: {}, vars: { SLEEP_AFTER_MS: "1000" }, hasLightBodies: true };

export interface JobBill {
  /** The price of a million jobs. */
  readonly dollars: number;
  /** The requests for each job, with its `enqueue`. */
  readonly requests: number;
}

async function billOf(store: Store, count: number, work: () => Promise<void>): Promise<JobBill> {
  const before = countsOfAll(store.world);
  const requests = (await store.count(work)) / count;
  const counts = difference(countsOfAll(store.world), before);
  for (const name of Object.keys(counts) as (keyof ObjectCounts)[]) counts[name] /= count;
  // `dollarsOf` includes one request to the Worker.
  return { dollars: dollarsOf(counts) + workerDollars * (requests - 1), requests };
}

/** Enqueues jobs, eight at a time, and then drains them. `drainMs` is the time of the consumers. */
export const backlog = (count: number, consumers: number): Promise<JobBill & { drainMs: number }> =>
  withStore(async (store) => {
    const { agenda } = store.world;
    let drainMs = 0;
    const bill = await billOf(store, count, async () => {
      let left = count;
      const produce = async (): Promise<void> => {
        while (left-- > 0) await jobs(store.kv).enqueue(data);
      };
      await Promise.all(Array.from({ length: 8 }, produce));
      const startMs = agenda.nowMs;
      const results = await Promise.all(
        Array.from({ length: consumers }, () => jobs(store.open()).drain(() => {})),
      );
      drainMs = agenda.nowMs - startMs;
      const done = results.reduce((sum, result) => sum + result.done, 0);
      if (done !== count) throw new Error(`${done} of ${count} jobs are done`);
    });
    return { ...bill, drainMs };
  }, deployed);

export interface DrainFigures extends JobBill {
  readonly jobsPerSecond: number;
}

/** Drains a backlog with a handler of 50 ms. The bill leaves out `enqueue`. */
export const drainRate = (
  count: number,
  consumers: number,
  concurrency: number,
): Promise<DrainFigures> =>
  withStore(async (store) => {
    const { world } = store;
    for (let left = count; left > 0; left -= 60) {
      await transact(store.kv, (tx) =>
        Promise.all(Array.from({ length: Math.min(left, 60) }, () => jobs(tx).enqueue(data))),
      );
    }
    const startMs = world.agenda.nowMs;
    const bill = await billOf(store, count, async () => {
      const drain = () => jobs(store.open()).drain(() => world.pause(50), { concurrency });
      const results = await Promise.all(Array.from({ length: consumers }, drain));
      const done = results.reduce((sum, result) => sum + result.done, 0);
      if (done !== count) throw new Error(`${done} of ${count} jobs are done`);
    });
    return { ...bill, jobsPerSecond: (1000 * count) / (world.agenda.nowMs - startMs) };
  }, deployed);

const users = collection("users", z.string(), {
  unique: { email: (email) => email },
});

/** Ten sign-ups of the tutorial a second, from three regions. Each has its own client, and starts a consumer. */
export const signUps = (count: number, method: "run" | "drain"): Promise<JobBill> =>
  withStore(async (store) => {
    await users(store.kv).put("first", "first");
    const signUp = async (n: number): Promise<void> => {
      const kv = store.open({ from: replicas[n % 3]! });
      await kv.cached("5s").get("flags/sign-up");
      const id = await transact(kv, async (tx) => {
        await users(tx).put(`${n}`, `${n}`);
        return jobs(tx).enqueue(`${n}`);
      });
      const handler: Handler<string> = async (job) => {
        await users(kv).get(job.data);
        await store.world.pause(50);
        return (tx) => tx.increment("sent");
      };
      await (method === "run" ? jobs(kv).run(id, handler) : jobs(kv).drain(handler));
    };
    const bill = await billOf(store, count, async () => {
      const all: Promise<void>[] = [];
      for (let n = 0; n < count; n++) {
        all.push(signUp(n));
        await store.world.pause(-Math.log(1 - Math.random()) * 100);
      }
      await Promise.all(all);
    });
    const sent = Number(await store.kv.get("sent"));
    if (sent !== count) throw new Error(`${sent} of ${count} jobs are done`);
    return bill;
  }, deployed);

/** Enqueues one job a second, with Poisson arrivals, for listeners that are mostly idle. */
export const trickle = (count: number, listeners: number): Promise<JobBill> =>
  withStore(async (store) => {
    const { world } = store;
    const end = new AbortController();
    let done = 0;
    const listening = Array.from({ length: listeners }, () =>
      jobs(store.open()).listen(() => void done++, { signal: end.signal }),
    );
    await world.pause(5000);
    const bill = await billOf(store, count, async () => {
      const sent: Promise<unknown>[] = [];
      for (let n = 0; n < count; n++) {
        sent.push(jobs(store.kv).enqueue(data));
        await world.pause(-Math.log(1 - Math.random()) * 1000);
      }
      await Promise.all(sent);
      await world.pause(3000);
    });
    end.abort();
    await Promise.all(listening);
    if (done !== count) throw new Error(`${done} of ${count} jobs are done`);
    return bill;
  }, deployed);
