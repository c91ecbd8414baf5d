/**
 * Keeps a new restore from discarding one that is in progress.
 *
 * A namespace stages one restore at a time, and in the state machine a new restore discards the present one
 * (kv/staging/restores.ts). Replicas of all releases must agree on that, so the leader refuses the new restore before
 * the proposal. It lets the new restore begin once the present one has been idle for `stalledRestoreMs`.
 */
import type { ClientCommand, OpenPieceCommand } from "../../kv/command.ts";
import { type RestoreTable, restoreTimeoutMs } from "../../kv/staging/restores.ts";

/** A restore without a command for this long, in ms, may be discarded by a new one. The CLI retries for twice as long. */
const stalledRestoreMs = 60_000;

/** True for the first command of a restore whose sender understands a refusal. */
export const beginsGuardedRestore = (command: ClientCommand): command is OpenPieceCommand =>
  command.type === "openPiece" && command.piece === 1 && command.ifIdle === true;

export class RestoreGuard {
  readonly #restores: RestoreTable;
  /** The admitted commands that are not applied yet. */
  readonly #inFlight = new Set<ClientCommand>();

  constructor(restores: RestoreTable) {
    this.#restores = restores;
  }

  /**
   * Returns the time that a restore has to wait at least, in ms. If that is 0, the command counts as in flight until
   * `release` is called.
   */
  admit(command: OpenPieceCommand, nowMs: number): number {
    const waitMs = this.#waitMs(command.restore, nowMs);
    if (waitMs === 0) this.#inFlight.add(command);
    return waitMs;
  }

  release(commands: readonly ClientCommand[]): void {
    for (const command of commands) this.#inFlight.delete(command);
  }

  #waitMs(name: string, nowMs: number): number {
    const isOther = (each: ClientCommand): boolean => "restore" in each && each.restore !== name;
    if ([...this.#inFlight].some(isOther)) return stalledRestoreMs;
    const present = this.#restores.get();
    if (present?.type !== "staging" || present.name === name) return 0;
    const idleMs = nowMs - (present.dueMs - restoreTimeoutMs);
    // A clock that was far ahead must not block restores until real time has caught up.
    return Math.abs(idleMs) < stalledRestoreMs ? stalledRestoreMs - Math.max(0, idleMs) : 0;
  }
}
