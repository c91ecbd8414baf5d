/** The end of an _attempt_, which sends a request to one replica. */
import type { Changes, ClientBatchResult, ClientResult } from "../protocol/client.ts";
import type { Completed, FinalResult } from "../base/result.ts";

/** The reason why no replica has responded to an attempt. */
export type NoResponse =
  /** The call has failed or timed out. A write may have been applied. */
  | "lost"
  /** The call to a batcher has failed or timed out. A write may have been applied. */
  | "batcherLost"
  /** The platform has _shed_ the call: it has thrown an error, because its object is overloaded. A write may have been applied. */
  | "shed"
  /** The platform has shed the call to a batcher. */
  | "batcherShed"
  /** A batcher _declines_ the request: it leaves the request to its edge. */
  | "declined"
  /** The request that has sent the batch was cancelled. A write may have been applied. */
  | "senderCancelled"
  /** The request was not sent, because its time was over before a batch had room for it. */
  | "notSent"
  /** The request was not sent, because too many requests wait for the replica. */
  | "overloaded"
  /** The request was not sent, because the runtime allows this Worker no further call. */
  | "callerLimit";

/** The response of a replica to one request. Without a response, only the result has a meaning. */
export interface Attempt extends Pick<ClientBatchResult, "servedBy" | "sequence" | "revision"> {
  readonly result: ClientResult | { readonly [Type in NoResponse]: { type: Type } }[NoResponse];
  readonly changes?: Changes | undefined;
  /** Set if a batcher has made a call for the request whose outcome is unknown, whatever the result is. */
  readonly mayBeApplied?: true;
  /** Set if the route has only stopped waiting for the call, which stays open. */
  readonly isLate?: true;
  /** Set with `isLate` if it is time for a follower to take over. */
  readonly isTakeoverDue?: true;
  /** Set if a relay has had no room for the call. */
  readonly isRelayBusy?: true;
  /** Set if a batcher has refused the request for its cost, and may have room for cheap ones. */
  readonly isExpensive?: true;
}

/**
 * The results that do not end a request, each with the outcome of its attempt. `WriteSafety` trusts this table, and
 * calls/failed-call.ts, which gives each failed call one of these results.
 */
const outcomes: Readonly<Record<NonFinalType, "not_applied" | "unknown">> = {
  notLeader: "not_applied",
  dropped: "not_applied",
  expired: "not_applied",
  inFlight: "not_applied",
  clockSkew: "not_applied",
  storageFull: "not_applied",
  missing: "not_applied",
  declined: "not_applied",
  notSent: "not_applied",
  overloaded: "not_applied",
  callerLimit: "not_applied",
  unknown: "unknown",
  lost: "unknown",
  batcherLost: "unknown",
  shed: "unknown",
  batcherShed: "unknown",
  senderCancelled: "unknown",
};

type NonFinalType = Exclude<Attempt["result"]["type"], FinalResult["type"]>;

export const isFinalResult = (
  result: Attempt["result"],
): result is Exclude<FinalResult, { type: "redirected" }> => !Object.hasOwn(outcomes, result.type);

/** True if a write may have taken effect, although its attempt has no result that says so. */
export const hasUnknownOutcome = ({ result, mayBeApplied }: Attempt): boolean =>
  mayBeApplied === true || (!isFinalResult(result) && outcomes[result.type] === "unknown");

/** True if the namespace of a write is deleted, and an earlier attempt could have been applied before that. */
export const mayPrecedeDeletion = ({ result, servedBy }: Attempt): boolean =>
  result.type === "missing" && servedBy.deletedAt !== undefined && result.isAfterDeletion !== true;

/** True if a replica has refused a write because the check of its token has missed a deletion. The floor may be valid. */
export const isUnchecked = ({ result }: Attempt): boolean => "isUnchecked" in result;

/** An attempt whose result no replica has given. */
export const withoutResponse = (type: NoResponse | "olderMembers"): Attempt => ({
  result: { type },
  servedBy: { replica: "", region: "", role: "none", term: 0, epoch: 0 },
  sequence: 0,
  revision: 0,
});

export const hasResponse = ({ servedBy }: Attempt): boolean => servedBy.replica !== "";

/** The attempt of one request of a batch. */
export const attemptAt = (
  { results, servedBy, sequence, revision, changes }: ClientBatchResult,
  index: number,
): Attempt => ({ result: results[index]!, servedBy, sequence, revision, changes });

/** Returns an attempt if its result ends the request; otherwise null. */
export const ifCompleted = (attempt: Attempt | null): Completed | null =>
  attempt !== null && isFinalResult(attempt.result) ? { ...attempt, result: attempt.result } : null;
