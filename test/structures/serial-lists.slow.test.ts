/**
 * Random transactions with lists and counts, during faults, restores and plain writes. The search checks that:
 *
 * - each commit has seen the state just before its revision, and leaves the model's next state;
 * - each run of a function, even a discarded or read-only one, has seen one state from the time of its call;
 * - each call has committed as often as its outcome says.
 *
 * Seeds 1 to 3 are short, and share the events among them. `SEARCHES=300` adds 10 seeds, each of which has all events.
 */
import { expect, test } from "vitest";
import { z } from "zod";
import { type QuorumKV, QuorumKVError } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { Random } from "../../src/raft/random.ts";
import { transact, type Tx } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { bearer, createToken, guardedWorld, rootToken } from "../world/access-control.ts";
import { replicas } from "../world/in-world.ts";
import type { World } from "../world/world.ts";
import { findViolations, History, largeVersion, type Run } from "./serial-lists-history.ts";
import { Draws, ids, items, keyOf, notes, perform, tags } from "./serial-lists-model.ts";
import type { Call } from "./serial-order.ts";
import { Store } from "./store.ts";

const shortSeeds = 3;
const seeds = Array.from(
  { length: shortSeeds + Math.ceil(Number(process.env["SEARCHES"] ?? 0) / 30) },
  (_, i) => i + 1,
);

const jobs = queue("jobs", z.number());

/** Faults may cause any error of the store. */
function outcomeOf(error: unknown): Call["outcome"] {
  if (error instanceof QuorumKVError) return error.outcome;
  throw error;
}

class Search {
  readonly world: World;
  readonly history = new History();
  readonly runs: Run[] = [];
  readonly outcomes = new Map<string, Call["outcome"]>();
  readonly #seed: number;
  readonly #draws: Draws;
  readonly #regions: readonly Region[];
  readonly #store: Store;
  readonly #root: QuorumKV;
  readonly #leases = ["1"];
  /** The clients pause until this time, so that the namespace falls asleep. */
  #wakeMs = 0;
  #isOver = false;

  constructor(seed: number) {
    this.#seed = seed;
    this.#draws = new Draws(new Random(seed));
    this.#regions = seed % 5 === 0 ? [...replicas, "eeur", "apac"] : replicas;
    const vars = {
      SLEEP_AFTER_MS: "1000",
      BATCHERS: seed % 2 === 1 ? "on" : "off",
      ...(seed % 3 === 0 && { DEFAULT_HISTORY: "1h" }),
    };
    this.world = guardedWorld({ regions: this.#regions, seed, vars });
    this.#store = new Store(this.world);
    this.#root = this.#store.open({ token: rootToken });
  }

  async run(): Promise<void> {
    const [{ world }, draws] = [this, this.#draws];
    for (const [i, id] of ids.slice(0, 8).entries()) {
      await items(this.#root).put(id, { tag: tags.at(-1 - i)!, n: 0, version: draws.version() });
      await notes(this.#root).put(id, { version: draws.version() });
    }
    const file = await this.#ask("GET", "/export");
    this.history.exported = this.history.latest;
    const clients = await this.#startClients();
    const isShort = this.#seed <= shortSeeds;
    const events = this.#events(file).filter(
      (_, i) => !isShort || i % shortSeeds === this.#seed - 1,
    );
    const pause = () => world.pause(draws.random.between(3000, 7000) / (isShort ? 4 : 1));
    while (events.length > 0) {
      await pause();
      await events.splice(draws.random.between(0, events.length - 1), 1)[0]!();
    }
    await pause();
    this.#isOver = true;
    await Promise.all(clients);
    // A commit with an unknown outcome can still arrive.
    await world.pause(10_000);
  }

  /** Returns the text of a response, or an empty JSON object for an error. */
  async #ask(method: string, path: string, body?: string): Promise<string> {
    const request = { ...bearer(rootToken), ...(body && { body }) };
    const response = await this.world.ask(this.#draws.pick(this.#regions), method, path, request);
    return response.status < 300 ? response.text : "{}";
  }

  /** Returns a client of its own isolate, whose clock can be wrong. It loses and duplicates requests, and loses responses. */
  #open(isolate: number, token: string): QuorumKV {
    const [{ world }, draws] = [this, this.#draws];
    const from = this.#regions[isolate % this.#regions.length]!;
    const edge = { isolate, clockLeadMs: draws.pick([0, 0, 900, -900]) };
    const fetch = async (url: string, init: RequestInit = {}): Promise<Response> => {
      const path = url.slice(url.indexOf("/v1/"));
      const send = () => world.fetch(from, init.method ?? "GET", path, { ...init, ...edge });
      const luck = draws.random.between(0, 59);
      if (luck === 0) throw new TypeError("fetch failed");
      if (luck === 1)
        void Promise.allSettled([world.pause(draws.random.between(0, 900)).then(send)]);
      const response = await send();
      if (luck === 2) throw new TypeError("fetch failed");
      return response;
    };
    const kv = this.#store.open({ fetch, token, timeout: "3s" });
    if (isolate % 4 === 1) return kv.cached("5s");
    return isolate % 4 === 2 ? kv.session() : kv;
  }

  async #startClients(): Promise<Promise<void>[]> {
    const prefixes = ["items/", "items:", "notes/", "notes:", "log/", "transact:"];
    const { token } = await createToken(this.world, { prefixes, can: ["read", "write"] });
    const callers = Array.from({ length: 6 }, (_, i) => this.#open(i, i % 2 ? token : rootToken));
    const writes = this.#plainWrites(this.#open(8, rootToken));
    // The commits of concurrent jobs share requests.
    const handler = () => {
      const run = this.#newFunction(`job-${this.#draws.version()}`, true);
      return (tx: Tx) => run(tx, this.history.latest);
    };
    const drain = () =>
      jobs(this.#open(12, rootToken)).drain(handler, { concurrency: 4, onError: () => {} });
    return [
      ...callers.map((kv) => this.#repeat(() => this.#call(kv), 900)),
      this.#repeat(() => this.#draws.pick(writes)(), 900),
      this.#repeat(drain, 9000),
    ];
  }

  async #repeat(work: () => Promise<unknown>, maxPauseMs: number): Promise<void> {
    while (!this.#isOver) {
      await work().catch(outcomeOf);
      await this.world.pause(this.#draws.random.between(1, maxPauseMs));
      await this.world.pause(Math.max(0, this.#wakeMs - Date.now()));
    }
  }

  /** Runs a transaction. With an idempotency key, it is called twice at once. */
  async #call(kv: QuorumKV): Promise<void> {
    const [name, mayWrite] = [`call-${this.#draws.version()}`, !this.#draws.oneIn(3)];
    const [run, fromRevision] = [this.#newFunction(name, mayWrite), this.history.latest];
    const idempotencyKey = mayWrite && this.#draws.oneIn(4) ? name : undefined;
    const call = (): Promise<Call["outcome"]> =>
      transact(kv, (tx) => run(tx, fromRevision), {
        timeout: "6s",
        ...(idempotencyKey && { idempotencyKey, input: name }),
      }).then(() => "applied", outcomeOf);
    const outcomes = await Promise.all(idempotencyKey ? [call(), call()] : [call()]);
    const outcome = (["applied", "unknown"] as const).find((each) => outcomes.includes(each));
    if (mayWrite) this.outcomes.set(name, outcome ?? "not_applied");
  }

  /** Returns the function of a transaction, which records each of its runs. */
  #newFunction(name: string, mayWrite: boolean): (tx: Tx, fromRevision: number) => Promise<void> {
    const steps = this.#draws.steps(mayWrite);
    const isParallel = !mayWrite && this.#draws.oneIn(2);
    const thinkMs = this.#draws.pick([0, 0, 0, 200, 1200]);
    return async (tx, fromRevision) => {
      const marker = `log/${name}/${this.runs.length}`;
      const run: Run = { marker, steps, seen: [], fromRevision, toRevision: 0 };
      this.runs.push(run);
      const take = async (i: number): Promise<void> => {
        run.seen[i] = await perform(tx, steps[i]!);
        run.toRevision = this.history.latest;
        if (i === 0 && !isParallel) await this.world.pause(thinkMs);
      };
      if (isParallel) await Promise.all(steps.map((_, i) => take(i)));
      else for (const i of steps.keys()) await take(i);
      if (mayWrite) tx.put(marker, "1");
    };
  }

  #noteKey(): string {
    return keyOf("notes", this.#draws.pick(ids));
  }

  #plainWrites(kv: QuorumKV): (() => Promise<unknown>)[] {
    const [draws, leases] = [this.#draws, this.#leases];
    const key = () => this.#noteKey();
    const value = () => JSON.stringify({ version: draws.version() });
    const lease = () => draws.pick(leases.slice(-2));
    const putWithLease = () => kv.put(key(), value(), { lease: lease() });
    const enqueue = () => jobs(kv).enqueue(0);
    return [
      putWithLease,
      putWithLease,
      () => kv.put(key(), value(), { ttl: 1 }),
      async () => leases.push(JSON.parse(await this.#ask("POST", "/leases?ttl=4")).lease ?? "1"),
      () => this.#ask("DELETE", `/leases/${lease()}`),
      () => kv.deletePrefix(draws.pick(["notes/a", "notes/%"])),
      () => kv.txn().delete(key()).put(key(), value()).commit(),
      () =>
        this.#ask("POST", "/import?overwrite", JSON.stringify([{ key: key(), value: value() }])),
      () => items(kv).delete(draws.pick(ids)),
      enqueue,
      enqueue,
    ];
  }

  /** @param file the export that a restore imports. */
  #events(file: string): (() => unknown)[] {
    const [{ world }, draws, root] = [this, this.#draws, this.#root];
    const members = this.#regions.map((_, i) => String(i + 1));
    const leader = async (): Promise<string> =>
      JSON.parse(await this.#ask("GET", "/cluster")).leader ?? "1";
    const killLeader = async () => {
      const id = await leader();
      world.strike(id, draws.pick(["dead", "silent"] as const));
      await world.pause(draws.random.between(2000, 5000));
      world.strike(id, null);
    };
    const isolateLeader = async () => {
      const id = await leader();
      for (const other of members) world.cut(id, other);
      await world.pause(4000);
      world.mend();
    };
    const slowDisks = async () => {
      for (const { disk } of world.replicas()) disk.slowMs = 400;
      await world.pause(5000);
      world.heal();
    };
    const sleep = (ms = draws.pick([8000, 200_000])) => {
      this.#wakeMs = Date.now() + ms;
      return world.pause(ms);
    };
    const upload = async (key = this.#noteKey()) => {
      const value = { version: largeVersion, padding: "x".repeat(1_100_000) };
      await root.put(key, value).catch(outcomeOf);
      await world.pause(1500);
      await root.delete(key).catch(outcomeOf);
    };
    return [
      killLeader,
      killLeader,
      isolateLeader,
      slowDisks,
      sleep,
      upload,
      () => world.restart(draws.pick(members)),
      () => world.deploy(),
      () => this.#ask("POST", "/cluster/leader", JSON.stringify({ replica: draws.pick(members) })),
      () => this.#ask("POST", "/import?replace", file),
      () => this.#ask("DELETE", "?confirm=shop"),
      () => root.txn().deletePrefix("items/").deletePrefix("items:").commit().catch(outcomeOf),
      () => (world.replica(draws.pick(members)).clockLeadMs += 1500),
      () => (world.replica(draws.pick(members)).clockLeadMs -= 1500),
    ];
  }
}

test.each(seeds)("Lists and counts agree with the committed states, with seed %d", async (seed) => {
  const search = new Search(seed);
  const { world, history, runs, outcomes } = search;
  performance.now = () => world.agenda.nowMs;
  try {
    await history.record(() => world.run(() => search.run()));
  } finally {
    Reflect.deleteProperty(performance, "now");
  }
  const versions = history.versions();
  expect([...findViolations(versions, runs, outcomes)].slice(0, 3)).toEqual([]);
  expect(world.errors.filter((line) => /diverge|invariant/i.test(line))).toEqual([]);
  const commits = versions.flatMap(({ markers }) => markers).length;
  expect(commits).toBeGreaterThan(seed <= shortSeeds ? 10 : 30);
});
