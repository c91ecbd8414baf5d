/**
 * Replaces all keys of a namespace at one revision. A restore _stages_ the new keys beside the present
 * ones, which stay in use until the end. The client sends its export in _pieces_, one request each, and the
 * edge turns a piece into these commands:
 *
 * 1. `openPiece` makes the request's _restore session_ the only one that may add to the piece. It returns
 *    the progress of earlier attempts, so that a retry continues after them.
 * 2. `stageKeys` adds keys, as often as needed.
 * 3. `endPiece` completes the piece. After the last one, the staged keys replace the present ones if their
 *    number is the announced total. Otherwise the restore is discarded.
 *
 * A tick discards a restore that has not continued for `restoreTimeoutMs`, and so does a new restore.
 * The leader holds a new restore back while the present one is active (replica/writes/restore-guard.ts).
 *
 * Invariant: all staged keys have the revision `base + 1`, which is chosen at the beginning, in the next
 * range of revisions (epochs.ts). The restore is refused if the namespace has reached that range
 * meanwhile, because its revision must not decrease.
 */

import type {
  BeginPieceCommand,
  OpenPieceCommand,
  EndPieceCommand,
  KeyCounts,
  PieceProgress,
  StageKeysCommand,
} from "../command.ts";
import { firstRevisionAfterRestore } from "../epochs.ts";
import { maxLeases } from "../leases.ts";
import { type ExecutionResult, type RestoreResult, refusedResult } from "../result.ts";
import type { LeaseDurations, Row } from "../table.ts";
import type { Uploads } from "./uploads.ts";

export type Restore = StagingRestore | FinishedRestore;

export interface StagingRestore {
  readonly type: "staging";
  /** The name of the restore, which the client chooses. */
  readonly name: string;
  /** The piece that is being received, counted from 1, or that was received last. */
  readonly piece: number;
  /** The request that may add to the piece. Later attempts take over from earlier ones. */
  readonly session: string;
  readonly progress: PieceProgress;
  /** The keys of the pieces before. */
  readonly earlier: KeyCounts;
  /** The keys of the piece; null until it is complete. */
  readonly current: KeyCounts | null;
  /** The last revision before those of the restore. */
  readonly base: number;
  /** The time at which the restore is discarded unless it continues, as Unix time in ms. */
  readonly dueMs: number;
  /**
   * The staged leases. Left out if the restore leaves the leases as they are. This is a list,
   * because replicas refuse a message with an object of so many properties.
   */
  readonly leases?: LeaseDurations;
  /** See `PastRestore.source`. Left out if some replicas did not know it when the restore began. */
  readonly source?: number | null;
}

/** A completed restore, which is kept for a client that has lost the response to its last piece. */
export interface FinishedRestore extends Pick<StagingRestore, "name" | "piece" | "dueMs"> {
  readonly type: "finished";
  readonly result: RestoreResult;
}

/** Stores a restore, and its keys apart from the present ones. */
export interface RestoreTable {
  /** The restore that was saved last; null if there is none. */
  get(): Restore | null;
  put(restore: Restore): void;
  /** Stores a new restore, which has no staged keys yet. */
  begin(restore: Restore): void;
  stageKeys(rows: readonly (readonly [key: string, row: Row])[]): void;
  getStaged(key: string): Row | null;
  /** Returns the first staged keys. */
  listStaged(limit: number): readonly string[];
  /** Replaces all present keys by the staged ones, without writing them again. */
  install(): void;
  /** Deletes the restore and its staged keys. */
  delete(): void;
}

/** The time that a restore waits for its next keys, in ms. */
export const restoreTimeoutMs = 15 * 60_000;

const noKeys: KeyCounts = { imported: 0, leased: 0, expired: 0 };
const noProgress: PieceProgress = { lines: 0, digest: "" };

const sumOf = (a: KeyCounts, b: KeyCounts): KeyCounts => ({
  imported: a.imported + b.imported,
  leased: a.leased + b.leased,
  expired: a.expired + b.expired,
});

const keysIn = ({ imported, leased, expired }: KeyCounts): number => imported + leased + expired;

/** Manages the restore of a namespace, of which there is one at a time. */
export class Restores {
  readonly #table: RestoreTable;
  readonly #uploads: Uploads;
  /** The cached restore; undefined until it is read. */
  #restore: Restore | null | undefined;

  constructor(table: RestoreTable, uploads: Uploads) {
    this.#table = table;
    this.#uploads = uploads;
  }

  /**
   * The next time at which a tick has a restore to discard, as Unix time in ms; null if there is
   * none.
   */
  get nextDueMs(): number | null {
    return this.#current?.dueMs ?? null;
  }

  /** Forgets the cached restore. Must be called after a snapshot has replaced the stored state. */
  reset(): void {
    this.#restore = undefined;
  }

  /**
   * Begins a piece, or continues it after an interrupted attempt. The first piece begins a restore.
   */
  beginPiece(
    command: BeginPieceCommand | OpenPieceCommand,
    revision: number,
    nowMs: number,
  ): ExecutionResult {
    const { restore: name, piece, session } = command;
    const restore = this.#current;
    const dueMs = nowMs + restoreTimeoutMs;
    const isSame = restore?.name === name;
    if (isSame && restore.type === "finished" && piece > 1 && piece === restore.piece) {
      return { type: "restoreFinished", result: restore.result };
    }
    // An edge of release 0.2 may have begun the restore, and skipped the keys with leases.
    const leases = command.type === "openPiece" ? { leases: [] } : {};
    if (isSame && restore.type === "staging") {
      const { earlier, current } = restore;
      if (piece === restore.piece) {
        // No digest shows yet whether this attempt sends the same export.
        const isNew = piece === 1 && restore.progress.lines === 0 && "source" in restore;
        const source = isNew ? { source: null, ...sourceOf(command) } : {};
        this.#save({ ...leases, ...restore, ...source, session, current: null, dueMs });
        return { type: "pieceBegun", ...restore.progress };
      }
      if (piece === restore.piece + 1 && current !== null) {
        const progress = { progress: noProgress, earlier: sumOf(earlier, current), current: null };
        this.#save({ ...leases, ...restore, ...progress, piece, session, dueMs });
        return { type: "pieceBegun", ...noProgress };
      }
    }
    if (piece !== 1) return { type: "wrongPiece", expected: this.#expectedPiece(name) };
    this.discard(nowMs);
    const canJumpShort = command.type === "openPiece" && command.canJumpShort === true;
    this.#restore = {
      type: "staging",
      name,
      piece,
      session,
      progress: noProgress,
      earlier: noKeys,
      current: null,
      base: firstRevisionAfterRestore(revision, canJumpShort),
      dueMs,
      ...leases,
      ...sourceOf(command),
    };
    this.#table.begin(this.#restore);
    return { type: "pieceBegun", ...noProgress };
  }

  stageKeys({ session, keys, progress }: StageKeysCommand, nowMs: number): ExecutionResult {
    const restore = this.#restoreOf(session);
    if (restore === null) return refusedResult("no_restore");
    const uploads = keys.flatMap(({ large }) => large ?? []);
    if (!uploads.every((large) => this.#uploads.isComplete(large)))
      return refusedResult("no_upload");
    const leases = withLeases(restore, keys);
    if (leases === null) return refusedResult("too_many_leases");
    for (const { upload } of uploads) this.#uploads.reserve(upload);
    const modRevision = restore.base + 1;
    const revisions = { createRevision: modRevision, modRevision, version: 1 };
    this.#table.stageKeys(
      keys.map(({ key, value, contentType, metadata = null, large = null, ...expiry }) => {
        const { expiresMs = null, lease } = expiry;
        const attributes = { contentType, metadata, expiresMs, lease: lease?.id ?? null };
        return [key, { value, large, ...attributes, ...revisions }];
      }),
    );
    this.#save({ ...restore, ...leases, progress, dueMs: nowMs + restoreTimeoutMs });
    return { type: "staged" };
  }

  /**
   * Completes a piece. After the last one, checks the number of keys: if it returns `keysReplaced`,
   * the caller must install the restore.
   */
  endPiece(
    { session, counts, total, canJumpShort }: EndPieceCommand,
    revision: number,
    nowMs: number,
  ): ExecutionResult {
    const restore = this.#restoreOf(session);
    if (restore === null) return refusedResult("no_restore");
    const all = sumOf(restore.earlier, counts);
    if (total === null) {
      // No session may add to a complete piece.
      this.#save({ ...restore, session: "", current: counts, dueMs: nowMs + restoreTimeoutMs });
      return { type: "pieceEnded", keys: keysIn(all) };
    }
    if (keysIn(all) !== total) {
      this.discard(nowMs);
      return { type: "wrongCount", keys: keysIn(all) };
    }
    // A rebuild or a restore by an older edge has used the revisions meanwhile.
    const isBaseUnused = (isShort: boolean): boolean =>
      firstRevisionAfterRestore(revision, isShort) === restore.base;
    if (!isBaseUnused(false) && !isBaseUnused(canJumpShort === true)) {
      this.discard(nowMs);
      return refusedResult("no_restore");
    }
    return { type: "keysReplaced", ...all, revision: restore.base + 1 };
  }

  /**
   * Replaces all keys by the staged ones. Returns the restore, whose leases must replace the present
   * ones.
   */
  install(result: RestoreResult, nowMs: number): StagingRestore {
    const restore = this.#current as StagingRestore;
    const { name, piece } = restore;
    this.#table.install();
    this.#uploads.releaseReserved("used", null);
    // A restore of one piece can be retried as a whole, so its result need not be kept.
    if (piece === 1) this.#restore = null;
    else this.#save({ type: "finished", name, piece, result, dueMs: nowMs + restoreTimeoutMs });
    return restore;
  }

  discardSession(session: string, nowMs: number): void {
    if (this.#restoreOf(session) !== null) this.discard(nowMs);
  }

  discard(nowMs: number): void {
    if (this.#current === null) return;
    this.#table.delete();
    this.#uploads.releaseReserved("retired", nowMs);
    this.#restore = null;
  }

  get #current(): Restore | null {
    if (this.#restore === undefined) this.#restore = this.#table.get();
    return this.#restore;
  }

  #save(restore: Restore): void {
    this.#restore = restore;
    this.#table.put(restore);
  }

  /** The restore to which a session may add; null if it has ended or another has taken over. */
  #restoreOf(session: string): StagingRestore | null {
    const restore = this.#current;
    return restore?.type === "staging" && restore.session === session ? restore : null;
  }

  #expectedPiece(name: string): number {
    const restore = this.#current;
    if (restore?.type !== "staging" || restore.name !== name) return 1;
    return restore.piece + (restore.current === null ? 0 : 1);
  }
}

const sourceOf = (command: BeginPieceCommand | OpenPieceCommand): Pick<StagingRestore, "source"> =>
  command.type === "openPiece" && command.recordsSource === true
    ? { source: command.source ?? null }
    : {};

/** Adds the leases of keys to those of a restore. Returns null if there are too many. */
function withLeases(
  { leases }: StagingRestore,
  keys: StageKeysCommand["keys"],
): Pick<StagingRestore, "leases"> | null {
  const added = keys.flatMap(({ lease }) => (lease === undefined ? [] : [lease]));
  if (leases === undefined || added.length === 0) return {};
  const all = new Map([...leases, ...added.map(({ id, ttlMs }) => [id, ttlMs] as const)]);
  return all.size > maxLeases ? null : { leases: [...all] };
}
