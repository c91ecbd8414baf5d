/** A _salvage_ is what a damaged replica can still read of its keys (docs/internals/raft-rules.md, J6). */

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
}

/** Sorts the replica with the most of the log first. */
export const byNewestLog = (a: LogPosition, b: LogPosition): number =>
  b.lastLogTerm - a.lastLogTerm || b.lastLogIndex - a.lastLogIndex;
