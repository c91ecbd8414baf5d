import type { Region } from "../../src/base/regions.ts";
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

/** A link has no disk, and one more kind. "lost-responses": this share of the calls runs, and gets no response. */
export const linkDegradationKinds = [
  "latency",
  "loss",
  "lost-responses",
  "errors",
  "overloaded",
  "flapping",
] as const;

export type LinkDegradationKind = (typeof linkDegradationKinds)[number];

/** The fault of the objects in one region, including later ones. The edge of the region still works. */
export interface DegradationOptions {
  readonly region: Region;
  readonly kind: DegradationKind;
  readonly degree: number;
  /** True if the calls that the region's objects make suffer too. By default, only the calls to them do. */
  readonly isTwoWay?: boolean;
}

/** The fault of the calls from one region to the objects of another. "*" stands for all regions. */
export interface LinkDegradationOptions {
  readonly from: Region | "*";
  readonly to: Region | "*";
  /** By default, the calls of both suffer. */
  readonly callers?: "edges" | "objects" | undefined;
  readonly kind: LinkDegradationKind;
  readonly degree: number;
  /** True if the calls in the opposite direction suffer too. */
  readonly isTwoWay?: boolean;
}

/** The ends of a call. */
export interface CallEnds {
  readonly from: Region;
  readonly isFromEdge: boolean;
  readonly to: Region;
}

/** What a fault does to a call, besides a delay. */
export type Harm =
  | { readonly type: "refusal"; readonly error: Error }
  /** The object handles the call. Then its caller gets the error, or nothing. */
  | { readonly type: "response"; readonly error: Error | null };

export const internalError = (): Error => new Error("internal error");

/** A partial failure of a region or a link. It spares open WebSockets. */
export class Degradation {
  readonly options: DegradationOptions | LinkDegradationOptions;
  /** The calls or flushes that have suffered. */
  hits = 0;
  readonly #agenda: Scheduler;
  readonly #random: Random;
  readonly #startMs: number;

  constructor(options: Degradation["options"], agenda: Scheduler, random: Random) {
    this.options = options;
    this.#agenda = agenda;
    this.#random = random;
    this.#startMs = agenda.nowMs;
  }

  covers({ from, isFromEdge, to }: CallEnds): boolean {
    const { options } = this;
    const { isTwoWay = false } = options;
    if ("region" in options)
      return to === options.region || (isTwoWay && !isFromEdge && from === options.region);
    if (options.callers === (isFromEdge ? "objects" : "edges")) return false;
    const leads = (start: Region, end: Region): boolean =>
      [start, "*"].includes(options.from) && [end, "*"].includes(options.to);
    return leads(from, to) || (isTwoWay && leads(to, from));
  }

  /** Returns the additional time of a flush, in ms. */
  delayFlush(): number {
    if (this.options.kind !== "flush") return 0;
    this.hits++;
    return Math.round(this.options.degree);
  }

  /** Resolves when a call may continue, and never if it hangs. */
  async disturbCall(): Promise<Harm | null> {
    const { kind, degree } = this.options;
    if (!this.#hitsCall()) return null;
    this.hits++;
    if (kind === "lost-responses") return { type: "response", error: null };
    if (kind === "errors") return { type: "refusal", error: internalError() };
    if (kind === "overloaded") {
      const error = new Error("Durable Object is overloaded. Requests queued for too long.");
      return { type: "refusal", error: Object.assign(error, { overloaded: true }) };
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
