/**
 * Gives each failed call its result. attempt.ts says which results leave the outcome of a write unknown, and `WriteSafety` trusts
 * both tables. So a failure may get a result with the outcome `not_applied` only if it proves that no replica has executed the call.
 */
import { logError } from "../../protocol/error-log.ts";
import { isCallerLimit, isOverloaded } from "../../protocol/platform-errors.ts";
import { isRefusedBatch, isUnknownRequestType, RefusedCall } from "./refused-call.ts";
import { type Attempt, withoutResponse } from "../attempt.ts";

type Failure =
  /** The called object does not know the type of a request. */
  | "unknownType"
  /** The called object cannot read the call for another reason (400). */
  | "unreadable"
  /** The called object or Worker does not know the path (404). */
  | "unknownPath"
  /** The relay has no room, and has not passed the call on. */
  | "relayBusy"
  /** The caller's own runtime has not sent the call. */
  | "callerLimit"
  /** The platform has thrown an error for an overloaded object, which may have executed the call. */
  | "shed"
  /** Any other error or status, the end of the deadline, a cancellation, or a lost body. */
  | "other";

type CallType =
  /** From an edge to a replica, with one request. */
  | "alone"
  /** From an edge to a replica, with several requests. After `notSent`, the queue sends each of them alone. */
  | "batch"
  /** From an edge to a batcher. */
  | "toBatcher"
  /** From a batcher to a replica. After `declined`, each edge sends its request itself. */
  | "fromBatcher";

type Result = Parameters<typeof withoutResponse>[0];

// oxfmt-ignore
const results: Readonly<Record<Failure, Readonly<Record<CallType, Result>>>> = {
  unknownType: { alone: "olderMembers", batch: "notSent",     toBatcher: "declined",    fromBatcher: "declined" },
  unreadable:  { alone: "lost",         batch: "notSent",     toBatcher: "declined",    fromBatcher: "declined" },
  unknownPath: { alone: "lost",         batch: "lost",        toBatcher: "declined",    fromBatcher: "lost" },
  relayBusy:   { alone: "overloaded",   batch: "overloaded",  toBatcher: "batcherLost", fromBatcher: "overloaded" },
  callerLimit: { alone: "callerLimit",  batch: "callerLimit", toBatcher: "callerLimit", fromBatcher: "declined" },
  shed:        { alone: "shed",         batch: "shed",        toBatcher: "batcherShed", fromBatcher: "shed" },
  other:       { alone: "lost",         batch: "lost",        toBatcher: "batcherLost", fromBatcher: "lost" },
};

/** Logs the error of a call, and returns the attempt of each of its requests. */
export function failedAttempt(error: unknown, call: CallType): Attempt {
  logError(`a request to a ${call === "toBatcher" ? "batcher" : "replica"}`, error);
  const failure = failureOf(error);
  const attempt = withoutResponse(results[failure][call]);
  return failure === "relayBusy" ? { ...attempt, isRelayBusy: true } : attempt;
}

function failureOf(error: unknown): Failure {
  if (isUnknownRequestType(error)) return "unknownType";
  if (isRefusedBatch(error)) return "unreadable";
  if (isCallerLimit(error)) return "callerLimit";
  if (isOverloaded(error)) return "shed";
  if (!(error instanceof RefusedCall)) return "other";
  if (error.isRelayBusy) return "relayBusy";
  return error.status === 404 ? "unknownPath" : "other";
}
