/**
 * Refuses a write to the key of a held lock, which would end the lock (U1, U2). The log gets an operation that every release
 * refuses, so retries get the recorded refusal. A deletion passes. So does a write that names the lock, and the release of that
 * lock then leaves the key alone (U4).
 *
 * The leader decides from its applied state. If a pending command may change that decision, the write waits until it is applied.
 */
import { receiptKey } from "../../kv/appends.ts";
import {
  type ClientCommand,
  type Command,
  endsRestore,
  isClientCommand,
  type PutCommand,
  refusedOperation,
  type ReleaseLockCommand,
  type TransactionCommand,
  type TransactionOperation,
} from "../../kv/command.ts";
import { isConditionMet } from "../../kv/condition.ts";
import { tokenOfLease } from "../../kv/locks.ts";
import type { StateMachine } from "../../kv/state-machine.ts";
import type { Row } from "../../kv/table.ts";
import type { Raft } from "../../raft/raft.ts";
import type { StateStorage } from "../ports.ts";
import type { ExpirySweeper } from "./expiry.ts";
import { commandsAfter, mayChange } from "./listed-ranges.ts";
import { isLockKey } from "./lock-key.ts";

export interface LockedKeysPorts {
  readonly raft: Pick<Raft, "log" | "role" | "term">;
  readonly machine: StateMachine;
  readonly state: Pick<StateStorage, "table">;
  readonly sweeper: Pick<ExpirySweeper, "nowMs">;
}

export class LockedKeys {
  readonly #ports: LockedKeysPorts;
  /** The log index of the last pending acquisition of each key, in rising order. It saves other writes from decoding the log. */
  readonly #acquisitions = new Map<string, number>();
  /** The term in which this leader has searched the entries of earlier terms. */
  #term: number | null = null;
  /** The entries up to this index were too large to search, or end a restore, so they may make any key a lock. */
  #unsearchedIndex = 0;

  constructor(ports: LockedKeysPorts) {
    this.#ports = ports;
  }

  /** True if an entry that is not applied yet may acquire a lock. */
  get mayAcquire(): boolean {
    this.#update();
    return this.#acquisitions.size > 0 || this.#hasUnsearched;
  }

  /** To be called with the commands of each entry after its proposal. */
  addPending(commands: readonly Command[]): void {
    const { role, log } = this.#ports.raft;
    for (const command of role === "leader" ? commands : []) {
      if (isClientCommand(command) && endsRestore(command)) this.#unsearchedIndex = log.last.index;
      if (command.type !== "acquireLock") continue;
      this.#acquisitions.delete(command.key);
      this.#acquisitions.set(command.key, log.last.index);
    }
  }

  /** Returns the commands as they are to be logged, up to the first one that must wait. The caller must propose them without an await. */
  guard(commands: readonly ClientCommand[]): readonly ClientCommand[] {
    const { raft, machine } = this.#ports;
    const end = commands.findIndex(endsRestore);
    // A restore can make any key a lock.
    if (end !== -1 && end < commands.length - 1) return this.guard(commands.slice(0, end + 1));
    const usesLock = commands.some(({ type }) => type === "acquireLock" || type === "releaseLock");
    if (!this.mayAcquire && !usesLock && !machine.hasLeases) return commands;
    const logged: ClientCommand[] = [];
    const acquired = new Set<string>();
    let inLog: readonly Command[] | null | undefined;
    for (const command of commands) {
      // The recorded result of a retry is matched with its operations.
      const keys = machine.findPrevious(command.requestId) === null ? writtenKeysOf(command) : [];
      const locks = this.#locksAmong(keys);
      const mayGetLock = (key: string): boolean =>
        !locks.has(key) &&
        (acquired.has(key) || this.#acquisitions.has(key) || this.#hasUnsearched);
      if (keys.some(mayGetLock)) break;
      if (locks.size > 0) {
        inLog ??= commandsAfter(machine.state.appliedIndex, raft);
        const pending = inLog && [...inLog, ...logged];
        if (pending === null || [...locks].some((lock) => this.#mayEnd(lock, pending))) break;
      }
      if (command.type === "acquireLock") acquired.add(command.key);
      if (command.type === "releaseLock") logged.push(this.#guardRelease(command));
      else logged.push(locks.size === 0 ? command : withRefusals(command, locks));
    }
    return logged;
  }

  /** If a value has replaced the lock, the release gets a key that never has a value. It finds the lease by the lock's name. */
  #guardRelease(command: ReleaseLockCommand): ReleaseLockCommand {
    const { key, token } = command;
    const row = this.#ports.state.table.get(key);
    const isReplaced =
      row?.createRevision === token &&
      row.modRevision !== token &&
      tokenOfLease(row.lease ?? "") !== token;
    return isReplaced ? { ...command, key: receiptKey } : command;
  }

  /** Returns the rows of those keys that are locks in the applied state. A lock's lease can have other keys too. */
  #locksAmong(keys: readonly string[]): Map<string, Row> {
    const { machine, state } = this.#ports;
    const locks = new Map<string, Row>();
    for (const key of machine.hasLeases ? keys : []) {
      const row = state.table.get(key);
      if (row !== null && isLockKey(key, row)) locks.set(key, row);
    }
    return locks;
  }

  /** True if a lock may expire, or if a pending command may release it or change its key. */
  #mayEnd([key, { lease }]: readonly [string, Row], pending: readonly Command[]): boolean {
    const { machine, state, sweeper } = this.#ports;
    if (machine.isExpired(key, sweeper.nowMs)) return true;
    return pending.some((step) => {
      if (step.type === "tick") return machine.isExpired(key, step.nowMs);
      if (step.type === "acquireLock" || step.type === "renewLock") return false;
      if (onlyCreates(step)) return false;
      if (step.type === "revoke") return step.lease === lease;
      if (step.type === "releaseLock") return state.table.get(step.key)?.lease === lease;
      return mayChange(step, { from: key, to: `${key}\0` }, true);
    });
  }

  get #hasUnsearched(): boolean {
    return this.#unsearchedIndex > this.#ports.machine.state.appliedIndex;
  }

  /** Forgets the acquisitions that are applied, and finds those of earlier terms. */
  #update(): void {
    const { raft, machine } = this.#ports;
    const { appliedIndex } = machine.state;
    if (this.#term !== raft.term) {
      this.#term = raft.term;
      this.#acquisitions.clear();
      const inherited = commandsAfter(appliedIndex, raft);
      this.#unsearchedIndex = inherited === null ? raft.log.last.index : 0;
      this.addPending(inherited ?? []);
    }
    for (const [key, index] of this.#acquisitions) {
      if (index > appliedIndex) break;
      this.#acquisitions.delete(key);
    }
  }
}

const writingTypes: ReadonlySet<string> = new Set([
  "put",
  "touch",
  "increment",
  "limitedIncrement",
]);

const writtenKeyOf = (step: ClientCommand | TransactionOperation): string | null =>
  "key" in step && writingTypes.has(step.type) ? step.key : null;

const onlyCreates = (command: Command): boolean =>
  command.type === "put" && command.condition?.type === "absent";

/** The keys whose values a command may overwrite, or delete as a lock. */
function writtenKeysOf(command: ClientCommand): string[] {
  if (command.type === "releaseLock") return [command.key];
  const steps = command.type === "transaction" ? [...command.then, ...command.else] : [command];
  return onlyCreates(command) ? [] : steps.flatMap((step) => writtenKeyOf(step) ?? []);
}

function withRefusals(command: ClientCommand, locks: ReadonlyMap<string, Row>): ClientCommand {
  if (command.type === "put") return guardPut(command, locks.get(command.key)!);
  return command.type === "transaction" ? guardTransaction(command, locks) : command;
}

/** A put names a lock by its revision. But so does an update that has only read the key, and it keeps the lease. */
function guardPut(command: PutCommand, lock: Row): ClientCommand {
  const { condition, expiry, requestId, floor, timeFloor, idempotency, recordLimits } = command;
  if (condition !== undefined && !isConditionMet(condition, lock)) return command;
  const keepsLease = expiry?.type === "lease" && expiry.lease === lock.lease;
  if (condition?.type === "revision" && !keepsLease) return command;
  return {
    type: "transaction",
    if: [],
    then: [refusedOperation],
    else: [],
    requestId,
    floor,
    ...(timeFloor && { timeFloor }),
    ...(idempotency && { idempotency }),
    ...(recordLimits && { recordLimits }),
  };
}

/** A transaction names a lock by its fencing token. A condition on the revision shows only that the key was read. */
function guardTransaction(
  command: TransactionCommand,
  locks: ReadonlyMap<string, Row>,
): TransactionCommand {
  const refused = new Set<string | null>(locks.keys());
  for (const { key, condition } of command.if)
    if (condition.type === "created" && condition.revision === locks.get(key)?.createRevision)
      refused.delete(key);
  const guard = (branch: readonly TransactionOperation[]): TransactionOperation[] =>
    branch.map((each) => (refused.has(writtenKeyOf(each)) ? refusedOperation : each));
  return { ...command, then: guard(command.then), else: guard(command.else) };
}
