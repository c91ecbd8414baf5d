/**
 * Rare puts and gets of values that expire. They have namespaces of their own, in the processes and behind the links
 * of the main one, whose steady requests and watchers would leave nothing to lazy expiry.
 */
import { Random } from "../../src/raft/random.ts";
import type { ReceivedEvent } from "../support/clients/event-source.ts";
import type { TortureCluster } from "./cluster.ts";
import { type ExpiringValue, type ExpiryCounts, type Period, checkExpiry } from "./expiry-check.ts";
import { type HttpResponse, call } from "./http.ts";
import { pause } from "./pause.ts";
import type { WatchHistory } from "./watch-check.ts";
import { TortureWatcher } from "./watcher.ts";

export interface ExpiryResult {
  readonly namespace: string;
  readonly counts: ExpiryCounts;
  readonly watchers: number;
  /** The pauses between requests, and those in which no replica called another. */
  readonly pauses: number;
  readonly sleeps: number;
  readonly complaints: readonly string[];
}

/** The number of streams of each namespace. A stream makes expiry punctual. */
const streamCounts = { lazy: 0, watched: 2 };

/** A process that does not respond for this time counts as frozen, in ms. */
const freezeMs = 200;

/** Longer than three heartbeat intervals, in ms. */
const silenceMs = 350;

/** The time for the last put and the last events, once all faults are over, in ms. */
const lastEventsMs = 120_000;

export class ExpiryLoad {
  readonly #cluster: TortureCluster;
  readonly #namespaces: readonly ExpiringNamespace[];
  readonly #freezes: Period[] = [];

  private constructor(cluster: TortureCluster, seed: number) {
    this.#cluster = cluster;
    this.#namespaces = Object.entries(streamCounts).map(
      ([name, streams], i) =>
        new ExpiringNamespace(cluster, name, streams, seed * 1000 + 600 + 10 * i),
    );
  }

  static async create(cluster: TortureCluster, seed: number): Promise<ExpiryLoad> {
    for (const name of Object.keys(streamCounts)) await cluster.createNamespace(name);
    return new ExpiryLoad(cluster, seed);
  }

  /** Sends requests until `isOver`. */
  async run(isOver: () => boolean): Promise<void> {
    let isDone = false;
    await Promise.all([
      Promise.all(this.#namespaces.map((each) => each.run(isOver))).finally(() => (isDone = true)),
      ...[...this.#cluster.replicas.values()].map(({ url }) => this.#probe(url, () => isDone)),
    ]);
  }

  /** Waits for the last expiries, and checks everything. The cluster must be healthy. */
  end(): Promise<ExpiryResult[]> {
    return Promise.all(this.#namespaces.map((each) => each.end(this.#freezes)));
  }

  /** Records the freezes of a process, and those of this one, which passes on its requests. */
  async #probe(url: string, isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const startMs = Date.now();
      await call({ method: "GET", url: `${url}/livez`, timeoutMs: 60_000 }).catch(() => {});
      await pause(freezeMs / 2);
      const endMs = Date.now();
      if (endMs - startMs >= 1.5 * freezeMs) this.#freezes.push({ startMs, endMs });
    }
  }
}

class ExpiringNamespace {
  readonly #cluster: TortureCluster;
  readonly #name: string;
  readonly #random: Random;
  readonly #edges: readonly string[];
  readonly #streams: readonly TortureWatcher[];
  readonly #values: ExpiringValue[] = [];
  /** What a watcher has received that only polls now and then. */
  #polled: WatchHistory = { name: "the poller", events: [], revision: 0 };
  #keyCount = 0;
  #pauses = 0;
  #sleeps = 0;

  constructor(cluster: TortureCluster, name: string, streams: number, seed: number) {
    this.#cluster = cluster;
    this.#name = name;
    this.#random = new Random(seed);
    this.#edges = [...cluster.edges.values()].map(({ url }) => url);
    this.#streams = Array.from(
      { length: streams },
      (_, i) => new TortureWatcher(`w${i + 1}`, name, this.#edges, new Random(seed + 1 + i)),
    );
  }

  async run(isOver: () => boolean): Promise<void> {
    const random = this.#random;
    while (!isOver()) {
      // Watches open at the leader, so only a change of leaders brings them to a follower.
      if (random.between(0, 3) === 0) {
        const replica = String(random.between(1, this.#cluster.ids.length));
        await this.#send("POST", "cluster/leader?timeout=1s", JSON.stringify({ replica }));
      }
      await Promise.all(Array.from({ length: random.between(1, 5) }, () => this.#useValue()));
      if (random.between(0, 2) === 0) await this.#poll("0s");
      await this.#rest();
    }
  }

  async end(freezes: readonly Period[]): Promise<ExpiryResult> {
    const endMs = Date.now() + lastEventsMs;
    let last = await this.#put({ ttlMs: 1000 });
    while (last.status !== "ok" && Date.now() < endMs) {
      await pause(100);
      last = await this.#put({ ttlMs: 1000 });
    }
    const isComplete = ({ events }: WatchHistory): boolean => {
      const lastTypes = new Map(events.map(({ key, type }) => [key, type]));
      return lastTypes.has(last.key) && ![...lastTypes.values()].includes("put");
    };
    // Nobody reads the last value, so only a watch can make it expire.
    const watched: WatchHistory[] = [];
    for (const stream of this.#streams) {
      while (!isComplete(stream.history) && Date.now() < endMs) await pause(50);
      watched.push(stream.history);
    }
    do await this.#poll("3s");
    while (!isComplete(this.#polled) && Date.now() < endMs);
    watched.push(this.#polled);
    await Promise.all(this.#streams.map((stream) => stream.end()));
    const { complaints, counts } = checkExpiry(this.#values, watched, freezes);
    if (last.status !== "ok") complaints.push("the last put failed");
    return {
      namespace: this.#name,
      counts,
      watchers: watched.length,
      pauses: this.#pauses,
      sleeps: this.#sleeps,
      complaints: complaints.map((complaint) => `namespace ${this.#name}: ${complaint}`),
    };
  }

  /** Puts a value, and may read it before, around and after its expiry. */
  async #useValue(): Promise<void> {
    const random = this.#random;
    await pause(random.between(0, 500));
    const ttlMs = random.between(1000, 3500);
    const dueMs = Date.now() + ttlMs;
    const value = await this.#put(random.between(0, 1) === 0 ? { ttlMs } : { atMs: dueMs });
    const latestMs = "atMs" in value.expiry ? dueMs : value.endMs + ttlMs;
    const times = [
      value.endMs + 1,
      dueMs - random.between(1100, 1500),
      dueMs - random.between(0, 50),
      latestMs + random.between(2, 20),
      latestMs + random.between(2, 20),
      latestMs + random.between(20, 1500),
    ].filter(() => random.between(0, 2) > 0);
    await Promise.all(
      times.map(async (atMs) => {
        await pause(Math.max(0, atMs - Date.now()));
        await this.#get(value);
      }),
    );
  }

  async #put(expiry: ExpiringValue["expiry"]): Promise<ExpiringValue> {
    const key = `v${++this.#keyCount}`;
    const query = "atMs" in expiry ? `expires=${expiry.atMs / 1000}` : `ttl=${expiry.ttlMs}ms`;
    const headers = this.#random.between(0, 2) === 0 ? { "Idempotency-Key": key } : {};
    const startMs = Date.now();
    const response = await this.#send("PUT", `keys/${key}?${query}&timeout=3s`, key, headers);
    const status = statusOfPut(response);
    const value = { key, expiry, status, startMs, endMs: Date.now(), reads: [] };
    this.#values.push(value);
    return value;
  }

  async #get({ key, reads }: ExpiringValue): Promise<void> {
    const startMs = Date.now();
    const status = (await this.#send("GET", `keys/${key}?timeout=3s`))?.status;
    if (status === 200 || status === 404)
      reads.push({ startMs, endMs: Date.now(), isFound: status === 200 });
  }

  async #poll(wait: string): Promise<void> {
    const { name, events, revision } = this.#polled;
    const response = await this.#send("GET", `watch?from=${revision}&wait=${wait}`);
    if (response?.status !== 200) return pause(100);
    const next = JSON.parse(response.body.toString()) as {
      events: ReceivedEvent[];
      revision: number;
    };
    this.#polled = { name, events: [...events, ...next.events], revision: next.revision };
  }

  /** Lets the group fall asleep, and counts whether it did. */
  async #rest(): Promise<void> {
    await pause(this.#random.between(400, 1000));
    const before = await this.#peerRequests();
    await pause(silenceMs);
    this.#pauses++;
    if (before > 0 && before === (await this.#peerRequests())) this.#sleeps++;
  }

  async #peerRequests(): Promise<number> {
    const cluster = this.#cluster;
    const statuses = await Promise.all(cluster.ids.map((id) => cluster.status(id, this.#name)));
    return statuses.reduce(
      (sum, status) => sum + (status?.type === "status" ? (status.counts?.peerRequests ?? 0) : 0),
      0,
    );
  }

  /** Sends a request to a random edge. Resolves to null without a response. */
  #send(method: string, path: string, body = "", headers = {}): Promise<HttpResponse | null> {
    const edge = this.#edges[this.#random.between(0, this.#edges.length - 1)]!;
    const url = `${edge}/v1/ns/${this.#name}/${path}`;
    return call({ method, url, headers, body, timeoutMs: 6000 }).catch(() => null);
  }
}

function statusOfPut(response: HttpResponse | null): ExpiringValue["status"] {
  if (response === null) return "info";
  if (response.status < 300) return "ok";
  return response.body.includes('"outcome":"not_applied"') ? "fail" : "info";
}
