import type { Random } from "../../src/raft/random.ts";
import type { TortureCluster } from "./cluster.ts";
import type { Fault } from "./faults.ts";
import { pause } from "./pause.ts";
import type { RequestGate } from "./request-gate.ts";
import type { StallCheck } from "./stall-check.ts";

/** The faults of a run and their timing. */
export interface FaultPlan {
  readonly faults: readonly Fault[];
  /** The number of faults that may overlap. */
  readonly atOnce: number;
  /** The duration of a fault and the pause before the next, in ms. */
  readonly lastMs: readonly [min: number, max: number];
  readonly restMs: readonly [min: number, max: number];
}

/** Injects faults into a cluster repeatedly, and counts them. */
export class TortureNemesis {
  readonly #cluster: TortureCluster;
  readonly #gate: RequestGate;
  readonly #stalls: StallCheck;
  readonly #random: Random;
  readonly #plan: FaultPlan;
  readonly #log: (line: string) => void;
  readonly counts = new Map<string, number>();
  readonly #running: Fault[] = [];

  constructor(
    cluster: TortureCluster,
    gate: RequestGate,
    stalls: StallCheck,
    random: Random,
    plan: FaultPlan,
    log: (line: string) => void,
  ) {
    this.#cluster = cluster;
    this.#gate = gate;
    this.#stalls = stalls;
    this.#random = random;
    this.#plan = plan;
    this.#log = log;
  }

  /** Injects faults until `isOver`. Resolves when the run is over and the last fault has ended. */
  async run(isOver: () => boolean): Promise<void> {
    while (this.#plan.faults.length === 0 && !isOver()) await pause(50);
    await Promise.all(Array.from({ length: this.#plan.atOnce }, () => this.#strike(isOver)));
  }

  async #strike(isOver: () => boolean): Promise<void> {
    const { faults, lastMs, restMs } = this.#plan;
    while (!isOver()) {
      await pause(this.#random.between(...restMs));
      const fault = faults[this.#random.between(0, faults.length - 1)]!;
      while (this.#mustWait(fault) && !isOver()) await pause(50);
      if (isOver()) return;
      this.#running.push(fault);
      this.counts.set(fault.name, (this.counts.get(fault.name) ?? 0) + 1);
      const scene = {
        cluster: this.#cluster,
        gate: this.#gate,
        stalls: this.#stalls,
        random: this.#random,
        victim: await this.#victim(),
        ms: this.#random.between(...lastMs),
        log: this.#log,
      };
      if (fault.isTolerated === true) await fault.strike(scene);
      else await this.#stalls.excuse(() => fault.strike(scene));
      this.#running.splice(this.#running.indexOf(fault), 1);
    }
  }

  #mustWait({ isAlone = false }: Fault): boolean {
    if (this.#stalls.isSuspicious) return true;
    return this.#running.some((other) => isAlone || other.isAlone === true);
  }

  async #victim(): Promise<string> {
    const { ids } = this.#cluster;
    const anyone = ids[this.#random.between(0, ids.length - 1)]!;
    if (this.#random.between(0, 2) === 0) return anyone;
    const leader = await this.#cluster.leader();
    return leader === null ? anyone : this.#cluster.homeOf(leader.id);
  }
}
