/**
 * Tells whether the present keys still contain a write that has a recorded result. A restore replaces
 * all keys, but leaves the recorded results. Without this check, a retry would confirm a write that
 * the restore has removed.
 *
 * The state keeps a _restore source_ for each recent restore: the revision of this namespace that the
 * restored export shows. The keys then contain the writes since that restore, and all that the source contained.
 * The source can itself follow an earlier restore.
 *
 * Invariants:
 *
 * - Only a listed restore makes a write `lost`, and a restore is listed only if all replicas know this
 *   mechanism. So all replicas agree on whether a retry is executed. `unknown` changes only a result.
 * - A restore that is not listed, because it is old or of an earlier release, still shows in the
 *   revisions (epochs.ts). It makes the writes before it `unknown`.
 */
import { epochOf, isRestoreBetween } from "../epochs.ts";
import type { Effect, ExecutionResult } from "../result.ts";
import type { KeyUse } from "./key-use.ts";
import type { RecordedResult } from "./recorded-result.ts";

/** A restore that has replaced all keys. The property names are part of the stored format. */
export interface PastRestore {
  /** The revision of the restored keys. */
  readonly revision: number;
  /** The revision of this namespace that the keys had in the export; null for keys from elsewhere. */
  readonly source: number | null;
  /** The group's time, as Unix time in ms. */
  readonly atMs: number;
}

/** The part of the state machine's state that shows where its keys come from. */
export interface Provenance {
  readonly revision: number;
  readonly deletedAt?: number;
  /** The last restores, oldest first; left out before the first one. */
  readonly restores?: readonly PastRestore[];
}

/** The number of listed restores. It is part of the replicated state machine, so it must never change. */
const maxRestores = 16;

/** Returns the list of restores with one more. `state` is the state before that restore. */
export function withRestore(state: Provenance, restore: PastRestore): readonly PastRestore[] {
  const source =
    restore.source !== null && isAncestor(restore.source, state) ? restore.source : null;
  return [...(state.restores ?? []), { ...restore, source }].slice(-maxRestores);
}

/**
 * True if the recorded results cover what a revision contains. A deletion has removed the results
 * before it, and a rebuild may have lost writes and restores.
 */
const isAncestor = (source: number, { revision, deletedAt = 0 }: Provenance): boolean =>
  source >= deletedAt && source <= revision && epochOf(source) === epochOf(revision);

/** Returns the ids of the earlier executions of a write. The edge appends "+" to the id of a lost write to send it again. */
export function earlierIdsOf(requestId: string): string[] {
  const ids: string[] = [];
  for (let end = requestId.length - 1; requestId[end] === "+"; end--)
    ids.push(requestId.slice(0, end));
  return ids;
}

/** @param hasLease returns whether a lease exists. */
export function effectOf(
  result: ExecutionResult | RecordedResult,
  state: Provenance,
  hasLease: (id: string) => boolean,
): Effect {
  switch (result.type) {
    case "put":
    case "deleted":
    case "mismatch":
    case "rangeDeleted":
    case "transaction":
    case "transacted":
    case "locked":
    case "revoked":
      return effectOfRevision(result.revision, state);
    case "lease": {
      // A lease has no revision, and a restore keeps it only together with a key.
      const renewedMs = result.expiresMs - result.ttlMs;
      const isReplaced = state.restores?.some(({ atMs }) => atMs >= renewedMs) === true;
      return isReplaced && !hasLease(result.lease) ? "lost" : "kept";
    }
    default:
      // A refusal has no effect, and a restore leaves the settings of the namespace as they are.
      return "kept";
  }
}

/** True if a restore has undone a use of an idempotency key. Without a revision, it was a refusal or had a lease, which a restore replaces. */
export const isUndone = ([atMs, , , revision]: KeyUse, state: Provenance): boolean =>
  revision === null
    ? state.restores?.some((restore) => restore.atMs >= atMs) === true
    : effectOfRevision(revision, state) === "lost";

/** Follows the sources back from the present revision, until no restore lies after the write. */
function effectOfRevision(written: number, { revision, restores = [] }: Provenance): Effect {
  let shown = revision;
  for (const restore of restores.toReversed()) {
    if (restore.revision > shown) continue;
    if (restore.revision <= written) break;
    if (restore.source === null || isRestoreBetween(restore.revision, shown)) return "unknown";
    shown = restore.source;
  }
  if (written > shown) return "lost";
  return isRestoreBetween(written, shown) ? "unknown" : "kept";
}
