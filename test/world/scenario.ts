/** Sends calls at random times through the real client, beside faults and noise, and counts those that fail. */
import type { Region } from "../../src/base/regions.ts";
import { type Draw, drawsFor } from "./draws.ts";
import { counterKey } from "./scenario-operations.ts";
import type { ScenarioCall } from "./scenario-results.ts";
import {
  earlySeconds,
  regions,
  type ScenarioResult,
  ScenarioRun,
  type Sender,
  type Setting,
} from "./scenario-run.ts";
import { shiftedSeed } from "./seed.ts";

export interface Scenario extends Setting {
  /** The mean rate of the calls to all tenants together. The default is 4. */
  readonly perSecond?: number;
  /** The duration of the calls, from the start of the faults. The default is 45. */
  readonly seconds?: number;
  /** The share of the calls that write. The others are linearizable gets. The default is 0.5. */
  readonly writeShare?: number;
  /** The regions of the isolates, in equal shares. The default is enam, wnam and weur. */
  readonly clients?: readonly Region[];
  /** The number of isolates in all regions together. The default is 60. */
  readonly isolates?: number;
  /** True if each isolate has used `shop` before the first call. The default is true for a single tenant. */
  readonly isWarm?: boolean;
  /** True if each call comes from a new isolate, and goes to a namespace that does not exist. The registry exists. */
  readonly hasNewTenants?: boolean;
}

/** The duration of the calls before the faults. */
const warmUpSeconds = 3;

/** Makes the calls of a run. They have their own random numbers, so the store and a plain object get the same calls. */
class RandomArrivals {
  readonly #scenario: Scenario;
  readonly #run: ScenarioRun;
  readonly #isolates: number;
  readonly #draw: Draw;
  #newTenants = 0;

  constructor(scenario: Scenario, run: ScenarioRun) {
    this.#scenario = scenario;
    this.#run = run;
    this.#isolates = scenario.isolates ?? 60;
    this.#draw = drawsFor(`arrivals ${shiftedSeed(scenario.seed)}`);
  }

  async beforeFaults(): Promise<void> {
    const { world, namespaces } = this.#run;
    const { hasNewTenants, capacity = {} } = this.#scenario;
    const { isWarm = namespaces.length === 1 && !hasNewTenants } = this.#scenario;
    // The speed is unlimited at first, so that the isolates learn of a high load before it overloads the objects.
    world.setCapacity(null);
    if (isWarm) await this.#warmIsolates();
    await this.#offer(warmUpSeconds / 2, "warm-up");
    world.setCapacity(capacity);
    await this.#offer(warmUpSeconds / 2, "warm-up");
  }

  async duringFaults(): Promise<void> {
    const { seconds = 45 } = this.#scenario;
    await this.#offer(Math.min(seconds, earlySeconds), "early");
    await this.#offer(seconds - earlySeconds, "late");
  }

  async #warmIsolates(): Promise<void> {
    const gets: Promise<unknown>[] = [];
    for (let isolate = 0; isolate < this.#isolates; isolate++) {
      const kv = this.#run.client(this.#sender(isolate, "shop"));
      // A short timeout may not suffice for the first call of an isolate.
      gets.push(kv.get(counterKey, { timeout: "5s" }));
      // The others would pile up behind the cold start, which looks like a high load.
      await (isolate === 0 ? gets[0] : this.#run.world.pause(15));
    }
    await Promise.all(gets);
  }

  async #offer(seconds: number, phase: ScenarioCall["phase"]): Promise<void> {
    const { perSecond = 4, writeShare = 0.5, hasNewTenants } = this.#scenario;
    const { world, namespaces } = this.#run;
    const below = (count: number): number => Math.floor(count * this.#draw());
    const gapMs = (): number => (-1000 * Math.log(this.#draw())) / perSecond;
    const endMs = world.agenda.nowMs + 1000 * seconds;
    for (let atMs = world.agenda.nowMs + gapMs(); atMs < endMs; atMs += gapMs()) {
      const waitMs = Math.floor(atMs) - world.agenda.nowMs;
      if (waitMs > 0) await world.pause(waitMs);
      const sender = hasNewTenants
        ? this.#newTenant()
        : this.#sender(below(this.#isolates), namespaces[below(namespaces.length)]!);
      this.#run.send(sender, this.#draw() < writeShare, phase);
    }
    await world.pause(endMs - world.agenda.nowMs);
  }

  #newTenant(): Sender {
    const number = this.#newTenants++;
    return this.#sender(this.#isolates + number, `new-${number}`);
  }

  #sender(isolate: number, namespace: string): Sender {
    const { clients = regions.slice(0, 3) } = this.#scenario;
    // Isolate 0 of enam has created the namespaces.
    return { from: clients[isolate % clients.length]!, isolate: isolate + 1, namespace };
  }
}

/** @throws Error if a degradation has met no call of the store, or if a write is lost or has been applied twice. */
export function runScenario(scenario: Scenario): Promise<ScenarioResult> {
  const run = new ScenarioRun(scenario);
  return run.run(new RandomArrivals(scenario, run));
}
