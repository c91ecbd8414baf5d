/**
 * Reads the present keys of a damaged replica: its last checkpoint and all later entries of its log, without the parts that
 * are unreadable (docs/internals/replica-rules.md, J6).
 *
 * The entries are applied only in memory, so the stored data stays as it is, and each instance reads the same keys. Only
 * recovery.ts allows writes.
 */
import { InvariantViolation } from "../../assert.ts";
import { type Command, uploadPartBytes } from "../../kv/command.ts";
import { DedupWindow, dedupWindowSize } from "../../kv/dedup/dedup-window.ts";
import { IdempotencyRecords } from "../../kv/dedup/idempotency.ts";
import { allKeys, compareKeys, joinRanges, type KeyRange, nextKey } from "../../kv/key-range.ts";
import type { CommandResult } from "../../kv/result.ts";
import { initialMachineState, type MachineState, StateMachine } from "../../kv/state-machine.ts";
import type { Row } from "../../kv/table.ts";
import { fromBytes } from "../../protocol/codec.ts";
import { asIndex } from "../../raft/types.ts";
import { expectIntact, isDamage } from "../object/damage.ts";
import { lastKnownIndex } from "../object/identity.ts";
import { readMeta } from "../object/meta.ts";
import { ifIntact } from "../object/quarantine.ts";
import { orSkip, type SkippingSql, type Unreadable } from "../object/skipping.ts";
import type { KeyedRow, RowPage, SqlDatabase } from "../ports.ts";
import { StoredState } from "./state.ts";
import { checkCheckpoint } from "./storage.ts";
import { storedBytesOf } from "./tables/generation.ts";
import type { PageCheck } from "./tables/key-sum.ts";
import { SqlLog } from "./tables/log.ts";

/** The result of a query in a missing table. Each of its aggregates is null. */
const noRows = { toArray: () => [], one: () => new Proxy({}, { get: () => null }) } as never;

export class Salvage implements SkippingSql {
  /** The ranges read so far in which keys may be missing, outdated, or back after their deletion. */
  skipped: readonly KeyRange[] = [];
  /** The ranges in which the salvage has located damage. Unlike `skipped`, they do not bound the loss. */
  unreadable: readonly KeyRange[] = [];
  /** Null if the replica cannot tell which rows have its keys. */
  stored: StoredState | null = null;
  /** The counters after the last applied entry. */
  counters: MachineState = initialMachineState;
  mayWrite = false;
  readonly #sql: SqlDatabase;
  readonly #check: PageCheck | undefined;
  /** The first key that this instance has not read; null after the last. */
  #unread: string | null = nextKey("");

  /** @param logEnd the first entry that is left out. */
  constructor(sql: SqlDatabase, logEnd = Infinity) {
    this.#sql = sql;
    // An entry that has failed may be half applied, so the next attempt ends before it.
    for (let end: number | null = logEnd; end !== null;) end = this.#replayBefore(end);
    // An entry that has met an unreadable key can have written other keys than at first.
    if (this.skipped.length > 0) this.skip(allKeys);
    const keySum = this.stored?.generations.present.keySum;
    if (keySum?.current === null) this.skip(allKeys);
    this.#check = keySum?.beginCheck(this.counters.revision);
  }

  get databaseSize(): number {
    return this.#sql.databaseSize;
  }

  exec<Result extends Record<string, SqlStorageValue>>(
    query: string,
    ...bindings: unknown[]
  ): SqlStorageCursor<Result> {
    expectIntact(this.mayWrite || query.startsWith("SELECT"), "an entry needs too much memory");
    if (this.stored !== null) return this.#sql.exec<Result>(query, ...bindings);
    // The state opens also without some of its tables.
    const rows = orSkip(this, () => this.#sql.exec<Result>(query, ...bindings).toArray());
    return rows === null ? noRows : ({ toArray: () => rows, one: () => rows[0] } as never);
  }

  /** Only a block of rows shows which keys are affected. Other trees can change the result of any entry, or of a retry. */
  skip({ tree, ...range }: Unreadable): void {
    const generations = [...(this.stored?.generations.all ?? [])];
    const isBlockOfRows = generations.some(({ rows }) => rows.number === tree);
    const affected = tree === undefined || isBlockOfRows ? range : allKeys;
    this.skipped = joinRanges([...this.skipped, affected]);
    if (affected.from !== "" || affected.to !== null)
      this.unreadable = joinRanges([...this.unreadable, affected]);
  }

  /** True if this instance has read all keys before one. Only such a scan can check the key sum. */
  hasReadUpTo(key: string): boolean {
    return this.#unread === null || compareKeys(key, this.#unread) <= 0;
  }

  /** Returns the next rows of a range. A page can be empty although more follow. */
  rows(range: KeyRange, maxBytes: number): RowPage {
    const page: { rows: KeyedRow[]; end: string | null } = { rows: [], end: null };
    const seen: [string, Pick<Row, "modRevision">][] = [];
    const read = (): void => {
      let bytes = 0;
      for (const [key, row] of this.stored?.generations.present.rows.range(range, "ascending") ??
        []) {
        const complete = this.#completeRow(key);
        if (complete !== null) page.rows.push([key, complete]);
        seen.push([key, row]);
        bytes += key.length + storedBytesOf({ ...row, large: null }, row.size);
        if (bytes < maxBytes) continue;
        page.end = key;
        return;
      }
    };
    // The scan cannot pass a page that SQLite needs to find the next block.
    orSkip(this, read, () => ({ ...range, from: seen.at(-1)?.[0] ?? range.from }));
    // A wrong key sum puts all keys in doubt, because an unreadable block may not be its only cause.
    orSkip(this, () => this.#check?.(range, { rows: seen, end: page.end }));
    const next = page.end === null ? range.to : nextKey(page.end);
    if (next === null || !this.hasReadUpTo(next)) this.#unread = next;
    return page;
  }

  /** Returns a part of a large value; null if it is unreadable. */
  part(upload: string, part: number): Uint8Array | null {
    return ifIntact(() => this.stored?.uploads.part(upload, part) ?? null);
  }

  /** Returns null unless the whole value and the lease of a key are readable. */
  #completeRow(key: string): Row | null {
    const row = this.#row(key);
    if (row === null) return null;
    const { lease, large } = row;
    let isComplete = lease === null || this.stored!.leases.get(lease) !== null;
    for (let part = 0; isComplete && part * uploadPartBytes < (large?.size ?? 0); part++)
      isComplete = this.part(large!.upload, part) !== null;
    if (!isComplete) this.skip(onlyKey(key));
    return isComplete ? row : null;
  }

  #row(key: string): Row | null {
    return orSkip(
      this,
      () => this.stored!.table.get(key),
      () => onlyKey(key),
    );
  }

  /** Opens the state, and applies the entries before an index. Returns the index of an entry that has failed, or null. */
  #replayBefore(end: number): number | null {
    this.stored = null;
    // Other meta rows have defaults, but the default manifest could name the wrong trees.
    const hasManifest = orSkip(this, () => [readMeta(this.#sql, "places")]) !== null;
    const stored = hasManifest ? orSkip(this, () => new StoredState(this)) : null;
    if (stored === null) return null;
    const log = orSkip(this, () => new SqlLog(this));
    this.stored = stored;
    const machine = this.#machineOn(stored);
    this.counters = machine.state;
    try {
      if (log === null) return null;
      checkCheckpoint(log, stored);
      for (const { index, type, data } of log.entriesFrom(
        asIndex(machine.state.appliedIndex + 1),
      )) {
        if (index >= end) break;
        const results = machine.apply(index, type === "command" ? fromBytes<Command[]>(data) : []);
        if (results.some(lacksRecord)) this.skip(allKeys);
        this.counters = machine.state;
      }
      if (log.last.index < lastKnownIndex(this.#sql)) this.skip(allKeys);
      return null;
    } catch (error) {
      // Code that expects two records to exist together can fail without noticing the damage.
      const isInconsistent = error instanceof InvariantViolation || error instanceof TypeError;
      if (!isDamage(error) && !isInconsistent) throw error;
      this.skip(allKeys);
      return end === Infinity ? this.counters.appliedIndex + 1 : null;
    }
  }

  #machineOn(stored: StoredState): StateMachine {
    const { leases, uploads, history, restores, machine } = stored;
    const table = { ...stored.table, get: (key: string): Row | null => this.#row(key) };
    const dedupWindow = new DedupWindow((from) => machine.requestRecords(from), dedupWindowSize);
    const idempotency = new IdempotencyRecords(stored.idempotencyRecords);
    const deleteState = (): void => stored.deleteAll();
    return new StateMachine(
      { table, leases, uploads, history, restores, dedupWindow, idempotency, deleteState },
      machine.state,
    );
  }
}

/** Records have no sum, so a command that finds none may have succeeded before the damage. */
const lacksRecord = (result: CommandResult): boolean =>
  result.type === "refused" && ["no_lease", "no_upload", "no_restore"].includes(result.reason);

const onlyKey = (key: string): KeyRange => ({ from: key, to: nextKey(key) });
