/**
 * The _floors_ of a write tell the store since when an earlier attempt can have applied it (src/kv/dedup).
 *
 * - `retry_floor`, only in a retry, is a sequence number of the namespace from before the first attempt, or 0. The first
 *   attempt has that number as `KV-Sequence`, since it can arrive after its retry.
 * - `time_floor` is a time before which the store does not apply the write. It stands in for a recent sequence number.
 *
 * Invariant (O4 in raft-rules.md): all attempts that can take effect have the same time floor, or all have none. So a wrong
 * clock can make a write fail, but cannot apply it twice.
 */
import { hasCode, isTimeFloorUnknown, type QuorumKVError } from "../error.ts";
import type { StoreRequest } from "../request.ts";
import { clockMarginMs, maxSequenceAgeMs } from "../timeouts.ts";
import type { Endpoint } from "./endpoint.ts";
import type { SharedState } from "./shared-state.ts";

export interface Floors {
  readonly sequence: number;
  /** Unix time in ms. */
  readonly timeMs?: number;
  /** True if the store has chosen the time. */
  readonly isCorrected?: boolean;
}

/** Returns the floors for the first attempt; null if the store could not recognise a retry. */
export function chooseFloors(
  { shared, remote }: Endpoint,
  { isWrite, path, headers }: StoreRequest,
): Floors | null {
  if (!isWrite || !/^\/(keys|txn|leases|history)\b/.test(path)) return null;
  const sequence = shared.sequence ?? 0;
  // With an idempotency key, the store chooses a time floor itself.
  if (hasRecentSequence(shared) || shared.isOlderStore || headers?.["Idempotency-Key"])
    return { sequence };
  const offsetMs = (remote ?? shared).timeFloorOffsetMs ?? -clockMarginMs;
  return { sequence, timeMs: Math.max(0, Math.floor(Date.now() + offsetMs)) };
}

/**
 * Returns the floors to try instead; undefined unless the error refuses a floor. A write gets the store's time once, then only
 * a sequence number, and at last null: a slow upload can outdate every number, so the store chooses, and no retry is safe.
 */
export function floorsAfterRefusal(
  { shared, remote }: Endpoint,
  floors: Floors | null,
  error: QuorumKVError,
): Floors | null | undefined {
  const isOlderStore = isTimeFloorUnknown(error);
  if (floors === null || !(isOlderStore || hasCode(error, "bad_time_floor"))) return undefined;
  shared.isOlderStore = isOlderStore;
  if (floors.timeMs === undefined) return null;
  // This store accepts `KV-Sequence`, which the write needs once it has no time floor.
  if (!isOlderStore) shared.sequence ??= 0;
  const sequence = shared.sequence ?? 0;
  const timeMs = error.details["time_floor"];
  if (typeof timeMs !== "number" || floors.isCorrected) return { sequence };
  (remote ?? shared).timeFloorOffsetMs = timeMs - Date.now();
  return { sequence, timeMs, isCorrected: true };
}

/** The clock may have been set back since. */
const hasRecentSequence = ({ sequenceAtMs = -Infinity }: SharedState): boolean =>
  Math.abs(Date.now() - sequenceAtMs) < maxSequenceAgeMs;

/**
 * Records the `KV-Sequence` of a response. Only a linearizable result shows that the number is current: a cached read or
 * an error has the last number that its isolate has seen.
 *
 * @param sentMs the Unix time in ms at which the attempt began.
 */
export function recordSequence(
  shared: SharedState,
  headers: Headers,
  isWrite: boolean,
  sentMs: number,
): void {
  if (!headers.has("KV-Sequence")) return;
  const sequence = Number(headers.get("KV-Sequence"));
  const level = headers.get("KV-Consistency");
  if (level === null ? isWrite && headers.has("KV-Served-By") : level === "linearizable")
    shared.sequenceAtMs = sentMs;
  else if (sequence < (shared.sequence ?? 0)) delete shared.sequenceAtMs;
  shared.sequence = sequence;
}
