import type { Region } from "../../src/edge/group/regions.ts";
import type { Random } from "../../src/raft/random.ts";
import type { Scheduler } from "../simulation/scheduler.ts";

/**
 * The ways in which a region fails in part, with the meaning of their degree:
 * - "latency": each call arrives so many ms later.
 * - "flush": each flush of a disk takes so many ms longer.
 * - "loss": this share of the calls hangs.
 * - "errors": this share of the calls fails.
 * - "overloaded": the platform refuses this share of the calls as overloaded.
 * - "flapping": all calls hang for so many ms, then none for as long, and so on.
 */
export const degradationKinds = [
  "latency",
  "flush",
  "loss",
  "errors",
  "overloaded",
  "flapping",
] as const;

export type DegradationKind = (typeof degradationKinds)[number];

export interface DegradationOptions {
  readonly region: Region;
  readonly kind: DegradationKind;
  readonly degree: number;
  /** True if the calls that the region's objects make suffer too. By default, only the calls to them do. */
  readonly isTwoWay?: boolean;
}

/** The fault of the objects in one region, including later ones. The edge of the region still works. */
export class Degradation {
  readonly options: DegradationOptions;
  /** The calls or flushes that have suffered. */
  hits = 0;
  readonly #agenda: Scheduler;
  readonly #random: Random;
  readonly #startMs: number;

  constructor(options: DegradationOptions, agenda: Scheduler, random: Random) {
    this.options = options;
    this.#agenda = agenda;
    this.#random = random;
    this.#startMs = agenda.nowMs;
  }

  /** Returns the additional time of a flush, in ms. */
  delayFlush(): number {
    if (this.options.kind !== "flush") return 0;
    this.hits++;
    return Math.round(this.options.degree);
  }

  /** Resolves when a call may continue, or with the error that ends it. */
  async delayCall(): Promise<Error | null> {
    const { kind, degree } = this.options;
    if (!this.#hitsCall()) return null;
    this.hits++;
    if (kind === "errors") return new Error("internal error");
    if (kind === "overloaded") {
      const error = new Error("Durable Object is overloaded. Requests queued for too long.");
      return Object.assign(error, { overloaded: true });
    }
    return new Promise((resolve) => {
      if (kind === "latency") this.#agenda.after(Math.round(degree), () => resolve(null));
    });
  }

  #hitsCall(): boolean {
    const { kind, degree } = this.options;
    if (kind === "latency" || kind === "flush") return kind === "latency";
    if (kind === "flapping")
      return Math.floor((this.#agenda.nowMs - this.#startMs) / degree) % 2 === 0;
    return this.#random.between(0, 999_999) < degree * 1e6;
  }
}
