/**
 * Estimates whether an object has so much work that calls may wait for its thread. The runtime stops its clock while code
 * runs, so an object cannot measure its CPU time.
 */
import { isClientCommand } from "../../kv/command.ts";
import type { ClientBatch, ClientRequest, ClientResult } from "../../protocol/client.ts";
import { costOf, costs, isExpensive } from "../../protocol/cost.ts";
import { loadedBatchWork, loadedWork } from "../../protocol/load.ts";
import type { UsageCounts } from "../../protocol/management.ts";
import { RateMeter } from "../../protocol/rate-meter.ts";

/** Expresses all work as a number of small incoming calls. */
const workOf = ({ requests, peerRequests, bytes, rowsRead, rowsWritten }: UsageCounts): number =>
  requests + peerRequests / 3 + bytes / 10_000 + (rowsRead + rowsWritten) / 50;

/** A saturated object does at least this share of its highest rate. */
const saturatedShare = 0.7;

/** The highest rate fades to 37 % in this time, since one large value can cause it. */
const peakSeconds = 30;

export class WorkMeter {
  readonly #counts: UsageCounts;
  readonly #rate = new RateMeter(1000);
  /** The work that `#rate` includes. */
  #counted = 0;
  /** The highest rate, as it fades. */
  readonly #peak = new RateMeter(1000 * peakSeconds);

  constructor(counts: UsageCounts) {
    this.#counts = counts;
  }

  /** To be called for each response, so that old work never counts as recent. */
  update(): void {
    const work = workOf(this.#counts);
    this.#rate.add(work - this.#counted);
    this.#counted = work;
    this.#peak.add(peakSeconds * Math.max(0, this.perSecond - this.#peak.perSecond));
  }

  /** Adds the requests of a batch. The work of its call includes the first one. */
  noteBatch({ requests }: ClientBatch): void {
    const further = requests.slice(1);
    const writes = further.filter(isClientCommand).length;
    this.#rate.add(writes / 12 + (further.length - writes) / 50);
  }

  /** Adds the cost of the expensive requests of a batch. */
  noteResults(requests: readonly ClientRequest[], results: readonly ClientResult[]): void {
    for (const [i, request] of requests.entries()) {
      const cost = costOf(request, results[i]);
      if (isExpensive(request, cost)) this.#rate.add(cost / costs.call);
    }
  }

  /**
   * An object that has shown that it can do much more is not saturated below `loadedWork`. Its calls are rather delayed on
   * their way, and reported load would postpone its replacement.
   *
   * @param isPaced true if batchers are in use.
   */
  isLoaded(isPaced: boolean): boolean {
    const minWork = isPaced
      ? Math.max(loadedBatchWork, saturatedShare * this.#peak.perSecond)
      : loadedWork;
    return this.perSecond >= Math.min(minWork, loadedWork);
  }

  get perSecond(): number {
    return Math.round(this.#rate.perSecond);
  }
}
