/**
 * Replaces the storage of a damaged replica by a copy of its salvage, as the only voter of the next epoch
 * (docs/internals/replica-rules.md, J7). The copy takes the way of a snapshot, so it gets its own index and key sum, and the damaged
 * state stays until `install`.
 */
import { uploadPartBytes } from "../../kv/command.ts";
import { firstRevisionAfterRebuild } from "../../kv/epochs.ts";
import { nextKey } from "../../kv/key-range.ts";
import { isDeleted, type MachineState } from "../../kv/state-machine.ts";
import type { LogPosition } from "../../protocol/salvage.ts";
import { rebuildTermIncrement } from "../../raft/membership.ts";
import { asIndex, asTerm, type Configuration } from "../../raft/types.ts";
import { deleteMeta } from "../object/meta.ts";
import { ifIntact } from "../object/quarantine.ts";
import type { KeyedRow, SqlDatabase } from "../ports.ts";
import type { Salvage } from "./salvage.ts";
import { emptyChunk, packChunk, type SnapshotChunk } from "./snapshots/chunk.ts";
import { snapshotChunkBytes } from "./snapshots/export.ts";
import { StoredState } from "./state.ts";
import { idempotencyRecordsAfter } from "./tables/idempotency.ts";
import { keyUsesAfter } from "./tables/key-uses.ts";
import { SqlLog } from "./tables/log.ts";
import { takeFitting } from "./tables/paging.ts";
import { createBlocks, createMissingTables } from "./tables/schema.ts";

/** The chunks that one call copies. */
const chunksPerCall = 8;

/**
 * The copy has no dedup window, so a write that was first sent before must take no effect. The sequence jumps by more than
 * any epoch has writes, since the last one may be unreadable.
 */
const writesPerEpoch = 1e12;

type Chunks = Generator<Partial<SnapshotChunk>, void, undefined>;

/** Returns the counters with which the next epoch begins. */
export function countersAfterRebuild(
  before: MachineState,
  position: LogPosition,
  usedRevision: number,
): MachineState {
  const { epoch, lastLogIndex } = position;
  const highest = Math.max(before.revision, usedRevision);
  const revision = firstRevisionAfterRebuild(epoch + 1, { revision: highest, epoch });
  const keepMs = before.retention?.keepMs ?? null;
  return {
    ...before,
    appliedIndex: Math.max(before.appliedIndex, lastLogIndex) + 1,
    revision,
    sequence: epoch * writesPerEpoch,
    retention: keepMs === null ? null : { keepMs, since: revision, gone: revision },
    ...(isDeleted(before) && { deletedAt: revision }),
  };
}

export class Recovery {
  readonly #sql: SqlDatabase;
  readonly #counters: MachineState;
  readonly #target: StoredState;
  readonly #chunks: Chunks | null;
  #place = 0;

  /** @param salvage null for an empty state. */
  constructor(sql: SqlDatabase, counters: MachineState, salvage: Salvage | null) {
    this.#sql = sql;
    this.#counters = counters;
    // The other tables wait for `install`: with an empty log or term, the replica could seem healthy after a restart.
    if (salvage === null) createMissingTables(sql);
    else createBlocks(sql);
    if (salvage !== null) salvage.mayWrite = true;
    this.#target = salvage?.stored ?? new StoredState(sql);
    this.#chunks = salvage && chunksOf(salvage, this.#target, counters.revision);
    const { revision, nowMs: atMs, retention } = counters;
    this.#write({ state: counters, times: retention ? [{ atMs, revision, previous: 0 }] : [] });
  }

  /** Returns true once the copy is complete. */
  copySome(): boolean {
    for (let i = 0; i < chunksPerCall; i++) {
      const next = this.#chunks?.next();
      if (next?.done !== false) return true;
      this.#write(next.value);
    }
    return false;
  }

  /** Replaces the state, the log and the term in one transaction. In its old epoch, the replica would have forgotten entries. */
  install(before: LogPosition, configuration: Configuration): void {
    const sql = this.#sql;
    const [term, index] = [before.term + rebuildTermIncrement, this.#counters.appliedIndex];
    const base = { term: asTerm(term), index: asIndex(index) };
    createMissingTables(sql);
    sql.exec("DELETE FROM meta WHERE NOT json_valid(value)");
    deleteMeta(sql, "audit");
    this.#target.installSnapshot(base);
    sql.exec("UPDATE raft SET term = ?, vote = NULL", term);
    new SqlLog(sql).reset({ ...base, configuration });
  }

  #write(content: Partial<SnapshotChunk>): void {
    this.#target.snapshots.writeChunk(this.#place++, packChunk({ ...emptyChunk, ...content }));
  }
}

/** Yields the leases, the idempotency keys and the present keys. The history and unfinished uploads and restores stay behind. */
function* chunksOf(salvage: Salvage, stored: StoredState, revision: number): Chunks {
  yield { leases: ifIntact(() => stored.leases.all()) ?? [] };
  for (let after = 0; ;) {
    const all = idempotencyRecordsAfter(stored.generations.records, after, Number.MAX_SAFE_INTEGER);
    const outcomes = ifIntact(() =>
      takeFitting(all, ({ bytes, responseBytes = 0 }) => bytes + responseBytes, snapshotChunkBytes),
    );
    if (!outcomes?.length) break;
    yield { outcomes };
    after = outcomes.at(-1)!.ordinal;
  }
  for (let after = ""; ;) {
    const keyUses = ifIntact(() =>
      keyUsesAfter(stored.generations.records, after, snapshotChunkBytes),
    );
    if (!keyUses?.length) break;
    yield { keyUses };
    after = keyUses.at(-1)![0];
  }
  // Another replica may have given a revision after the checkpoint to another write.
  const renew = (own: number): number => (own > stored.machine.state.revision ? revision : own);
  const renewed = ([key, row]: KeyedRow): KeyedRow => [
    key,
    { ...row, createRevision: renew(row.createRevision), modRevision: renew(row.modRevision) },
  ];
  for (let last: string | null = ""; last !== null;) {
    const { rows, end } = salvage.rows({ from: nextKey(last), to: null }, snapshotChunkBytes);
    for (const { upload, size } of rows.flatMap(([, { large }]) => large ?? [])) {
      const parts = Math.ceil(size / uploadPartBytes);
      yield { uploads: [[upload, { state: "used", parts, bytes: size, dueMs: null }]] };
      for (let part = 0; part < parts; part++)
        yield { parts: [{ upload, part, data: salvage.part(upload, part)! }] };
    }
    yield { rows: rows.map(renewed) };
    last = end;
  }
}
