/** The outcome of a call that fails between two of its writes. */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { fastifyStore } from "../../src/adapters/rate-limit.ts";
import type { QuorumKV, QuorumKVError } from "../../src/client/index.ts";
import { collection } from "../../src/structures/collection.ts";
import { queue, tenantScheduler } from "../../src/structures/queue.ts";
import { QueueAdmin } from "../../src/structures/queue/admin.ts";
import { type Store, withStore } from "./store.ts";

const Price = z.object({ cents: z.number() });
const prices = collection("prices", Price, { index: { cents: ({ cents }) => cents } });
const mails = queue("mails", z.number());
const range = (length: number) => Array.from({ length }, (_, i) => i);
const change = () => ({ cents: 200 });

const storePrices = (store: Store) =>
  store.putAll(
    range(150).map((i) => `prices/${1000 + i}`),
    { cents: 100 },
  );

const storeJobs = ({ kv }: Store) => Promise.all([1, 2].map((n) => mails(kv).enqueue(n)));

const storeLetters = (store: Store) =>
  store.putAll(
    range(150).map((i) => `mails:dead/${i}`),
    { data: 1, attempts: 1, error: "no" },
  );

const cacheOf = (client: QuorumKV) => new KeyvQuorumKV({ client, base: "cache/" });

const calls: Record<string, [(store: Store) => Promise<unknown>, (kv: QuorumKV) => unknown]> = {
  rewrite: [storePrices, (kv) => prices(kv).rewrite({ change })],
  buildIndexes: [storePrices, (kv) => prices(kv).buildIndexes()],
  "rewrite of complete indexes": [
    (store) => storePrices(store).then(() => prices(store.kv).buildIndexes()),
    (kv) => prices(kv).rewrite({ change }),
  ],
  retryAll: [storeLetters, (kv) => mails(kv).retryAll()],
  deleteAllDead: [storeLetters, (kv) => new QueueAdmin(kv, "mails").deleteAllDead()],
  drain: [storeJobs, (kv) => mails(kv).drain(() => {})],
  planVisit: [
    storeJobs,
    (kv) => tenantScheduler(mails, { shared: kv, pointers: "p", open: () => kv }).planVisit("a"),
  ],
  "setMany of Keyv": [
    async () => {},
    (kv) => cacheOf(kv).setMany(range(200).map((n) => ({ key: `${n}`, value: "" }))),
  ],
  "clear of Keyv 5": [
    async ({ kv }) => {
      const store = Object.assign(cacheOf(kv), { namespace: "app" });
      await store.setMany(["app:a", "b"].map((key) => ({ key, value: "" })));
    },
    (kv) => Object.assign(cacheOf(kv), { namespace: "app" }).clear(),
  ],
  "a request over the limit of Fastify": [
    async () => {},
    (kv) => {
      const limiter = new (fastifyStore(kv, "limits/"))({ continueExceeding: true });
      return new Promise((_, reject) => limiter.incr("ann", reject, 60_000, 0));
    },
  ],
};

const refusal = (code: string, outcome: string, status: number) =>
  Response.json({ code, detail: "nothing was changed", outcome, retryable: false }, { status });

const failureOf = async (call: () => unknown): Promise<QuorumKVError | null> => {
  try {
    await call();
    return null;
  } catch (error) {
    return error as QuorumKVError;
  }
};

describe.each(Object.entries(calls))("%s", (_, [prepare, call]) => {
  test("says not_applied exactly if it has changed nothing, at whichever request it is refused", async () => {
    const outcomes = new Set<string>();
    for (let passing = 0, seen = 0; seen < 2; passing++) {
      const error = await withStore(async (store) => {
        await prepare(store);
        const stateOf = async () => JSON.stringify((await store.kv.list({ values: true })).keys);
        const before = await stateOf();
        let left = passing;
        const kv = store.open({
          intercept: async (__, send) =>
            left-- > 0 ? send() : refusal("unauthorized", "not_applied", 401),
        });
        const failure = await failureOf(() => call(kv));
        const isSame = (await stateOf()) === before;
        if (failure) expect(failure.outcome).toBe(isSame ? "not_applied" : "unknown");
        return failure;
      });
      if (error === null) break;
      outcomes.add(error.outcome);
      if (error.outcome === "unknown") seen++;
    }
    expect([...outcomes]).toEqual(["not_applied", "unknown"]);
  });
});

test("A refused batch does not hide a parallel one whose outcome is unknown", () =>
  withStore(async (store) => {
    await storePrices(store);
    await prices(store.kv).buildIndexes();
    let commits = 0;
    const kv = store.open({
      async intercept({ body }, send) {
        if (!body.includes('"put","key":"prices/')) return send();
        if (body.includes('"prices/1000"')) return refusal("forbidden", "not_applied", 403);
        commits++;
        return refusal("outcome_unknown", "unknown", 503);
      },
    });
    const error = await failureOf(() => prices(kv).rewrite({ change }));
    expect(commits).toBeGreaterThan(0);
    expect(error).toMatchObject({ code: "forbidden", outcome: "unknown" });
    expect(error!.message).not.toContain("nothing was changed");
  }));
