/** A _route_ tells `Execution` the target of each attempt. The routes are in ../routes. */
import type { AcceptedState, ConsistencyLevel } from "../../protocol/client.ts";
import type { Attempt } from "../attempt.ts";
import type { BatcherAddress } from "../known/batcher-address.ts";
import type { Completed } from "../../base/result.ts";
import type { RequestProgress } from "./progress.ts";

/** The replica of an attempt, and what it is asked to do. */
export type ReplicaTarget = { readonly replica: string } &
  /** The replica is meant to lead. A read that the edge confirms can begin at any voter. */
  (
    | { readonly kind: "leader" }
    /** The replica may lead. If the route finds another target, `refuted` resolves, and the attempt stays open. */
    | { readonly kind: "guess"; readonly refuted: Promise<void> }
    /** A further call to a late leader. `via` is the voter that relays it, or the leader itself. */
    | { readonly kind: "hedge"; readonly via: string }
    /** The follower replaces the leader `from`, and then executes the write. */
    | { readonly kind: "takeover"; readonly from: string }
    /** The replica has no group, and executes the request on the empty state. Its result counts only if `isMissing` is true. */
    | { readonly kind: "empty"; readonly isMissing: Promise<boolean> }
    /** Any replica may serve the read at this level. */
    | { readonly kind: "near"; readonly level: ConsistencyLevel }
    /** Any replica may serve the read from one of these states. */
    | { readonly kind: "bounded"; readonly accepts: AcceptedState }
    /** The client has named the replica, so no other one may return the result. */
    | {
        readonly kind: "named";
        readonly level: ConsistencyLevel | undefined;
        readonly isMissing: Promise<boolean> | null;
      }
  );

/** The batcher chooses the replica. `waitMs` is the time after which it is late. */
interface BatcherTarget {
  readonly kind: "batcher";
  readonly batcher: BatcherAddress;
  readonly accepts: AcceptedState | undefined;
  readonly waitMs: number;
}

export type Target = ReplicaTarget | BatcherTarget;

/**
 * Chooses the target of the next attempt; null to give up.
 *
 * @param failed the last attempt, which had no final result; null before the first one.
 */
export type NextTarget<T = ReplicaTarget> = (
  failed: Attempt | null,
) => Promise<T | null> | T | null;

/** Returns the result of an attempt that ends after it was late; null without one. */
export type CompleteLate<T = ReplicaTarget> = (attempt: Attempt, target: T) => Completed | null;

/** Makes attempts along a route: for one request, or for a batch (src/routing/batcher/batch-execution.ts). */
export interface Attempts {
  readonly progress: RequestProgress;
  /** True if the write should get a sequence number first. */
  readonly needsSequence: boolean;
  /** True if a lost attempt at a guessed leader can be retried. */
  readonly mayGuess: boolean;
  run(route: NextTarget, completeLate?: CompleteLate): Promise<Attempt | null>;
}

/** A route with one attempt. */
export const onlyTo =
  (target: ReplicaTarget): NextTarget =>
  (failed) =>
    failed === null ? target : null;
