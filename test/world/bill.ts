/** Bills traffic that arrives at random. The world counts the operations, outside of the product's own meter. */
import { messagesARequest, objectPrices, workerDollars } from "../../src/protocol/prices.ts";
import { Random } from "../../src/raft/random.ts";
import { peers } from "../replica/prices.ts";
import { difference, type ObjectCounts, sumOf } from "./counts.ts";
import { Isolates } from "./isolates.ts";
import { World, type TimedResponse } from "./world.ts";

type Call = readonly [method: string, path: string, init?: RequestInit];

export interface Load {
  readonly title: string;
  /** The price of a million of the same requests on Workers KV; NaN if it has no such request. */
  readonly workersKv: number;
  /** The time until as many values expire as are written, in seconds. */
  readonly warmUpSeconds: number;
  /** The number of isolates in six regions that send the requests. By default, one beside the leader sends them. */
  readonly isolates?: number;
  /** The retention time of the namespace's history. By default, it has none. */
  readonly history?: string;
  /** True if an event stream watches a key that no request writes. */
  readonly hasStream?: boolean;
  /** Runs before the warm-up. */
  readonly prepare?: (world: World) => Promise<unknown>;
  /** Returns the request with this number. `draw` returns a random number from 0 to below 1. */
  readonly request: (n: number, perSecond: number, draw: () => number) => Call;
}

const body = "x".repeat(100);
const { put: kvPut, get: kvGet } = peers["Workers KV"]!;
const increment = (key: string): string =>
  JSON.stringify({ then: [{ op: "increment", key, ttl: "60s" }] });

/** Each eleventh request puts a session. The others get a recent one, of which a fifth has expired, or more at low rates. */
const sessions = (title: string, putQuery: string): Load => ({
  title,
  workersKv: (kvPut + 10 * kvGet) / 11,
  warmUpSeconds: 150,
  request: (n, perSecond, draw) => {
    const newest = Math.floor(n / 11);
    if (n % 11 === 0) return ["PUT", `/keys/s${newest}${putQuery}`, { body }];
    const age = Math.floor(draw() * Math.max(2, (150 * perSecond) / 11));
    return ["GET", `/keys/s${Math.max(0, newest - age)}`];
  },
});

/** Each namespace begins with so many puts. */
const firstKeys = 10;

/** Renews locks in turn. The fencing token of a lock is the revision of its acquisition. */
export const renewals = (locks: number, ttl: string): Load => ({
  title: "renewal of a lock",
  workersKv: NaN,
  warmUpSeconds: 0,
  async prepare(world) {
    for (let n = 0; n < locks; n++) await world.succeed("enam", "POST", `/locks/l${n}?ttl=${ttl}`);
  },
  request: (n) => ["PUT", `/locks/l${n % locks}?token=${firstKeys + 1 + (n % locks)}`],
});

export const loads = {
  put: {
    title: "put",
    workersKv: kvPut,
    warmUpSeconds: 0,
    request: (n) => ["PUT", `/keys/k${n}`, { body }],
  },
  ttl: {
    title: "put with `ttl`",
    workersKv: kvPut,
    warmUpSeconds: 120,
    request: (n) => ["PUT", `/keys/s${n}?ttl=120`, { body }],
  },
  limit: {
    title: "rate limit",
    // Workers KV cannot increment, so a rate limit needs a get and a put.
    workersKv: kvPut + kvGet - workerDollars,
    warmUpSeconds: 120,
    request: (n) => ["POST", "/txn", { body: increment(`r${(n * 7919) % 50}`) }],
  },
  idempotent: {
    title: "put with `Idempotency-Key`",
    workersKv: kvPut,
    warmUpSeconds: 0,
    request: (n) => ["PUT", `/keys/k${n}`, { body, headers: { "Idempotency-Key": `"id-${n}"` } }],
  },
  get: {
    title: "get",
    workersKv: kvGet,
    warmUpSeconds: 0,
    request: (n) => ["GET", `/keys/hot${n % 10}`],
  },
  any: {
    title: "get at level `any`",
    workersKv: kvGet,
    warmUpSeconds: 0,
    request: (n) => ["GET", `/keys/hot${n % 10}?consistency=any`],
  },
  bounded: {
    title: "get at level `bounded` (1 s)",
    workersKv: kvGet,
    warmUpSeconds: 0,
    request: (n) => ["GET", `/keys/hot${n % 10}?consistency=bounded&max_staleness=1s`],
  },
  renewal: renewals(1, "1h"),
  poll: {
    title: "long poll (`wait=5s`)",
    workersKv: NaN,
    warmUpSeconds: 0,
    request: () => ["GET", `/watch?key=idle&from=${firstKeys}&wait=5s`],
  },
  mixed: sessions("one put with `ttl`, ten gets", "?ttl=120"),
  "mixed-lasting": sessions("one put without `ttl`, ten gets", ""),
} satisfies Record<string, Load>;

export interface Bill {
  /** The price of a million requests. */
  readonly dollars: number;
  /** The operations of all replicas and batchers, including those of the registry, for each request. */
  readonly counts: ObjectCounts;
  readonly medianMs: number;
}

/** The billed operations of all objects so far. */
export const countsOfAll = (world: World): ObjectCounts =>
  sumOf([...world.objects.values()].map((object) => object.countsSoFar()));

/** The billed memory of an object, in GB. */
const gigabytes = 0.128;

/** The price of a million requests, each of which causes these operations. */
export const dollarsOf = (counts: ObjectCounts): number =>
  workerDollars +
  objectPrices.request *
    (counts.requests + counts.alarmsRung + counts.messages / messagesARequest) +
  objectPrices.rowWritten * (counts.rows + counts.alarmsSet) +
  objectPrices.rowRead * counts.rowsRead +
  (objectPrices.gigabyteSecond * gigabytes * counts.busyMs) / 1000;

const createWorld = (history?: string): World =>
  new World({
    regions: ["enam", "wnam", "weur"],
    vars: { SLEEP_AFTER_MS: "1000", ...(history !== undefined && { DEFAULT_HISTORY: history }) },
  });

/** Opens an event stream for a key that never changes, in an isolate of its own. */
async function openStream(world: World): Promise<void> {
  const init = { headers: { Accept: "text/event-stream" }, isolate: -1 };
  const response = await world.fetch("enam", "GET", "/watch?key=idle", init);
  if (!response.ok) throw new Error(`the watch was refused: ${await response.text()}`);
  response.text().catch(() => {});
}

export const secondsAMonth = 30 * 24 * 3600;

/**
 * Sends a load with Poisson arrivals, by default from one isolate beside the leader, and bills `count` requests after
 * the warm-up. Replicas are evicted after 10 s, and their cold starts take 200 ms. Throws if a request fails.
 */
export function billOf(load: Load, perSecond: number, count: number): Promise<Bill> {
  const world = createWorld(load.history);
  const random = new Random(12_345);
  const draw = (): number => random.between(0, 999_999) / 1e6;
  const isolates = new Isolates(world, {
    count: load.isolates ?? 1,
    lifetimeMs: 600_000,
    hasRetries: false,
    draw,
    onResponse: () => {},
  });
  const ask = (...[method, path, init]: Call): Promise<TimedResponse> => {
    if (load.isolates === undefined) return world.ask("enam", method, path, init);
    const { region, number } = isolates.any();
    return world.ask(region, method, path, { ...init, isolate: number });
  };
  const send = async (n: number): Promise<number> => {
    const [method, path, init] = load.request(n, perSecond, draw);
    const { status, text, ms } = await ask(method, path, init);
    if (status >= 300 && status !== 404) throw new Error(`${method} ${path}: ${status} ${text}`);
    return ms;
  };
  const run = async (from: number, to: number): Promise<Promise<number>[]> => {
    const sent: Promise<number>[] = [];
    for (let n = from; n < to; n++) {
      sent.push(send(n));
      await world.pause(Math.max(1, Math.round((-Math.log(1 - draw()) * 1000) / perSecond)));
    }
    return sent;
  };
  return world.run(async () => {
    for (let n = 0; n < firstKeys; n++)
      await world.succeed("enam", "PUT", `/keys/hot${n}`, { body });
    await load.prepare?.(world);
    if (load.hasStream === true) await openStream(world);
    await world.pause(30_000);
    const warmUp = Math.ceil(load.warmUpSeconds * perSecond);
    const early = await run(0, warmUp);
    const before = countsOfAll(world);
    const times = await Promise.all(await run(warmUp, warmUp + count));
    await Promise.all(early);
    const counts = difference(countsOfAll(world), before);
    for (const name of Object.keys(counts) as (keyof ObjectCounts)[]) counts[name] /= count;
    const medianMs = times.toSorted((a, b) => a - b)[Math.floor(count / 2)]!;
    return { dollars: dollarsOf(counts), counts, medianMs };
  });
}
