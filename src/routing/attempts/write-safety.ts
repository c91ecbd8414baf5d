/**
 * Decides what is safe for one write: its floor, whether it may have been applied, whether a result counts, and whether it may
 * create its namespace (docs/internals/edge-rules.md, O3 to O5 and W1). This class has no I/O and no clock, and test/model/floors
 * calls it in every order. So the timing of attempts, guesses and hedges cannot apply a write twice.
 *
 * A write is _ambiguous_ while an attempt is open, and for ever after an attempt without a known outcome (attempt.ts): the write
 * may have taken effect, or may do so later. A refusal of another attempt does not change that.
 *
 * Invariants:
 *
 * - The floor never changes while the write is ambiguous. With a later floor, a replica that has forgotten the
 *   result would apply the write again.
 * - A client that retries by its request id owns the time floor. The edge neither adds nor drops one for it, because
 *   the client's other requests would not know that. It adds no sequence number to that time either: the client may have
 *   retried already. For the same reason, the edge never raises the sequence number of such a client.
 */
import { assert } from "../../assert.ts";
import { type ClientCommand, expiredFloor } from "../../kv/command.ts";
import {
  type Attempt,
  hasResponse,
  hasUnknownOutcome,
  isFinalResult,
  mayPrecedeDeletion,
} from "../attempt.ts";
import type { WriteDraft } from "../../base/draft.ts";
import type { Completed } from "../../base/result.ts";
import { isWithoutGroup } from "../../protocol/client.ts";

export interface Floor {
  readonly sequence: number;
  /** The time floor, as Unix time in ms. */
  readonly notBeforeMs?: number | undefined;
}

export interface Write {
  readonly draft: WriteDraft;
  /** The id of the draft, or a new one if the draft has none. */
  readonly requestId: string;
  /** True if replicas must not create the namespace for this write. */
  readonly mustExist: boolean;
}

/** Immutable, so that a model can keep and compare it. */
export interface SafetyState {
  /** Null until the first attempt, unless the client has sent a floor. */
  readonly floor: Floor | null;
  /** True if an attempt has ended without a known outcome, in this request or in an earlier one of the client. */
  readonly hasLostAttempt: boolean;
  readonly openAttempts: number;
}

/** The permission to send a write once. */
export interface Permit {
  readonly command: ClientCommand;
  /** True if no earlier attempt can have taken effect, or can still do so. */
  readonly isFirstAttempt: boolean;
}

export class WriteSafety {
  readonly write: Write;
  /** True if the floor can only be a sequence number that the isolate knows. */
  readonly needsKnownSequence: boolean;
  readonly #mayChooseTime: boolean;
  /** The `KV-Sequence` of a client that owns the floor. */
  readonly #clientSequence: number | undefined;
  #state: SafetyState;

  constructor(write: Write, state?: SafetyState) {
    const { requestId, idempotency, seenSequence, floor, notBeforeMs } = write.draft;
    const isOwn = requestId === undefined || idempotency !== undefined;
    this.write = write;
    this.#clientSequence = isOwn ? undefined : seenSequence;
    const sequence = floor ?? this.#clientSequence ?? (notBeforeMs === undefined ? null : 0);
    // Without `mustExist`, only a sequence number keeps a late attempt from creating a deleted namespace again.
    this.#mayChooseTime = isOwn && sequence === null && write.mustExist;
    this.needsKnownSequence = sequence === null && !this.#mayChooseTime;
    this.#state = state ?? {
      floor: sequence === null ? null : { sequence, notBeforeMs },
      hasLostAttempt: floor !== undefined,
      openAttempts: 0,
    };
  }

  get state(): SafetyState {
    return this.#state;
  }

  /** False if a failure may have the outcome `not_applied`. */
  get isAmbiguous(): boolean {
    return this.#state.hasLostAttempt || this.#state.openAttempts > 0;
  }

  /**
   * Opens an attempt. That is safe at any moment before the request has its result.
   *
   * @param offer a sequence number that the group has reached, and any time. The write takes them if its floor is still free.
   */
  begin(offer: Floor): Permit {
    const isFirstAttempt = !this.isAmbiguous;
    let { floor } = this.#state;
    const hasOwnTime = this.#mayChooseTime && floor?.notBeforeMs !== undefined;
    if (floor === null || (hasOwnTime && isFirstAttempt))
      floor = this.#mayChooseTime ? offer : { sequence: offer.sequence };
    this.#state = { ...this.#state, floor, openAttempts: this.#state.openAttempts + 1 };
    return { command: this.#commandWith(floor), isFirstAttempt };
  }

  /** Closes an attempt. */
  end(attempt: Attempt): void {
    const { floor, hasLostAttempt, openAttempts } = this.#state;
    assert(openAttempts > 0, "an attempt ends once");
    this.#state = {
      floor,
      hasLostAttempt: hasLostAttempt || hasUnknownOutcome(attempt),
      openAttempts: openAttempts - 1,
    };
  }

  /**
   * False if the result of a closed attempt must not end the request. A replica without a group records no result, so another
   * attempt could still apply the write.
   */
  counts(attempt: Attempt): boolean {
    const hasNoGroup = hasResponse(attempt) && isWithoutGroup(attempt.servedBy);
    return !(isFinalResult(attempt.result) && hasNoGroup && this.isAmbiguous);
  }

  /** True if a result is a refusal that needs the outcome `unknown`, because another attempt can still apply the write. */
  isRefusalInDoubt({ result }: Completed): boolean {
    const isRefusal = result.type !== "replayed" && !("afterRestore" in result);
    return isRefusal && isUnrecorded(result) && this.isAmbiguous;
  }

  /** True if a replica has refused the floor of the client, and the client can safely choose another one. */
  isClientFloorRefused(attempt: Attempt): boolean {
    const isRefused = attempt.result.type === "expired" || mayPrecedeDeletion(attempt);
    return isRefused && !this.isAmbiguous && this.#mayBeRetried(attempt);
  }

  /** Takes the sequence number of a replica that has refused the floor, if that is safe. Returns whether it has done so. */
  raiseFloor(attempt: Attempt): boolean {
    if (attempt.result.type !== "expired" || !this.#isOnlySender(attempt)) return false;
    this.#state = { ...this.#state, floor: { sequence: attempt.sequence } };
    return true;
  }

  /** True if the write may create its namespace after the result `missing`. Otherwise it could bring deleted data back. */
  mayCreate(attempt: Attempt): boolean {
    return !mayPrecedeDeletion(attempt) || this.#isOnlySender(attempt);
  }

  /** True if no attempt of this request, or of a retry by its client, can have taken effect. */
  #isOnlySender(attempt: Attempt): boolean {
    return !this.isAmbiguous && !this.#mayBeRetried(attempt);
  }

  /** If no write has followed the client's sequence number, then no retry of this one has. */
  #mayBeRetried({ sequence }: Attempt): boolean {
    const hasClientTime = this.write.draft.notBeforeMs !== undefined;
    return hasClientTime || (this.#clientSequence ?? sequence) !== sequence;
  }

  #commandWith({ sequence, notBeforeMs }: Floor): ClientCommand {
    const { notBeforeMs: _, seenSequence: __, ...draft } = this.write.draft;
    const command = { ...draft, requestId: this.write.requestId, floor: sequence };
    if (notBeforeMs === undefined) return command;
    return { ...command, floor: expiredFloor, timeFloor: { notBeforeMs, sequence } };
  }
}

/**
 * True for the final results that the leader does not record under the request id. Another attempt applies the write if it
 * arrives after their cause has passed: after a restore has removed the `Idempotency-Key`, or a restore or an upgrade has ended.
 */
export const isUnrecorded = ({ type }: Completed["result"]): boolean =>
  type === "reused" || type === "replayed" || type === "otherRestore" || type === "olderMembers";
