/** Whole operations of an application, in an otherwise idle namespace. */
import { z } from "zod";
import { reserve, settle, topUp } from "../../docs/examples/ledger/src/credits.ts";
import type { QuorumKV } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { collection, transact, type Tx } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { connect, createWorld, limit } from "./world.ts";

const apiKeys = collection("keys", z.object({ account: z.string() }));
const accounts = collection("accounts", z.object({ plan: z.string(), balance: z.number() }));
const plans = collection("plans", z.object({ price: z.number() }));
const holds = collection("reservations", z.object({ credits: z.number() }));
const sessions = collection("sessions", z.object({ user: z.string() }), {
  index: { user: ({ user }) => user },
});
const refunds = queue("refunds", z.string());

async function lookUp(tx: Tx) {
  const { account: name } = (await apiKeys(tx).get("key"))!;
  const account = (await accounts(tx).get(name))!;
  return { name, account, ...(await plans(tx).get(account.plan))! };
}

async function charge(tx: Tx): Promise<void> {
  const { name, account, price } = await lookUp(tx);
  await accounts(tx).put(name, { ...account, balance: account.balance - price });
}

async function payWithJob(kv: QuorumKV, id: string): Promise<void> {
  const job = await transact(kv, async (tx) => {
    tx.increment("balance/ann", -10, { min: 0 });
    await holds(tx).insert(id, { credits: 10 });
    return refunds(tx).enqueue(id, { delay: "5m" });
  });
  await transact(kv, async (tx) => {
    const [hold] = await Promise.all([holds(tx).get(id), refunds(tx).cancel(job!)]);
    await holds(tx).delete(id);
    tx.increment("balance/ann", hold!.credits - 7);
  });
}

async function payWithTxn(kv: QuorumKV, id: string): Promise<void> {
  const hold = { account: "ann", id, credits: 10 };
  await reserve(kv, hold);
  await settle(kv, hold, 7);
}

export interface Operation {
  readonly title: string;
  readonly run: (kv: QuorumKV, id: string) => Promise<unknown>;
  /** The number of isolates that run it at once. The default is 1. */
  readonly isolates?: number;
}

export const operations: readonly Operation[] = [
  { title: "`transact`: three dependent reads", run: (kv) => transact(kv, lookUp, limit) },
  {
    title: "`transact`: three dependent reads and a write",
    run: (kv) => transact(kv, charge, limit),
  },
  { title: "`transact`: reserve and settle, with a record and a refund job", run: payWithJob },
  { title: "`txn`: reserve and settle, as in the ledger", run: payWithTxn },
  {
    title: "a collection's `touch`: ten at once renew one login session",
    run: (kv) => sessions(kv).touch("session", { ttl: "30m", ...limit }),
    isolates: 10,
  },
];

export interface Sample {
  /** Infinity after a failure. */
  readonly ms: number;
  readonly requests: number;
}

const rounds = 5;

export function sampleOperation(
  { run, isolates = 1 }: Operation,
  region: Region,
  seed: number,
): Promise<Sample[]> {
  const world = createWorld(seed);

  async function sample(isolate: number, id: string): Promise<Sample> {
    let requests = 0;
    const startMs = world.agenda.nowMs;
    const kv = connect(world, region, isolate, () => requests++);
    const ms = await run(kv, id).then(
      () => world.agenda.nowMs - startMs,
      () => Infinity,
    );
    return { ms, requests };
  }

  return world.run(async () => {
    const admin = connect(world, "enam", -1);
    await apiKeys(admin).put("key", { account: "ann" });
    await accounts(admin).put("ann", { plan: "pro", balance: 1000 });
    await plans(admin).put("pro", { price: 1 });
    await sessions(admin).put("session", { user: "ann" }, { ttl: "30m" });
    await topUp(admin, "ann", "payment", 1000);
    const samples: Sample[][] = [];
    // The first round finds the leader, and does not count.
    for (let round = 0; round <= rounds; round++) {
      await world.pause(2000);
      samples.push(
        await Promise.all(
          Array.from({ length: isolates }, (_, i) => sample(i, String(round * isolates + i))),
        ),
      );
    }
    return samples.slice(1).flat();
  });
}
