/**
 * Decides between the states of voters if some of those states are copied (docs/internals/raft-rules.md, A15).
 * A state copied from a wrong one is wrong too. So voters that agree are separate opinions only if none has
 * copied its state from another one, and no two have copied theirs from the same replica.
 */

import { majority } from "../quorum.ts";
import type { Digest, NodeId } from "../types.ts";

/** The leader's knowledge of one voter's state at one index. */
export interface Ballot {
  /** Undefined if the voter has not reported this index. */
  readonly digest: Digest | undefined;
  /** The voter itself, and the replicas from which its state was copied. */
  readonly origins: readonly NodeId[];
}

export const isSame = (a: Digest, b: Digest | undefined): boolean =>
  a.formula === b?.formula && a.hash === b.hash;

/**
 * True if `digest` is the verdict of a set of voters.
 *
 * @param ballots one for each voter that has not diverged.
 * @param size the number of all voters in the set.
 */
export function prevails(digest: Digest, ballots: readonly Ballot[], size: number): boolean {
  const agreeing = ballots.filter((ballot) => isSame(digest, ballot.digest));
  const others = ballots.filter((ballot) => !agreeing.includes(ballot));
  // Two replicas can be wrong in the same way, and must not overwrite a correct majority then.
  if (others.length >= majority(size)) return false;
  const support = countOpinions(agreeing);
  return support > countOpinions(others) && (support > 1 || agreeing.length >= majority(size));
}

/** A voter that has not reported counts as an opinion, since it may differ from all others. */
function countOpinions(ballots: readonly Ballot[]): number {
  const counted: Ballot[] = [];
  // Sources come first, so that a state copied from two of them does not take the place of both.
  for (const ballot of ballots.toSorted((a, b) => a.origins.length - b.origins.length))
    if (!counted.some((other) => isOneOpinion(ballot, other))) counted.push(ballot);
  return counted.length;
}

const isOneOpinion = (a: Ballot, b: Ballot): boolean =>
  a.digest !== undefined &&
  isSame(a.digest, b.digest) &&
  a.origins.some((origin) => b.origins.includes(origin));
