/** One random run of bounded reads, writes and faults, and the check of its answers. */
import { expect } from "vitest";
import type { Region } from "../../src/base/regions.ts";
import { Random } from "../../src/raft/random.ts";
import {
  controlEdgeClocks,
  exportOf,
  interceptBatches,
  isolateReplica,
  loseAllStorage,
  numbered,
  putsOf,
  rebuildFromReplica3,
  replicaIds,
} from "./cache-faults.ts";
import { replicas } from "./in-world.ts";
import type { PlannedFault } from "./worker-request.ts";
import { World, type TimedResponse } from "./world.ts";

const keys = numbered("k", 8);
const regions: readonly Region[] = ["enam", "weur", "apac-ne", "sam"];

interface Isolate {
  readonly region: Region;
  readonly isolate: number;
}

/** Isolate 0 of a region gets most requests. The others read too rarely for their own cache, and depend on the replicas. */
const isolates: readonly Isolate[] = regions.flatMap((region) =>
  [0, 1, 2, 3].map((isolate) => ({ region, isolate })),
);

/** Writes and checks that no isolate under test must see at once. */
const administrator: Isolate = { region: "oc", isolate: 0 };

const ttlMs = 2000;

/** The duration of the random faults before and after the loss of storage, in ms. */
const phaseMs = 15_000;

/** Values by key; null stands for no value. */
type Values = ReadonlyMap<string, string | null>;

/** The effect of a write on one key. Each value is written only once. */
interface Write {
  readonly value: string | null;
  readonly hasTtl: boolean;
  /** Null for a loss of storage. */
  readonly by: Isolate | null;
  readonly beginMs: number;
  /** Infinite unless the write was acknowledged. */
  endMs: number;
}

/** What a read has shown of one key. */
interface Answer {
  readonly key: string;
  readonly value: string | null;
  readonly by: Isolate;
  readonly beginMs: number;
  readonly endMs: number;
  readonly stalenessMs: number;
  /** The lag of the edge's clock, by which it may notice an expiry late. */
  readonly lagMs: number;
  readonly source: string | null;
}

export interface WalkResult {
  readonly answers: number;
  readonly hits: number;
  /** The number of requests that were cancelled, or whose client has disconnected. */
  readonly interrupted: number;
  /** The longest read or write after the last fault, in ms; infinite if one has failed. */
  readonly slowestFinalMs: number;
  /** The answers that no write explains, each with the writes of its key. */
  readonly wrong: readonly (Answer & { readonly writes: readonly Write[] })[];
}

/** True if a write explains the answer, and no write that the answer had to show began after the end of that one. */
function isExplained(answer: Answer, writes: readonly Write[]): boolean {
  const required = writes.filter(
    ({ endMs, by }) => endMs < answer.beginMs - (by === answer.by ? 0 : answer.stalenessMs),
  );
  const newestMs = Math.max(...required.map(({ beginMs }) => beginMs));
  return writes.some(({ value, hasTtl, beginMs, endMs }) => {
    if (beginMs > answer.endMs || endMs < newestMs) return false;
    if (!hasTtl) return value === answer.value;
    if (answer.value === null) return answer.endMs >= beginMs + ttlMs - 1;
    return value === answer.value && answer.beginMs <= endMs + ttlMs + answer.lagMs;
  });
}

const onlyValue = (key: string | null, value: string | null): Values =>
  new Map(keys.map((each) => [each, each === key ? value : null]));

const noValues = onlyValue(null, null);

function valuesIn({ text }: TimedResponse, asked: readonly string[]): Values {
  const found = (JSON.parse(text) as { keys: { name: string; value?: string }[] }).keys;
  return new Map(asked.map((key) => [key, found.find(({ name }) => name === key)?.value ?? null]));
}

export class CacheWalk {
  readonly #seed: number;
  readonly #random: Random;
  readonly #world: World;
  readonly #writes = new Map(keys.map((key): [string, Write[]] => [key, []]));
  readonly #answers: Answer[] = [];
  readonly #pendingReads: Promise<void>[] = [];
  #clocks = { lagMs: 0 };
  #valueCount = 0;
  #interrupted = 0;

  constructor(seed: number) {
    this.#seed = seed;
    this.#random = new Random(seed);
    const vars = { SLEEP_AFTER_MS: this.#pick(["0", "1000"]) };
    this.#world = new World({ regions: replicas, seed, vars, weather: { lost: 20 } });
  }

  /** Replaces `Replica.prototype.fetch` by a mock, which the caller must restore. */
  async run(): Promise<WalkResult> {
    const slowestFinalMs = await this.#world.run(() =>
      this.#walk().then(() => this.#timeIsolates()),
    );
    const wrong = this.#answers
      .map((answer) => ({ ...answer, writes: this.#writes.get(answer.key)! }))
      .filter((answer) => !isExplained(answer, answer.writes));
    const hits = this.#answers.filter(({ source }) => source === "hit").length;
    return {
      answers: this.#answers.length,
      hits,
      wrong,
      interrupted: this.#interrupted,
      slowestFinalMs,
    };
  }

  async #walk(): Promise<void> {
    const world = this.#world;
    this.#clocks = controlEdgeClocks();
    this.#noteState(noValues, this.#nowMs);
    await world.succeed("enam", "PUT", "/keys/first", { body: "1" });
    await world.pause(1000);
    const faults = interceptBatches(world);
    faults.delayMs = () => (this.#chance(20) ? this.#random.between(1, 400) : 0);

    // A new group could not pass a revision that a restore has raised.
    await this.#whileReading(() => this.#writeDuringFaults(this.#loss !== "all"));
    // The name of a lost namespace can be freed only a minute after its creation.
    if (this.#loss === "all") await world.pause(60_000);
    await this.#whileReading(async () => {
      await this.#loseStorage();
      await this.#writeDuringFaults(true);
    });
    faults.delayMs = () => 0;
  }

  /** Returns the longest request of all isolates, which shows whether a cancelled request has slowed one for good. */
  async #timeIsolates(): Promise<number> {
    await this.#world.pause(5000);
    const time = async (by: Isolate, method: string, query: string): Promise<number> => {
      const send = () =>
        this.#ask(by, method, `/keys/first${query}`, method === "PUT" ? "1" : null);
      // The first request may have to find the leader.
      await send();
      const { status, ms } = await send();
      return status < 300 ? ms : Infinity;
    };
    const timing = isolates.map(async (by) => [
      await time(by, "PUT", ""),
      await time(by, "GET", "?consistency=bounded&max_staleness=300ms"),
    ]);
    return Math.max(...(await Promise.all(timing)).flat());
  }

  async #whileReading(work: () => Promise<void>): Promise<void> {
    let isOver = false;
    const read = () => void this.#pendingReads.push(this.#read(this.#pickIsolate()));
    await Promise.all([
      this.#repeat(60, () => isOver, read),
      work().finally(() => (isOver = true)),
    ]);
    await Promise.all(this.#pendingReads);
  }

  async #writeDuringFaults(hasRestores: boolean): Promise<void> {
    const endMs = this.#nowMs + phaseMs;
    const isOver = (): boolean => this.#nowMs >= endMs;
    const writes: Promise<unknown>[] = [];
    const write = () => void writes.push(this.#writeAnything(hasRestores));
    const writing = this.#repeat(this.#pick([300, 1500]), isOver, write);
    while (!isOver()) await this.#causeFault();
    await writing;
    await Promise.all(writes);
  }

  async #read(by: Isolate): Promise<void> {
    const boundMs = this.#pick([300, 1000, 1000, 5000, 60_000]);
    const level = `consistency=bounded&max_staleness=${boundMs}ms`;
    const kind = this.#pick(["get", "get", "get", "get", "list", "many"] as const);
    const asked = { get: [this.#pick(keys)], list: keys, many: keys.slice(0, 3) }[kind];
    const [beginMs, { lagMs }] = [this.#nowMs, this.#clocks];
    const path = { get: `/keys/${asked[0]}?`, list: "/keys?prefix=k&values&", many: "/get?" }[kind];
    const body = kind === "many" ? JSON.stringify({ keys: asked }) : null;
    const response = await this.#askOrInterrupt(
      by,
      body === null ? "GET" : "POST",
      path + level,
      body,
    );
    if (response === null) return;
    const { status, headers, text } = response;
    if (status === 503) return;
    expect(kind === "get" ? [200, 404] : [200], text).toContain(status);
    const stalenessMs = Number(headers.get("KV-Staleness-Ms") ?? Infinity);
    expect(stalenessMs).toBeLessThanOrEqual(
      headers.get("KV-Consistency") === "linearizable" ? 0 : boundMs,
    );
    const values: Values =
      kind === "get"
        ? new Map([[asked[0]!, status === 200 ? text : null]])
        : valuesIn(response, asked);
    const [endMs, source] = [this.#nowMs, headers.get("KV-Cache")];
    for (const [key, value] of values)
      this.#answers.push({ key, value, by, beginMs, endMs, stalenessMs, lagMs, source });
  }

  #writeAnything(hasRestores: boolean): Promise<unknown> {
    const [by, key, value] = [this.#pickIsolate(), this.#pick(keys), this.#newValue()];
    const dice = this.#random.between(hasRestores ? 0 : 5, 99);
    if (dice < 2) return this.#write(by, noValues, "DELETE", "?confirm=shop");
    if (dice < 5) {
      const body = exportOf({ [key]: value });
      return this.#write(by, onlyValue(key, value), "POST", "/import?replace", body);
    }
    if (dice < 8) return this.#write(by, noValues, "DELETE", "/keys?prefix=k");
    if (dice < 9) {
      // More changes than a response can name.
      const bodies = numbered("x", 8).map((prefix) => putsOf(numbered(`${prefix}.`, 128), value));
      return Promise.all(bodies.map((body) => this.#ask(by, "POST", "/txn", body)));
    }
    if (dice < 14) {
      const body = putsOf([...numbered("x", 20), key], value);
      return this.#write(by, new Map([[key, value]]), "POST", "/txn", body);
    }
    if (dice < 28) return this.#write(by, new Map([[key, null]]), "DELETE", `/keys/${key}`);
    if (dice < 42) return this.#put(by, key, value, `?ttl=${ttlMs}ms`);
    // A long value does not come with the changes.
    return this.#put(by, key, dice < 50 ? value.padEnd(5000) : value);
  }

  #put(by: Isolate, key: string, value: string, query = ""): Promise<void> {
    return this.#write(by, new Map([[key, value]]), "PUT", `/keys/${key}${query}`, value);
  }

  async #write(
    by: Isolate,
    values: Values,
    method: string,
    path: string,
    body: string | null = null,
  ): Promise<void> {
    const [beginMs, hasTtl] = [this.#nowMs, path.includes("?ttl=")];
    // A write without a response may take effect at any later time.
    const { status, text } = (await this.#askOrInterrupt(by, method, path, body)) ?? {
      status: 500,
      text: "{}",
    };
    expect(status, text).not.toBe(400);
    if (status >= 300 && (JSON.parse(text) as { outcome: string }).outcome === "not_applied")
      return;
    const endMs = status < 300 ? this.#nowMs : Infinity;
    for (const [key, value] of values)
      this.#writes.get(key)!.push({ value, hasTtl, by, beginMs, endMs });
  }

  /** Records a state that has replaced all earlier writes at some time between `beginMs` and now. */
  #noteState(values: Values, beginMs: number): void {
    for (const [key, value] of values)
      this.#writes.get(key)!.push({ value, hasTtl: false, by: null, beginMs, endMs: this.#nowMs });
  }

  async #causeFault(): Promise<void> {
    const world = this.#world;
    const ids = replicaIds(world);
    const [id, region] = [this.#pick(ids), this.#pick(regions)];
    const faults: (() => unknown)[] = [
      () => isolateReplica(world, id),
      () => ids.forEach((each) => world.cut(region, each)),
      () => {
        isolateReplica(world, id);
        for (const other of ids) if (other !== id) world.cut(region, other);
      },
      () => world.strike(id, this.#pick(["dead", "silent"] as const)),
      () => world.restart(id),
      () => this.#ask(administrator, "POST", "/cluster/leader", JSON.stringify({ replica: id })),
      () => this.#setClocksBack(),
    ];
    await this.#pick(faults)();
    await world.pause(this.#random.between(500, 6000));
    world.heal();
    this.#clocks.lagMs = 0;
    await world.pause(this.#random.between(500, 3000));
  }

  /** Each isolate reads just before and after the step, because K4 assumes that it is longer than the pause between reads. */
  async #setClocksBack(): Promise<void> {
    for (const lagMs of [0, this.#random.between(50, 900)]) {
      this.#clocks.lagMs = lagMs;
      this.#pendingReads.push(...isolates.map((each) => this.#read(each)));
      await this.#world.pause(1);
    }
  }

  /** One, two or all replicas lose their storage. No write is in flight. */
  async #loseStorage(): Promise<void> {
    const world = this.#world;
    if (this.#loss === "one") return world.wipe(this.#pick(["1", "2", "3"]));
    // Afterwards no key has a TTL, and all replicas have the same values.
    await world.pause(5000);
    for (const key of keys) await this.#put(administrator, key, this.#newValue());
    await world.pause(1000);
    return this.#loss === "two" ? this.#rebuild() : this.#createAgain();
  }

  /** The group loses acknowledged writes that the caches have. */
  async #rebuild(): Promise<void> {
    isolateReplica(this.#world, "3");
    for (const key of keys.slice(0, 3)) await this.#put(administrator, key, this.#newValue());
    await this.#world.pause(1500);
    const beginMs = this.#nowMs;
    await rebuildFromReplica3(this.#world);
    const state = await this.#world.succeed("oc", "GET", "/keys?prefix=k&values");
    this.#noteState(valuesIn(state, keys), beginMs);
  }

  /** The isolates under test reach the new group only when it has passed the revision of the lost one. */
  async #createAgain(): Promise<void> {
    const world = this.#world;
    const fill = async (): Promise<number> => {
      const { headers } = await world.succeed("oc", "PUT", "/keys/x", { body: "1" });
      return Number(headers.get("KV-Revision"));
    };
    const lostRevision = await fill();
    for (const region of regions) for (const id of replicaIds(world)) world.cut(region, id);
    const beginMs = this.#nowMs;
    await loseAllStorage(world);
    this.#noteState(noValues, beginMs);
    await fill();
    await Promise.all(Array.from({ length: lostRevision }, fill));
    world.mend();
  }

  #ask(
    { region, isolate }: Isolate,
    method: string,
    path: string,
    body: string | null,
  ): Promise<TimedResponse> {
    return this.#world.ask(region, method, path, { isolate, body });
  }

  /** Some requests of the isolates under test are cancelled, or lose their client. Returns null for those. */
  async #askOrInterrupt(
    by: Isolate,
    method: string,
    path: string,
    body: string | null,
  ): Promise<TimedResponse | null> {
    const type = this.#pick(["cancel", "cancel", "disconnect"] as const);
    const fault: PlannedFault | null =
      by !== administrator && this.#chance(10)
        ? { type, atStep: this.#random.between(1, 8) }
        : null;
    const { region, isolate } = by;
    const response = await this.#world.begin(region, method, path, { isolate, body, fault })
      .response;
    if (response === null) this.#interrupted++;
    return response;
  }

  async #repeat(maxPauseMs: number, isOver: () => boolean, act: () => void): Promise<void> {
    while (!isOver()) {
      act();
      await this.#world.pause(this.#random.between(1, maxPauseMs));
    }
  }

  /** The number of replicas that lose their storage. */
  get #loss(): "one" | "two" | "all" {
    return (["one", "two", "all"] as const)[this.#seed % 3]!;
  }

  get #nowMs(): number {
    return this.#world.agenda.nowMs;
  }

  #newValue(): string {
    return `v${++this.#valueCount}`;
  }

  #pickIsolate(): Isolate {
    return this.#pick(
      this.#chance(70) ? isolates.filter(({ isolate }) => isolate === 0) : isolates,
    );
  }

  #pick<T>(among: readonly T[]): T {
    return among[this.#random.between(0, among.length - 1)]!;
  }

  #chance(percent: number): boolean {
    return this.#random.between(0, 99) < percent;
  }
}
