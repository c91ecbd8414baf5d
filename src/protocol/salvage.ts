/** A _salvage_ is what a damaged replica can still read of its keys (docs/internals/replica-rules.md, J6). */
import type { KeyRange } from "../kv/key-range.ts";

/** The id of the view that a damaged replica always has open. */
export const salvageView = "salvage";

/** The response to the call in which a replica finds its damage. */
export const damagedReason = "the replica's storage is damaged";

/** The response of a replica that cannot tell yet whether it is still damaged (J3). Each call continues its check. */
export const verifyingReason = "the replica verifies its storage";

/** How far a damaged replica had come, as far as it can tell. */
export interface LogPosition {
  readonly epoch: number;
  readonly term: number;
  readonly lastLogTerm: number;
  readonly lastLogIndex: number;
  /** The revision of the last checkpoint, read without its checksum. */
  readonly revision?: number;
  /** Set if the replica has lost the end of its log, so it may have acknowledged later entries. */
  readonly isLogCut?: true;
  /** The former voters, if the log ends in a joint configuration. */
  readonly outgoing?: readonly string[];
}

/** The state of a salvage after a page of its keys. */
export interface SalvageProgress {
  readonly revision: number;
  /** The ranges in which keys may be missing, outdated, or back after their deletion. */
  readonly skipped: readonly KeyRange[];
  /** The ranges in which the replica has located damage. */
  readonly unreadable?: readonly KeyRange[];
  /** True if the replica could not apply its whole log. */
  readonly lacksEntries?: boolean;
}

/** The result of reading all keys of a salvage, by which the edge compares damaged replicas (J8). */
export interface SalvageSummary {
  readonly count: number;
  /** A hash of the names and revisions of the readable keys. */
  readonly sum: number;
  /** True if no key is in doubt. */
  readonly isComplete: boolean;
}

export type SummaryResult =
  | ({ readonly type: "summary" } & SalvageSummary)
  /** The replica continues with the next call. */
  | { readonly type: "reading" };

/** Sorts the replica with the most of the log first. */
export const byNewestLog = (a: LogPosition, b: LogPosition): number =>
  b.lastLogTerm - a.lastLogTerm || b.lastLogIndex - a.lastLogIndex;
