/**
 * Offers scattered traffic to namespaces whose objects have a limited speed. Calls arrive at random times, whether or
 * not earlier ones have ended, and go through the real client in many isolates.
 */
import { QuorumKV, QuorumKVError } from "../../src/client/index.ts";
import { systemNamespace } from "../../src/protocol/limits.ts";
import { busyDemand } from "../../src/protocol/load.ts";
import { Random } from "../../src/raft/random.ts";
import { bearer, rootToken } from "./access-control.ts";
import { type Application, applications, type TrafficLoad } from "./applications.ts";
import { countsOfAll } from "./bill.ts";
import type { Capacity } from "./capacity.ts";
import { Isolates } from "./isolates.ts";
import type { FailureMode, SimulatedObject } from "./object.ts";
import { shiftedSeed } from "./seed.ts";
import { type Load, type Operation, trafficLoads, WriteLedger } from "./traffic-loads.ts";
import {
  type ClientCall,
  countedCode,
  type IntervalResult,
  resultBetween,
  type Sample,
} from "./traffic-results.ts";
import {
  createScopedToken,
  fillRevoked,
  probeRevocation,
  type RevocationResult,
  type TrafficAccess,
  useBeforeRevocationMs,
} from "./traffic-tokens.ts";
import { World, type WorldOptions } from "./world.ts";

/** The failures last until the end of the traffic. Batchers fail in enam, which has the most isolates. */
export const trafficEvents = [
  "dead-leader",
  "hanging-leader",
  "dead-registry-leader",
  "hanging-registry-leader",
  "dead-batchers",
  "hanging-batchers",
  "deployment",
] as const;

export type TrafficEvent = (typeof trafficEvents)[number];

export interface Phase {
  readonly perSecond: number;
  /** A multiple of 0.25. */
  readonly seconds: number;
  /** Happens at the start of the phase. */
  readonly event?: TrafficEvent | ((world: World) => void) | undefined;
}

export interface Traffic extends Capacity {
  readonly load: TrafficLoad | Application;
  /** The gets of small values a second beside the load, in all phases. */
  readonly gets?: number;
  readonly phases: readonly Phase[];
  /** The default is 1,000. */
  readonly isolates?: number;
  /** Each isolate uses one of so many namespaces. The default is 1. Events and terms concern the first one. */
  readonly namespaces?: number;
  /** By default, the store has no access control. */
  readonly access?: TrafficAccess | undefined;
  /** The number of event streams that are open during all phases, spread over the isolates. Their key never changes. */
  readonly watchers?: number;
  /** The mean lifetime of an isolate. The default is 600. */
  readonly lifetimeSeconds?: number;
  /** False turns the retries of the client off. */
  readonly hasRetries?: boolean;
  /**
   * False leaves out the gets before the first phase. They have the rate of that phase, and let each isolate find the
   * replicas and learn of their load, as if that phase had begun minutes ago.
   */
  readonly isWarm?: boolean;
  /** The length of a step of `series`: a multiple of 250. The default is 1,000. */
  readonly stepMs?: number;
  readonly seed?: number;
  readonly coldStartMs?: number | undefined;
  readonly vars?: WorldOptions["vars"];
  /** Another design, which must serve the client's gets and puts. The run then has no leader, and checks no writes. */
  readonly worker?: WorldOptions["worker"];
}

export interface PhaseResult extends IntervalResult {
  /** The rise of the Raft term: 0 without an election. */
  readonly newTerms: number;
}

export interface TrafficResult {
  readonly phases: readonly PhaseResult[];
  readonly series: readonly IntervalResult[];
  /** One for each of `access.revocationSeconds`. */
  readonly revocations: readonly RevocationResult[];
  /** The number of `watchers` that were refused, or whose stream has ended. */
  readonly lostWatchers: number;
  /** The keys whose stored writes contradict the results of the client. */
  readonly violations: readonly string[];
  /** The errors that the Worker has logged, and the exceptions of objects. */
  readonly errors: readonly string[];
}

const sampleMs = 250;

function drawsOf(seed: number): () => number {
  const random = new Random(seed);
  return () => random.between(1, 999_999) / 1e6;
}

/** The replicas are in enam, wnam and weur, and the first of them leads at the start. */
export const runTraffic = (traffic: Traffic): Promise<TrafficResult> =>
  new TrafficRun(traffic).run();

class TrafficRun {
  readonly #traffic: Traffic;
  readonly #world: World;
  readonly #isolates: Isolates;
  readonly #draw: () => number;
  /** The random numbers of all that concerns tokens. */
  readonly #drawForTokens: () => number;
  readonly #scopedTokens: string[] = [];
  /** By namespace. */
  readonly #ledgers: ReadonlyMap<string, WriteLedger>;
  readonly #calls: ClientCall[] = [];
  readonly #responses: Record<string, number> = {};
  readonly #samples: Sample[] = [];
  /** The exceptions of operations that are not errors of the client. */
  readonly #wrongResults: string[] = [];
  #startMs = 0;
  #lostWatchers = 0;

  constructor(traffic: Traffic) {
    const { isolates = 1000, lifetimeSeconds = 600, hasRetries = true, seed = 1 } = traffic;
    const secrets = traffic.access && { KV_ROOT_TOKEN: rootToken };
    const vars = { SLEEP_AFTER_MS: "1000", ...secrets, ...traffic.vars };
    const namespaces = Array.from({ length: traffic.namespaces ?? 1 }, (_, i) =>
      i === 0 ? "shop" : `shop-${i}`,
    );
    // The arrivals have their own random numbers, so that they are the same whatever the store does.
    this.#draw = drawsOf(shiftedSeed(seed) + 1_000_000);
    this.#drawForTokens = drawsOf(shiftedSeed(seed) + 2_000_000);
    this.#ledgers = new Map(namespaces.map((name) => [name, new WriteLedger(name)]));
    this.#traffic = traffic;
    this.#world = new World({
      regions: ["enam", "wnam", "weur"],
      seed,
      vars,
      worker: traffic.worker,
      hasLightBodies: true,
      ...(traffic.coldStartMs !== undefined && { coldStartMs: traffic.coldStartMs }),
    });
    this.#isolates = new Isolates(this.#world, {
      count: isolates,
      lifetimeMs: 1000 * lifetimeSeconds,
      hasRetries,
      namespaces,
      token: () => this.#anyToken(),
      draw: this.#draw,
      onResponse: (code) => (this.#responses[code] = (this.#responses[code] ?? 0) + 1),
    });
  }

  async run(): Promise<TrafficResult> {
    const world = this.#world;
    return world.run(async () => {
      await this.#fill();
      const ended = new AbortController();
      const load = await this.#setUp(ended.signal);
      const { phases, gets = 0 } = this.#traffic;
      await world.pause(2000);
      if (this.#traffic.isWarm !== false) await this.#warmUp();
      await this.#openWatches();
      world.setCapacity(this.#traffic);
      this.#startMs = world.agenda.nowMs;
      const [terms, revocations] = await Promise.all([
        this.#causeEvents(),
        this.#revokeTokens(),
        this.#offer(load, phases),
        gets > 0 &&
          this.#offer(
            trafficLoads.gets,
            phases.map(() => ({ perSecond: gets })),
          ),
        this.#takeSamples(),
      ]);
      ended.abort();
      world.heal();
      world.setCapacity(null);
      // Writes with an unknown outcome can still be on their way.
      await world.pause(5000);
      const violations = [...this.#wrongResults];
      const init = this.#traffic.access && bearer(rootToken);
      for (const ledger of this.#isStore ? this.#ledgers.values() : [])
        violations.push(...(await ledger.findViolations(world, init)));
      const [lostWatchers, errors] = [this.#lostWatchers, world.errors];
      return { ...this.#summarize(terms), revocations, lostWatchers, violations, errors };
    });
  }

  get #isStore(): boolean {
    return this.#traffic.worker === undefined;
  }

  get #nowMs(): number {
    return this.#world.agenda.nowMs - this.#startMs;
  }

  /** The start of each phase, and the end of the last one. */
  get #boundsMs(): number[] {
    let atMs = 0;
    return [0, ...this.#traffic.phases.map(({ seconds }) => (atMs += 1000 * seconds))];
  }

  #adminOf(namespace: string): QuorumKV {
    const fetch = (url: string, init?: RequestInit): Promise<Response> =>
      this.#world.fetch("enam", "", url.slice(url.indexOf("/v1/")), { ...init, isolate: -1 });
    const token = this.#traffic.access && rootToken;
    return new QuorumKV({ fetch }, { namespace, token, warn: () => {} });
  }

  #setUp(ended: AbortSignal): Load | Promise<Load> {
    const { load } = this.#traffic;
    const application: Application = typeof load === "string" ? applications[load] : load;
    const pause = (ms: number): Promise<void> => this.#world.pause(ms);
    return application({ admin: this.#adminOf("shop"), pause, ended });
  }

  /** Creates the namespaces, their keys and the tokens. */
  async #fill(): Promise<void> {
    const world = this.#world;
    const { access } = this.#traffic;
    for (const [namespace, ledger] of this.#ledgers) await ledger.fill(this.#adminOf(namespace));
    for (let n = 0; n < (access?.tokens ?? 0); n++)
      this.#scopedTokens.push((await createScopedToken(world)).token);
    await fillRevoked(world, access?.revoked ?? 0, this.#drawForTokens);
  }

  #anyToken(): string | null {
    if (this.#traffic.access === undefined) return null;
    const tokens = this.#scopedTokens;
    return tokens[Math.floor(this.#drawForTokens() * tokens.length)] ?? rootToken;
  }

  #revokeTokens(): Promise<RevocationResult[]> {
    const probes = this.#traffic.access?.revocationSeconds?.map(async (seconds) => {
      await this.#world.pause(1000 * seconds - useBeforeRevocationMs);
      return probeRevocation(this.#world, this.#isolates, this.#drawForTokens);
    });
    return Promise.all(probes ?? []);
  }

  /** Opens the watches within 10 s, and waits until their namespace can be asleep again. */
  async #openWatches(): Promise<void> {
    const { watchers = 0 } = this.#traffic;
    if (watchers === 0) return;
    const watch = async (number: number): Promise<void> => {
      const { fetch, namespace } = this.#isolates.at(number % this.#isolates.count);
      const headers = { Accept: "text/event-stream" };
      const response = await fetch(`/v1/ns/${namespace}/watch?key=idle`, {
        method: "GET",
        headers,
      });
      await response.text();
    };
    for (let number = 0; number < watchers; number++) {
      const lose = (): number => this.#lostWatchers++;
      void watch(number).then(lose, lose);
      await this.#world.pause(Math.ceil(10_000 / watchers));
    }
    await this.#world.pause(15_000);
  }

  async #warmUp(): Promise<void> {
    const gets: Promise<unknown>[] = [];
    const perSecond = Math.min(
      this.#traffic.phases[0]!.perSecond + (this.#traffic.gets ?? 0),
      1000,
    );
    // The isolates of the first seconds get another response, since the replicas were not busy yet.
    const count = this.#isolates.count + (perSecond > busyDemand ? 500 : 0);
    for (let number = 0; number < count; number++) {
      gets.push(this.#isolates.at(number % this.#isolates.count).kv.get("k0"));
      await this.#world.pause(1000 / perSecond);
    }
    await Promise.all(gets);
  }

  /** Resolves when all calls have ended. */
  async #offer(load: Load, phases: readonly Pick<Phase, "perSecond">[]): Promise<void> {
    const sent: Promise<void>[] = [];
    const bounds = this.#boundsMs;
    for (const [i, { perSecond }] of phases.entries()) {
      let atMs = bounds[i]!;
      while ((atMs -= (1000 * Math.log(this.#draw())) / perSecond) < bounds[i + 1]!) {
        if (atMs >= this.#nowMs + 1) await this.#world.pause(Math.floor(atMs) - this.#nowMs);
        sent.push(this.#send(load(sent.length, this.#draw, perSecond)));
      }
    }
    await Promise.all(sent);
  }

  async #send({ written, isLinearizable, isGet = false, send }: Operation): Promise<void> {
    const { region, namespace, kv } = this.#isolates.any();
    const startMs = this.#nowMs;
    let failure: QuorumKVError | null = null;
    try {
      await send(kv);
    } catch (error) {
      if (!(error instanceof QuorumKVError)) return void this.#wrongResults.push(String(error));
      failure = error;
    }
    if (written !== null) this.#ledgers.get(namespace)!.note(written, failure);
    const code = failure === null ? "ok" : countedCode(failure);
    this.#calls.push({ region, isLinearizable, isGet, startMs, endMs: this.#nowMs, code });
  }

  /** Returns the term at the start of each phase, and at the end of the last one. */
  async #causeEvents(): Promise<number[]> {
    const terms: number[] = [];
    for (const [i, atMs] of this.#boundsMs.entries()) {
      await this.#world.pause(atMs - this.#nowMs);
      const { term, leader } = await this.#findLeader();
      terms.push(term);
      const event = this.#traffic.phases[i]?.event;
      if (event !== undefined) await this.#cause(event, leader);
    }
    return terms;
  }

  /** Asks the replicas directly, past their queues. */
  async #findLeader(
    namespace?: string,
  ): Promise<{ readonly term: number; readonly leader: string | null }> {
    const world = this.#world;
    const working = world.replicas(namespace).filter(({ fate }) => this.#isStore && fate === null);
    const statuses = await Promise.all(working.map((each) => world.describe(each)));
    const members = statuses.filter((status) => status.type === "status");
    const term = Math.max(0, ...members.map((status) => status.term));
    const leader = members.find((status) => status.term === term && status.leader !== null)?.leader;
    return { term, leader: leader ?? null };
  }

  async #cause(event: NonNullable<Phase["event"]>, leader: string | null): Promise<void> {
    const world = this.#world;
    if (typeof event === "function") return event(world);
    if (event === "deployment") {
      world.deploy();
      return this.#isolates.clear();
    }
    const fate: FailureMode = event.startsWith("dead") ? "dead" : "silent";
    if (event.endsWith("batchers")) return world.strikeBatchers("enam", fate);
    if (event.endsWith("registry-leader")) {
      const registry = await this.#findLeader(systemNamespace);
      return world.replica(registry.leader ?? "1", systemNamespace).strike(fate);
    }
    // Overload can have left the group without a leader, and another design has none.
    world.strike(leader ?? "1", fate);
  }

  async #takeSamples(): Promise<void> {
    const world = this.#world;
    const countsOf = (objects: readonly SimulatedObject[]): Sample["replicas"] =>
      new Map(
        objects.map(({ name, thread }) => [name.split("/")[1]!, structuredClone(thread!.counts)]),
      );
    for (let atMs = 0; atMs <= this.#boundsMs.at(-1)!; atMs += sampleMs) {
      if (atMs > 0) await world.pause(sampleMs);
      this.#samples.push({
        atMs,
        replicas: countsOf(world.replicas()),
        batchers: countsOf(world.batchers()),
        registry: countsOf([
          ...world.replicas(systemNamespace),
          ...world.batchers(systemNamespace),
        ]),
        billed: countsOfAll(world),
        responses: { ...this.#responses },
      });
    }
  }

  #summarize(terms: readonly number[]): Pick<TrafficResult, "phases" | "series"> {
    const { phases, stepMs = 1000 } = this.#traffic;
    const bounds = this.#boundsMs;
    const between = (fromMs: number, toMs: number): IntervalResult =>
      resultBetween(
        this.#calls,
        this.#samples[fromMs / sampleMs]!,
        this.#samples[toMs / sampleMs]!,
      );
    return {
      phases: phases.map((_, i) =>
        Object.assign(between(bounds[i]!, bounds[i + 1]!), { newTerms: terms[i + 1]! - terms[i]! }),
      ),
      series: Array.from({ length: Math.floor(bounds.at(-1)! / stepMs) }, (_, i) =>
        between(i * stepMs, (i + 1) * stepMs),
      ),
    };
  }
}
