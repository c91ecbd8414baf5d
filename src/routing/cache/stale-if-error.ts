/**
 * Serves a bounded read that has a second, larger bound for outages (docs/internals/edge-rules.md, K9).
 *
 * The _strict read_ has the first bound. The _fallback_ is the same read with the second bound, so K1 to K8 hold for it, and it
 * names its true age. Its result counts only if the strict read has failed, or if the isolate has kept asking in vain.
 */
import type { StateRead } from "../../protocol/client.ts";
import { logError, logErrorOf } from "../../protocol/error-log.ts";
import { internalTimeoutMs } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import { Problem } from "../../base/problem.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { isLate } from "../calls/lateness.ts";
import { perGroup } from "../known/known-group.ts";
import type { Executed } from "../../base/result.ts";
import { readCacheOf } from "./read-cache.ts";

/** The time for which an isolate asks in vain before it assumes an outage, in ms. It covers two cold starts in a row. */
const maxWaitMs = 2500;

/** The pause between two strict reads that check whether an outage has ended, in ms. */
const probePauseMs = 1000;

interface Bounds {
  readonly maxStalenessMs: number;
  /** Infinite if any age is acceptable. */
  readonly staleIfErrorMs: number;
}

/** @param read makes the read with one bound, by default within `deadline`. */
export async function readStaleIfError(
  group: ReplicaGroupClient,
  draft: StateRead,
  read: (boundMs: number, deadline?: Deadline) => Promise<Executed>,
  { maxStalenessMs, staleIfErrorMs }: Bounds,
  deadline: Deadline,
): Promise<Executed> {
  const cache = readCacheOf(group.known);
  // While the cache is within the first bound, a read needs no majority, and its fallback would only repeat its calls.
  const isFresh = (): boolean => cache.isFreshFor(group.known, draft, maxStalenessMs);
  const outage = outageOf(group.known);
  outage.endIfOutdated(cache.stalenessMs);
  const waitMs = Math.min(maxWaitMs, deadline.wholeMs) - outage.durationMs;
  if (waitMs <= 0 && !isFresh()) {
    const fallback = read(staleIfErrorMs);
    // One strict read at a time finds out whether the outage has ended. It follows the fallback, since calls that hang keep their connections.
    if (outage.isProbeDue) {
      // The timeout of the client may be too short for a majority.
      const limit = new Deadline(internalTimeoutMs);
      const probe = fallback.then(() => read(maxStalenessMs, limit));
      group.request.waitUntil(outage.observe(probe, limit));
    }
    return fallback;
  }
  const strict = read(maxStalenessMs);
  if (isFresh()) return strict;
  group.request.waitUntil(outage.observe(strict, deadline));
  // The fallback starts early, so that it is ready if the strict read fails at the deadline.
  const startMs = Math.max(0, deadline.wholeMs / 4 - outage.durationMs);
  if (await endsWithin(strict, startMs)) return strict;
  const fallback = group.request.checkClient({ isRead: true }).then(() => read(staleIfErrorMs));
  fallback.catch(logErrorOf("a read with stale_if_error"));
  if (await endsWithin(strict, waitMs - startMs)) return strict;
  return Promise.any([strict, fallback]).catch(() => strict);
}

/** True if a read has a result in time, or an error that is no failure of the store. */
async function endsWithin(read: Promise<Executed>, ms: number): Promise<boolean> {
  return !(await isLate(read, ms)) && !(await read.then(() => false, isFailure));
}

/** False for errors that say nothing about an outage, such as a refused token. */
const isFailure = (error: unknown): boolean => error instanceof Problem && error.status === 503;

const outageOf = perGroup(() => new Outage());

/** The strict reads of an isolate since the last one that was served. It has times, not promises, which belong to one request. */
class Outage {
  /** The Unix time at which the first of them began, in ms, plus the gaps between them; null without one. */
  #sinceMs: number | null = null;
  /** The time at which the last one has failed, or will have at the latest. */
  #untilMs = 0;

  get isProbeDue(): boolean {
    return Date.now() >= this.#untilMs + probePauseMs;
  }

  get durationMs(): number {
    return Math.max(0, Math.min(Date.now(), this.#untilMs) - (this.#sinceMs ?? Infinity));
  }

  /** Ends the outage if another read has renewed the cache since it began, or if the isolate has long stopped asking. */
  endIfOutdated(stalenessMs: number): void {
    const isRenewed = Date.now() - stalenessMs >= (this.#sinceMs ?? 0) - 1;
    if (isRenewed || Date.now() > this.#untilMs + internalTimeoutMs) this.#sinceMs = null;
  }

  async observe(strict: Promise<unknown>, deadline: Deadline): Promise<void> {
    const untilMs = Date.now() + deadline.leftMs;
    this.#sinceMs = Date.now() - this.durationMs;
    this.#untilMs = untilMs;
    try {
      await strict;
      this.#sinceMs = null;
    } catch (error) {
      logError("a read with stale_if_error", error);
      if (!isFailure(error)) this.#sinceMs = null;
      else if (this.#untilMs === untilMs) this.#untilMs = Date.now();
    }
  }
}
