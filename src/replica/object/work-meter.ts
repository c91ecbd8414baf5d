/**
 * Estimates whether an object has so much work that calls may wait for its thread. The runtime stops its clock while code
 * runs, so an object cannot measure its CPU time.
 */
import type { UsageCounts } from "../../protocol/management.ts";
import { RateMeter } from "../../protocol/rate-meter.ts";

/** Cloudflare names 200 to 1,000 calls a second for an object. */
const loadedCallsPerSecond = 200;

/** Expresses all work as a number of small incoming calls. */
const workOf = ({ requests, peerRequests, bytes, rowsRead, rowsWritten }: UsageCounts): number =>
  requests + peerRequests / 3 + bytes / 10_000 + (rowsRead + rowsWritten) / 50;

export class WorkMeter {
  readonly #counts: UsageCounts;
  readonly #rate = new RateMeter(1000);
  /** The work that `#rate` includes. */
  #counted = 0;

  constructor(counts: UsageCounts) {
    this.#counts = counts;
  }

  /** To be called for each response, so that old work never counts as recent. */
  update(): void {
    const work = workOf(this.#counts);
    this.#rate.add(work - this.#counted);
    this.#counted = work;
  }

  get isLoaded(): boolean {
    return this.#rate.perSecond >= loadedCallsPerSecond;
  }
}
