/**
 * Receives a snapshot beside the present state, which it then replaces: so installing takes the
 * same short time for a state of any size. Keys and records go to new trees, and apply batches and
 * parts of large values to tables whose names end in `_incoming`.
 *
 * The present state is untouched until `install` renames the tables and changes the manifest, in
 * one transaction. So a restart or an abandoned transfer never leaves a mixed state, only rows that
 * nothing refers to, which are deleted in steps.
 */

import { assert } from "../../../assert.ts";
import type { Restore, RestoreTable } from "../../../kv/staging/restores.ts";
import type { MachineState } from "../../../kv/state-machine.ts";
import { toBytes } from "../../../protocol/codec.ts";
import type { EntryId } from "../../../raft/types.ts";
import type { SqlDatabase } from "../../ports.ts";
import { recordReplaced } from "../tables/history.ts";
import { addIdempotencyRecord } from "../tables/idempotency.ts";
import { putKeyUse } from "../tables/key-uses.ts";
import type { Generation } from "../tables/generation.ts";
import { StoredLeases } from "../tables/leases.ts";
import type { LongValues } from "../tables/long-values.ts";
import { importApplyBatch } from "../tables/machine.ts";
import { deleteMeta, writeMeta } from "../../object/meta.ts";
import type { Records } from "../tables/records.ts";
import { putRevisionTime } from "../tables/revision-times.ts";
import { createStateTable, incoming, stateTables } from "../tables/schema.ts";
import type { Generations } from "../tables/generations.ts";
import { maxDeletedParts, putUpload, writePart } from "../tables/uploads.ts";
import { unpackChunk } from "./chunk.ts";

/** The rows of former states that are deleted with each chunk, so that they do not pile up. */
const deletedRows = 128;

interface IncomingState {
  readonly state: MachineState;
  readonly restore: Restore | null;
  readonly records: Records;
  readonly present: Generation;
  readonly staged: Generation | null;
}

/** Writes the chunks of a snapshot, and installs or abandons it. */
export class SnapshotImport {
  readonly #sql: SqlDatabase;
  readonly #generations: Generations;
  readonly #restores: RestoreTable;
  readonly #longValues: LongValues;
  #incoming: IncomingState | null = null;
  /** The number of the chunk that continues the present transfer. */
  #nextPlace = 0;
  /** True if the tables of a received snapshot exist, perhaps of an earlier instance. */
  #hasTables: boolean;
  /** True while the conversion of `parts` fills the tables. A snapshot takes them away from it. */
  areTablesLent = false;

  constructor(
    sql: SqlDatabase,
    generations: Generations,
    restores: RestoreTable,
    longValues: LongValues,
    tables: ReadonlySet<string>,
  ) {
    this.#sql = sql;
    this.#restores = restores;
    this.#generations = generations;
    this.#longValues = longValues;
    this.#hasTables = tables.has(incoming("parts"));
  }

  /** Writes chunk `place`. Chunk 0 begins a new snapshot. */
  writeChunk(place: number, data: Uint8Array): void {
    assert(
      place === 0 || place === this.#nextPlace,
      `snapshot chunk ${place} is written in place of chunk ${this.#nextPlace}`,
    );
    this.#nextPlace = place + 1;
    const chunk = unpackChunk(data);
    const { state, turns, outcomes, leases, uploads, parts, history, rows, restore } = chunk;
    if (place === 0) this.#begin(state!, restore);
    const { records, present, staged } = this.#incoming!;
    for (const batch of turns) importApplyBatch(this.#sql, incoming("machine"), batch);
    for (const record of outcomes) addIdempotencyRecord(records, record);
    for (const use of chunk.keyUses ?? []) putKeyUse(records, use);
    const incomingLeases = new StoredLeases({ records });
    for (const [id, lease] of leases) incomingLeases.put(id, lease);
    for (const [id, upload] of uploads) putUpload(records, id, upload);
    for (const part of parts) writePart(this.#sql, incoming("parts"), records, part);
    for (const replaced of history) {
      present.addReplaced(replaced);
      recordReplaced(records, replaced);
    }
    for (const time of chunk.times ?? []) putRevisionTime(records, time);
    for (const [key, row] of rows) present.put(key, row);
    for (const [key, row] of chunk.staged) staged!.put(key, row);
    for (const tree of [...present.trees, ...(staged?.trees ?? []), records.tree]) {
      tree.flush();
      for (let moved = 0; moved < data.byteLength; moved += 32 * 1024) tree.compact();
    }
    this.#generations.deleteSome(deletedRows);
    this.#longValues.save();
  }

  /** Replaces the present state, including a restore in progress, by the received one. */
  install(snapshot: EntryId): void {
    const received = this.#incoming;
    if (received?.state.appliedIndex !== snapshot.index) {
      throw new Error(
        `no snapshot at ${snapshot.index}: received ${received?.state.appliedIndex ?? "none"}`,
      );
    }
    const { state, records, present, staged, restore } = received;
    // The newest row must have the snapshot's counters. The last entries may have written none.
    const empty = toBytes([]);
    importApplyBatch(this.#sql, incoming("machine"), { state, records: empty, changes: empty });
    for (const table of stateTables) {
      this.#sql.exec(`DROP TABLE ${table}`);
      this.#sql.exec(`ALTER TABLE ${incoming(table)} RENAME TO ${table}`);
    }
    this.#generations.replaceBy({ records, present, staged });
    if (restore !== null) this.#restores.put(restore);
    records.tree.flush();
    this.#generations.checkpoint();
    if (state.deletedAt === undefined) deleteMeta(this.#sql, "deleted_at");
    else writeMeta(this.#sql, "deleted_at", state.deletedAt);
    if (state.restores === undefined) deleteMeta(this.#sql, "past_restores");
    else writeMeta(this.#sql, "past_restores", state.restores);
    this.#incoming = null;
    this.#hasTables = false;
  }

  /** Ends a transfer. The received chunks are deleted in steps. */
  abandon(): void {
    this.#incoming = null;
    this.#generations.dropIncoming();
  }

  get isReceiving(): boolean {
    return this.#incoming !== null;
  }

  /** True if `deleteSome` has something to delete. */
  get hasFormer(): boolean {
    return this.#hasTables && !this.isReceiving && !this.areTablesLent;
  }

  /**
   * Deletes some parts of large values of an abandoned snapshot. Its keys and records are deleted
   * with the former generations.
   */
  deleteSome(): void {
    if (!this.hasFormer) return;
    const parts = incoming("parts");
    const { rowsWritten } = this.#sql.exec(
      `DELETE FROM ${parts} WHERE (upload, part) IN (SELECT upload, part FROM ${parts} LIMIT ?)`,
      maxDeletedParts,
    );
    if (rowsWritten < maxDeletedParts) this.dropTables();
  }

  #begin(state: MachineState, restore: Restore | null): void {
    this.abandon();
    this.createTables();
    this.#incoming = {
      state,
      restore,
      ...this.#generations.createIncoming(restore?.type === "staging"),
    };
  }

  /** Creates empty incoming tables. */
  createTables(): void {
    this.dropTables();
    this.#hasTables = true;
    for (const table of stateTables) createStateTable(this.#sql, table, incoming(table));
  }

  /** Deletes what `deleteSome` has left. */
  dropTables(): void {
    if (!this.#hasTables) return;
    for (const table of stateTables) this.#sql.exec(`DROP TABLE ${incoming(table)}`);
    this.#hasTables = false;
    this.areTablesLent = false;
  }
}
