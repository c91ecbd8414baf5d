/** Batchers must cost no request its success, on random mixes of kinds, sizes and TTLs. MIXES sets the number of mixes. */
import { expect, test } from "vitest";
import type { QuorumKV } from "../../../src/client/index.ts";
import { Random } from "../../../src/raft/random.ts";
import type { Application } from "../../world/applications.ts";
import { runTraffic } from "../../world/traffic.ts";

type Send = (kv: QuorumKV) => Promise<unknown>;

/** Returns a whole number whose logarithm is uniform. */
const logUniform = (random: Random, max: number): number =>
  Math.round(max ** (random.between(0, 1000) / 1000));

/** Each kind makes a request from a number below 1,000. */
function kindsOf(random: Random, large: string): Record<string, (i: number) => Send> {
  const ttl = `${random.between(1000, 2000)}ms`;
  const limit = logUniform(random, 1000);
  const keys = logUniform(random, 100);
  const named = (i: number): string[] =>
    Array.from({ length: keys }, (_, n) => `k${(i + n) % 1000}`);
  return {
    get: (i) => (kv) => kv.get(`k${i}`),
    cached: (i) => (kv) => kv.cached("1s").get(i % 10 === 0 ? "large" : `k${i}`),
    "large get": () => (kv) => kv.get("large"),
    "large put": (i) => (kv) => kv.put(`large${i % 5}`, large.slice(0, large.length / 4)),
    "expiring put": (i) => (kv) => kv.put(`t${i % 200}`, "1", { ttl }),
    "expiring get": (i) => (kv) => kv.get(`t${i % 200}`),
    list: (i) => (kv) => kv.list({ prefix: i % 2 === 0 ? "k" : `k${i}`, limit }),
    count: (i) => (kv) => kv.count({ prefix: i % 2 === 0 ? "k" : "t" }),
    query: (i) => (kv) =>
      named(i)
        .reduce((txn, key) => txn.get(key), kv.txn() as any)
        .commit(),
    transaction: (i) => (kv) =>
      named(i)
        .reduce((txn, key) => txn.put(`w${key}`, "1"), kv.txn() as any)
        .commit(),
    lock: (i) => async (kv) => (await kv.lock(`locks/${i}`)).release(),
    lease: () => async (kv) => (await kv.lease({ ttl: 10 })).revoke(),
  };
}

/** Returns the kinds of the requests that have failed, by their number. */
async function failuresOf(seed: number, BATCHERS: string): Promise<Map<number, string>> {
  const random = new Random(seed);
  const large = "x".repeat(Math.min(30_000 * logUniform(random, 30), 900_000));
  const kinds = Object.entries(kindsOf(random, large));
  const mix = kinds.flatMap((kind) => Array.from({ length: logUniform(random, 20) }, () => kind));
  const failures = new Map<number, string>();
  const load: Application = async ({ admin }) => {
    await admin.put("large", large);
    return (n) => {
      const [name, make] = mix[random.between(0, mix.length - 1)]!;
      const request = make(random.between(0, 999));
      const send: Send = (kv) =>
        request(kv).catch((error: unknown) => failures.set(n, `${name}: ${String(error)}`));
      return { written: null, isLinearizable: true, send };
    };
  };
  // Batchers refuse nothing in their first 3 s.
  const phases = [
    { perSecond: 40, seconds: 3 },
    { perSecond: random.between(100, 300), seconds: 2.5 },
  ];
  const result = await runTraffic({
    load,
    phases,
    seed,
    isolates: 30,
    hasRetries: false,
    vars: { BATCHERS },
  });
  expect(result.errors).toEqual([]);
  return failures;
}

const seeds = Array.from({ length: Number(process.env["MIXES"] ?? 2) }, (_, i) => i + 1);

test.each(seeds)(
  "Whatever succeeds without batchers succeeds with them: mix %i",
  { tags: "long" },
  async (seed) => {
    const without = await failuresOf(seed, "off");
    const added = [...(await failuresOf(seed, "on"))].filter(([n]) => !without.has(n));
    expect(without.size).toBeLessThan(20);
    expect(added).toEqual([]);
  },
);
