/**
 * Refuses a write whose idempotency key the state machine would take for new although it was used (Y1 to Y3). The state machine finds a
 * key only among the records of the same permissions, and drops the oldest records under load.
 *
 * A refusal has the outcome `unknown` and changes nothing, so a deposed leader may make it too.
 */
import {
  type ClientCommand,
  type Command,
  endsRestore,
  isClientCommand,
  type RecordLimits,
} from "../../kv/command.ts";
import { type IdempotencyTable, mayBeDropped } from "../../kv/dedup/idempotency.ts";
import { isClientKey, type KeyUses, toUsedKey } from "../../kv/dedup/key-use.ts";
import { isUndone } from "../../kv/dedup/restored-data.ts";
import type { StateMachine } from "../../kv/state-machine.ts";
import type { ClientResult, UsedKeyResult } from "../../protocol/client.ts";

export interface RetryGuardState {
  readonly machine: Pick<StateMachine, "state" | "findRecord" | "findPrevious">;
  readonly records: Pick<IdempotencyTable, "newest">;
  readonly uses: KeyUses;
  /** The time of the next entry. */
  readonly nowMs: number;
}

/** Checks the commands of one batch, in their order. */
export class RetryGuard {
  readonly #state: RetryGuardState;
  /** The limits of each pending command that may add a record. */
  readonly #pendingLimits: RecordLimits[] = [];
  /** The request id of the first pending command of each name. */
  readonly #pendingNames = new Map<string, string>();
  /** The hashes of the pending keys, each with its request. */
  readonly #pendingRequests = new Set<string>();
  /** True if a pending restore or deletion can replace all keys, and so decides which uses count. */
  isInDoubt = false;

  constructor(state: RetryGuardState) {
    this.#state = state;
  }

  /** To be called for each command that precedes the next one, and is not applied yet. */
  addPending(command: Command): void {
    if (!isClientCommand(command)) return;
    const { idempotency, requestId, recordLimits } = command;
    this.isInDoubt ||= command.type === "deleteNamespace" || endsRestore(command);
    if (idempotency === undefined) return;
    const { hash, request } = toUsedKey(idempotency);
    if (recordLimits !== undefined) this.#pendingLimits.push(recordLimits);
    this.#pendingRequests.add(hash + request);
    if (!this.#pendingNames.has(idempotency.name))
      this.#pendingNames.set(idempotency.name, requestId);
  }

  /** The result of a command that must not be proposed; null if it may be. */
  rejectionFor({ idempotency, requestId, type }: ClientCommand): ClientResult | null {
    const { machine, records, uses, nowMs } = this.#state;
    if (!isClientKey(idempotency) || machine.findPrevious(requestId) !== null) return null;
    const key = toUsedKey(idempotency);
    const record = machine.findRecord(idempotency.name);
    if (record !== null && record.expiresMs > nowMs)
      return mayBeDropped(record, records.newest(), this.#pendingLimits) ? used("dropped") : null;
    // Callers with other permissions compete for a lock, which lets only one of them in.
    const isShared = type !== "acquireLock";
    const all = uses.find(key, nowMs).filter(([, , sender]) => isShared || sender === key.sender);
    const firstId = this.#pendingNames.get(idempotency.name);
    const isPendingElsewhere =
      isShared && firstId === undefined && this.#pendingRequests.has(key.hash + key.request);
    if (this.isInDoubt && (all.length > 0 || isPendingElsewhere)) return { type: "dropped" };
    const kept = all.filter((use) => !isUndone(use, machine.state));
    if (kept.length > 0)
      return used(kept.some(([, , sender]) => sender === key.sender) ? "dropped" : "otherSender");
    if (firstId === undefined) return isPendingElsewhere ? used("otherSender") : null;
    const isSafe = firstId === requestId || !mayBeDropped(null, null, this.#pendingLimits);
    return isSafe ? null : { type: "dropped" };
  }
}

const used = (cause: UsedKeyResult["cause"]): UsedKeyResult => ({
  type: "reused",
  afterRestore: "unknown",
  cause,
});
