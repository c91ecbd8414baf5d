/** The traffic of whole applications, written as the manual recommends. */
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection, transact } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { type Load, type Operation, trafficLoads } from "./traffic-loads.ts";

export interface ApplicationContext {
  /** A client without a timeout, for the setup. */
  readonly admin: QuorumKV;
  readonly pause: (ms: number) => Promise<void>;
  /** Aborts when all operations have ended. */
  readonly ended: AbortSignal;
}

/** Stores the data of an application, and returns its operations. */
export type Application = (context: ApplicationContext) => Load | Promise<Load>;

const value = "x".repeat(100);

const operation = (send: Operation["send"], isGet = false): Operation => ({
  written: null,
  isLinearizable: true,
  isGet,
  send,
});

const below = (draw: () => number, count: number): number => Math.floor(draw() * count);

const products = collection(
  "products",
  z.object({ sku: z.string(), shelf: z.number(), price: z.number(), stock: z.number() }),
  { unique: { sku: (each) => each.sku }, index: { shelf: (each) => [each.shelf, each.price] } },
);

const jobs = queue("jobs", z.number());

/** Lists 10 or counts 11 of the keys that the gets read. */
const scan = (n: number, draw: () => number): Operation => {
  const prefix = `k${10 + below(draw, 90)}`;
  return operation((kv) => (n % 4 === 0 ? kv.count({ prefix }) : kv.list({ prefix, limit: 10 })));
};

async function shop({ admin }: ApplicationContext): Promise<Load> {
  for (let first = 0; first < 500; first += 25) {
    const ids = Array.from({ length: 25 }, (_, i) => first + i);
    const product = (i: number) => ({ sku: `s${i}`, shelf: i % 10, price: i, stock: 1e6 });
    await transact(admin, (tx) =>
      Promise.all(ids.map((i) => products(tx).put(`p${i}`, product(i)))),
    );
  }
  return (n, draw) => {
    const [share, i] = [draw(), below(draw, 500)];
    if (share < 0.5) return operation((kv) => products(kv).get(`p${i}`), true);
    if (share < 0.65) return operation((kv) => products(kv).find("sku", `s${i}`));
    if (share < 0.9)
      return operation((kv) => products(kv).list({ index: "shelf", where: i % 10, limit: 20 }));
    if (share < 0.98)
      return operation((kv) =>
        products(kv).update(`p${i}`, (old) => ({ ...old!, stock: old!.stock - 1 })),
      );
    return operation((kv) =>
      products(kv).put(`n${n}`, { sku: `n${n}`, shelf: 10, price: n, stock: 1 }),
    );
  };
}

/** Each eleventh operation begins a session of 2 s. The others read a recent one, of which a fifth has expired. */
const sessions: Application = () => (n, draw, perSecond) => {
  if (n % 11 === 0) return operation((kv) => kv.put(`s${n / 11}`, value, { ttl: 2 }));
  const key = `s${Math.floor(n / 11) - below(draw, (2.5 * perSecond) / 11)}`;
  return operation((kv) => kv.get(key), true);
};

/** Each operation holds a lock of its own for 50 ms. */
const locks: Application =
  ({ pause }) =>
  (n) =>
    operation(async (kv) => {
      const lock = await kv.lock(`locks/${n}`, { wait: 0 });
      await pause(50);
      await lock.release();
    });

/** Each operation adds a job, and ends when one of 20 listeners has run it, with a handler of 50 ms. */
const jobQueue: Application = ({ admin, pause, ended }) => {
  const waiting = new Map<number, () => void>();
  const handle = async ({ data }: { readonly data: number }): Promise<void> => {
    await pause(50);
    waiting.get(data)?.();
  };
  for (let i = 0; i < 20; i++) void jobs(admin).listen(handle, { signal: ended, onError() {} });
  return (n) =>
    operation(async (kv) => {
      const done = new Promise<void>((resolve) => waiting.set(n, resolve));
      await jobs(kv).enqueue(n);
      await done;
    });
};

/** Puts a value of 100 KiB in one of five operations, and reads one in the others. */
async function largeValues({ admin }: ApplicationContext): Promise<Load> {
  const large = "x".repeat(100 * 1024);
  for (let i = 0; i < 20; i++) await admin.put(`v${i}`, large);
  return (n, draw) => {
    const key = `v${below(draw, 20)}`;
    return operation((kv) => (n % 5 === 0 ? kv.put(key, large) : kv.get(key)));
  };
}

export const applications = {
  ...(Object.fromEntries(
    Object.entries(trafficLoads).map(([name, load]) => [name, () => load]),
  ) as unknown as Record<keyof typeof trafficLoads, Application>),
  shop,
  sessions,
  locks,
  queue: jobQueue,
  lists: () => scan,
  "long-lists": () => () => operation((kv) => kv.list({ prefix: "k", limit: 1000 })),
  "large-values": largeValues,
  transactions: () => (n) =>
    operation((kv) => {
      const txn = kv.txn();
      for (const part of "abcd") txn.put(`t${n}${part}`, value);
      return txn.commit();
    }),
} satisfies Record<string, Application>;

export type TrafficLoad = keyof typeof applications;
