/**
 * Decides which attempts of an isolate share a call (docs/internals/edge-rules.md, W8). A call has one target and one set of flags,
 * so only attempts that would have the same ones alone get the same queue (queue.ts).
 */
import type { ClientRequest } from "../../protocol/client.ts";
import { isBoundedRead } from "../../protocol/request-types.ts";
import { isClientCommand } from "../../kv/command.ts";
import { isBatchable, isLarge } from "../calls/batchable.ts";
import { kindOf, type RequestKind } from "../known/request-kind.ts";
import type { ReplicaTarget } from "./route.ts";

/** The properties that all attempts in one queue have in common. */
export interface CallTerms {
  /** The replica, and what it is asked to do. */
  readonly path: string;
  /** True for retries, hedges and takeovers. They have their own queues, so that new requests cannot delay or displace them. */
  readonly isFollowUp: boolean;
  /** The flag of the batch: see `Permit`. It means nothing for a read, so later reads can travel with ambiguous writes. */
  readonly isFirstAttempt: boolean;
  /** The kind of a bounded read; otherwise null. In a batch with other kinds, such a read would wait for the leader. */
  readonly boundedKind: RequestKind | null;
}

/** Returns null if the attempt needs a call of its own. */
export function termsOf(
  target: ReplicaTarget,
  request: ClientRequest,
  { isFollowUp, isFirstAttempt }: Pick<CallTerms, "isFollowUp" | "isFirstAttempt">,
): CallTerms | null {
  const path = pathOf(target);
  if (path === null || !isBatchable(request) || isLarge(request)) return null;
  return {
    path,
    isFollowUp,
    isFirstAttempt: isClientCommand(request) ? isFirstAttempt : !isFollowUp,
    boundedKind: isBoundedRead(request) ? kindOf(request, request.accepts) : null,
  };
}

function pathOf(target: ReplicaTarget): string | null {
  const { kind, replica } = target;
  if (kind === "hedge") return `${replica} via ${target.via}`;
  if (kind === "takeover") return `${replica} from ${target.from}`;
  if (kind === "empty") return `${replica} empty`;
  return kind === "named" ? null : replica;
}

export const queueNameOf = ({ path, isFollowUp, isFirstAttempt, boundedKind }: CallTerms): string =>
  `${path} ${isFollowUp} ${isFirstAttempt} ${boundedKind}`;
