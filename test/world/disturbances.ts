import type { Region } from "../../src/base/regions.ts";
import type { CallEnds, Degradation } from "./degradation.ts";
import type { Noise } from "./noise.ts";
import type { SimulatedObject } from "./object.ts";

/** The present degradations and noise of a world. */
export class Disturbances {
  noise: Noise | null = null;
  readonly #regions = new Map<Region, Degradation>();
  readonly #links = new Set<Degradation>();

  /** A degradation of a region replaces the earlier one of that region. Degradations of links add up. */
  add(degradation: Degradation): void {
    const { options } = degradation;
    if ("region" in options) this.#regions.set(options.region, degradation);
    else this.#links.add(degradation);
  }

  remove(degraded: Region | Degradation): void {
    for (const [region, each] of this.#regions)
      if (degraded === region || degraded === each) this.#regions.delete(region);
    if (typeof degraded !== "string") this.#links.delete(degraded);
  }

  clear(): void {
    this.noise = null;
    this.#regions.clear();
    this.#links.clear();
  }

  /** Returns what a call meets, in this order. Between two degraded regions, only the callee's degradation counts. */
  ofCall(ends: CallEnds): (Degradation | Noise)[] {
    const regional = this.#regions.get(ends.to) ?? this.#regions.get(ends.from);
    const all = regional === undefined ? [...this.#links] : [...this.#links, regional];
    const covering = all.filter((each) => each.covers(ends));
    return this.noise === null ? covering : [...covering, this.noise];
  }

  /** Returns the additional time of a flush, in ms. */
  delayFlush(object: SimulatedObject): number {
    const regionalMs = this.#regions.get(object.region)?.delayFlush() ?? 0;
    return regionalMs + (this.noise?.delayFlush(object) ?? 0);
  }
}
