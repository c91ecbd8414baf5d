/**
 * Chooses the fields by which replicas apply all attempts of a write at most once (docs/internals/raft-rules.md, "Floors").
 *
 * Invariants:
 *
 * - The floor never changes while the write is ambiguous (progress.ts). With a later floor, a replica that has forgotten the
 *   result would apply the write again.
 * - A client that retries by its request id owns the time floor. The edge neither adds nor drops one for it, because
 *   the client's other requests would not know that. It adds no sequence number to that time either: the client may have
 *   retried already. For the same reason, the edge never raises the sequence number of such a client.
 */
import { type ClientCommand, expiredFloor } from "../../../kv/command.ts";
import { Problem } from "../../problem.ts";
import { timeFloorMarginMs } from "../../request/retry.ts";
import { type Attempt, hasResponse, mayPrecedeDeletion } from "../attempt.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import type { WriteDraft } from "../draft.ts";
import type { KnownGroup } from "../known/known-group.ts";
import type { RequestProgress } from "./progress.ts";

/** Half of the writes whose retries replicas recognise (kv/dedup/dedup-window.ts). */
const halfWindow = 16_384;

/** No group executes half a window of writes in this time, in ms. */
const recentMs = 5000;

/** A group that has had less than half a window of writes is unlikely to fill the window in this time, in ms. */
const quietMs = 60_000;

export class WriteFloor {
  readonly #known: KnownGroup;
  readonly #draft: WriteDraft;
  readonly #progress: RequestProgress;
  readonly #requestId: string;
  /** Null until the first attempt, unless the client has sent a floor. */
  #sequence: number | null;
  #notBeforeMs: number | undefined;
  readonly #mayChooseTime: boolean;
  /** The `KV-Sequence` of a client that owns the floor. */
  readonly #clientSequence: number | undefined;

  constructor(group: ReplicaGroupClient, draft: WriteDraft, progress: RequestProgress) {
    this.#known = group.known;
    this.#draft = draft;
    this.#progress = progress;
    this.#requestId = draft.requestId ?? crypto.randomUUID();
    const isOwn = draft.requestId === undefined || draft.idempotency !== undefined;
    this.#clientSequence = isOwn ? undefined : draft.seenSequence;
    this.#sequence =
      draft.floor ?? this.#clientSequence ?? (draft.notBeforeMs === undefined ? null : 0);
    this.#notBeforeMs = draft.notBeforeMs;
    // Without `mustExist`, only a sequence number keeps a late attempt from creating a deleted namespace again.
    this.#mayChooseTime = isOwn && this.#sequence === null && group.creator !== null;
  }

  /** True if the write should get a sequence number first. Otherwise the retry of a lost attempt would probably expire. */
  get needsSequence(): boolean {
    const { floor, notBeforeMs } = this.#draft;
    if ((floor ?? this.#clientSequence ?? notBeforeMs) !== undefined || this.#mayChooseTime)
      return false;
    const { sequence, sequenceAgeMs, leader } = this.#known;
    if (leader.presence === "missing") return false;
    return sequenceAgeMs > ((sequence ?? 0) < halfWindow ? quietMs : recentMs);
  }

  /** Returns the command for the next attempt. */
  nextCommand(): ClientCommand {
    const hasOwnTime = this.#mayChooseTime && this.#notBeforeMs !== undefined;
    if (this.#sequence === null || (hasOwnTime && !this.#progress.isAmbiguous)) this.#choose();
    const { notBeforeMs: _, seenSequence: __, ...draft } = this.#draft;
    const command = { ...draft, requestId: this.#requestId, floor: this.#sequence! };
    if (this.#notBeforeMs === undefined) return command;
    const timeFloor = { notBeforeMs: this.#notBeforeMs, sequence: command.floor };
    return { ...command, floor: expiredFloor, timeFloor };
  }

  #choose(): void {
    const { sequence, sequenceAgeMs } = this.#known;
    const isRecent = sequenceAgeMs <= recentMs;
    this.#sequence = sequence ?? 0;
    if (this.#mayChooseTime)
      this.#notBeforeMs = isRecent ? undefined : Date.now() - timeFloorMarginMs;
  }

  /**
   * Takes the sequence number of a replica that has refused the floor, and returns whether it has done so. Two such
   * refusals in a row show an overloaded group, so the second one stands.
   *
   * @throws Problem if the refused floor is the client's.
   */
  raise(attempt: Attempt, previous: Attempt | null): boolean {
    const { result, sequence, servedBy } = attempt;
    if (this.#progress.isAmbiguous) return false;
    const isExpired = result.type === "expired";
    // After a rebuild, a batcher can have given the isolate a sequence number of the old epoch.
    if (isExpired && sequence < this.#sequence!) this.#known.setSequence(sequence);
    // If no write has followed the client's sequence number, then no retry of this one has.
    const mayBeRetried =
      this.#draft.notBeforeMs !== undefined || (this.#clientSequence ?? sequence) !== sequence;
    if (mayBeRetried && (isExpired || mayPrecedeDeletion(attempt))) throw floorRefused(sequence);
    if (!isExpired) return false;
    // A batcher of release 0.7 refuses a floor without asking a replica, and each deletion of the namespace makes all floors too old.
    const isSecond =
      previous?.result.type === "expired" &&
      hasResponse(previous) &&
      previous.servedBy.deletedAt === servedBy.deletedAt;
    if (isSecond) return false;
    this.#sequence = sequence;
    this.#notBeforeMs = undefined;
    return true;
  }
}

const floorRefused = (sequence: number): Problem =>
  new Problem(
    "bad_time_floor",
    "the leader cannot use this time_floor or KV-Sequence: send the write again without time_floor, and with the KV-Sequence of this response",
    { headers: { "KV-Sequence": String(sequence) } },
  );
