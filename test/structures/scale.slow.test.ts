/** More consumers are faster, and more data costs no more. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection } from "../../src/structures/collection.ts";
import { backlog, deployed, drainRate, jobs, signUps } from "./scale-loads.ts";
import { type Store, withStore } from "./store.ts";

test(
  "Eight consumers finish 200 jobs within 11 s, with at most 3.5 requests a job, and one needs 2.1",
  { tags: "long" },
  async () => {
    const [one, eight] = [await backlog(200, 1), await backlog(200, 8)];
    // One of the requests is the `enqueue`.
    expect(eight.requests - 1).toBeLessThanOrEqual(3.5);
    expect(one.requests - 1).toBeLessThanOrEqual(2.1);
    // A fifth of the time of one consumer that lists before each claim, as competing consumers do.
    expect(eight.drainMs).toBeLessThanOrEqual(11_000);
  },
);

test("With concurrency, one consumer runs 60 jobs a second, for less than $1.20 a million", async () => {
  const { jobsPerSecond, dollars } = await drainRate(640, 1, 32);
  expect(jobsPerSecond).toBeGreaterThanOrEqual(60);
  expect(dollars).toBeLessThan(1.2);
});

test(
  "The consumers that requests start do not multiply, and leave no job behind",
  { tags: "long" },
  async () => {
    expect((await signUps(30, "run")).requests).toBeLessThanOrEqual(8);
    expect((await signUps(80, "drain")).requests).toBeLessThanOrEqual(18);
  },
);

const users = collection("users", z.object({ email: z.string() }), {
  unique: { email: (user) => user.email },
});

/** Adds records and finished jobs by plain transactions, which are faster. Each job leaves a deleted `due` key. */
async function fill({ kv }: Store, from: number, to: number): Promise<void> {
  const write = async (first: number): Promise<void> => {
    const [records, due] = [kv.txn(), kv.txn()];
    for (let n = first; n < first + 125; n++) {
      records.put(`users/${String(n).padStart(6, "0")}`, { email: String(n) });
      due.put(`jobs:due/${String(n).padStart(15, "0")}/new/${n}`, "");
    }
    await Promise.all([records.commit(), due.commit()]);
  };
  for (let first = from; first < to; first += 1000) {
    await Promise.all(Array.from({ length: 8 }, (_, i) => write(first + 125 * i)));
    await kv.deletePrefix("jobs:due/");
  }
}

async function costsOf(store: Store) {
  const { kv, world } = store;
  await world.pause(60_000);
  await jobs(kv).enqueue("first");
  await jobs(kv).drain(() => {});
  await jobs(kv).enqueue("second");
  const costOf = async (work: () => Promise<unknown>) => {
    let requests = 0;
    const counts = await world.count(async () => (requests = await store.count(work)));
    return { requests, calls: counts.requests, rowsRead: counts.rowsRead };
  };
  let receipt = "";
  const costs = {
    list: await costOf(() => users(kv).list()),
    find: await costOf(async () => (await users(kv).find("email", "ann"))!.id),
    claim: await costOf(async () => ({ receipt } = (await jobs(kv).claim())!)),
  };
  await jobs(kv).ack(receipt);
  return costs;
}

/** `STRUCTURE_HISTORY=24h` measures a namespace with history, which takes longer than CI can afford. */
const vars = { ...deployed.vars, DEFAULT_HISTORY: process.env["STRUCTURE_HISTORY"] ?? "none" };

test(
  "list, find and claim cost the same with 1,000 and 100,000 records and finished jobs",
  // The test needs about a minute on an idle machine.
  { tags: "long", timeout: 900_000 },
  async () => {
    const [few, many] = await withStore(
      async (store) => {
        await users(store.kv).put("ann", { email: "ann" });
        await fill(store, 0, 1000);
        const first = await costsOf(store);
        await fill(store, 1000, 100_000);
        return [first, await costsOf(store)] as const;
      },
      { ...deployed, vars },
    );
    for (const name of ["list", "find", "claim"] as const) {
      const { requests, calls, rowsRead } = few[name];
      expect(many[name], name).toMatchObject({ requests, calls });
      // More keys have more levels in storage, and a smaller share of them is cached.
      expect(many[name].rowsRead, name).toBeLessThanOrEqual(rowsRead + 5);
    }
  },
);
