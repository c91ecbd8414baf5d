/** Decides in which regions an isolate uses batchers for a namespace, and among how many it chooses. */
import type { BatcherAddress, BatcherAdvice } from "./batcher-address.ts";
import type { Region } from "../../base/regions.ts";
import type { GroupLoad } from "./group-load.ts";

/** An isolate remembers the slowest response of a region's batchers for this long, in ms. */
const slowestKeptMs = 10_000;

/** The batchers of a region after a sign of overload. An overloaded object cannot measure the demand. */
const countAfterOverload = 4;

const maxBatchersInRegion = 32;

export class BatcherChoice {
  /**
   * True if all isolates begin to use batchers at once, and would overload a single one before it can advise more. Otherwise
   * a region begins with one, since each further batcher adds calls to replicas that have a queue already.
   */
  #expectsCrowd = false;
  #hasAsked = false;
  readonly #load: GroupLoad;
  /** The advised number of batchers in each region: 1 to `maxBatchersInRegion`. Cleared when the load ends. */
  readonly #counts = new Map<Region, number>();
  /** The time until which requests skip a region whose batcher has failed. */
  readonly #avoidedUntilMs = new Map<Region, number>();
  readonly #cutOffUntilMs = new Map<Region, number>();
  /** The slowest recent response from each region. */
  readonly #slowest = new Map<Region, { readonly ms: number; readonly untilMs: number }>();

  constructor(load: GroupLoad) {
    this.#load = load;
  }

  /** True once the isolate has asked a batcher for the load after a deployment. */
  get hasAsked(): boolean {
    return this.#hasAsked;
  }

  noteAsked(): void {
    this.#hasAsked = true;
  }

  expectCrowd(): void {
    this.#expectsCrowd = true;
  }

  /** Returns a random batcher of a region. */
  chooseIn(region: Region): BatcherAddress {
    const count = this.#counts.get(region) ?? (this.#expectsCrowd ? countAfterOverload : 1);
    return { region, count, index: Math.floor(Math.random() * count) };
  }

  /** Records the advice of a batcher. A late response must not undo the growth since its call. */
  noteAdvice({ region, count: used }: BatcherAddress, advice: BatcherAdvice): void {
    const present = this.#counts.get(region) ?? used;
    const next = present > used ? Math.max(advice.count, present) : advice.count;
    if (advice.count > 0) this.#counts.set(region, Math.min(next, maxBatchersInRegion));
    else this.#counts.clear();
    this.#expectsCrowd &&= advice.count > 0;
    this.#load.noteAdvice(advice);
  }

  /** Records that the platform has shed a call to a batcher. */
  noteShed(batcher: BatcherAddress): void {
    // The first batchers also get the calls of isolates that know only few. So a high number rises slowly.
    const count = Math.max(batcher.count + 1, countAfterOverload);
    this.noteAdvice(batcher, { count, demand: Infinity });
  }

  /** The longest time that a batcher of a region has recently needed to respond, in ms. */
  slowestMs(region: Region): number {
    const slowest = this.#slowest.get(region);
    return slowest !== undefined && Date.now() < slowest.untilMs ? slowest.ms : 0;
  }

  noteDuration(region: Region, ms: number): void {
    if (ms >= this.slowestMs(region))
      this.#slowest.set(region, { ms, untilMs: Date.now() + slowestKeptMs });
  }

  /** Lets the next requests go to the batchers of another region. */
  avoid(region: Region, ms: number): void {
    const untilMs = Math.max(Date.now() + ms, this.#avoidedUntilMs.get(region) ?? 0);
    this.#avoidedUntilMs.set(region, untilMs);
    this.#slowest.delete(region);
  }

  avoids(region: Region): boolean {
    return Date.now() < (this.#avoidedUntilMs.get(region) ?? 0);
  }

  /** Avoids a region whose batcher has reported that it reaches no replica. */
  noteCutOff(region: Region, ms: number): void {
    this.avoid(region, ms);
    this.#cutOffUntilMs.set(region, Date.now() + ms);
  }

  isCutOff(region: Region): boolean {
    return Date.now() < (this.#cutOffUntilMs.get(region) ?? 0);
  }
}
