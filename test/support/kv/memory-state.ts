import type { RevisionChanges } from "../../../src/kv/changes.ts";
import type { ReplacedRow } from "../../../src/kv/history.ts";
import { type KeyRange, compareKeys, isInRange } from "../../../src/kv/key-range.ts";
import type { IdempotencyTable } from "../../../src/kv/dedup/idempotency.ts";
import { dedupWindowSize, type RequestRecord } from "../../../src/kv/dedup/dedup-window.ts";
import { initialMachineState, type MachineState } from "../../../src/kv/state-machine.ts";
import type { RestoreTable } from "../../../src/kv/staging/restores.ts";
import type { KvTable, LeaseTable } from "../../../src/kv/table.ts";
import type { UploadTable } from "../../../src/kv/staging/uploads.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import type { SnapshotExport } from "../../../src/raft/io.ts";
import type { EntryId } from "../../../src/raft/types.ts";
import type {
  ChangesPage,
  KeyedRow,
  RowPage,
  StateStorage,
  StoredMachine,
} from "../../../src/replica/ports.ts";
import { mergeChanges, packChanges } from "../../../src/replica/storage/tables/changes.ts";
import {
  type PackedRecord,
  packRecord,
  unpackRecord,
} from "../../../src/replica/storage/tables/machine.ts";
import { takeFitting } from "../../../src/replica/storage/tables/paging.ts";
import { type ApplyBatch, unpackChunk } from "../../../src/replica/storage/snapshots/chunk.ts";
import {
  ChunkedSnapshotExport,
  type StateView,
} from "../../../src/replica/storage/snapshots/export.ts";
import {
  copyOfTables,
  compareTimes,
  historyIn,
  keysIn,
  leasesIn,
  outcomesIn,
  partName,
  restoresIn,
  rowsAtRevision,
  sortedEntries,
  type Tables,
  uploadsIn,
} from "./memory-tables.ts";

interface ApplyBatchRow {
  readonly state: MachineState;
  readonly records: readonly RequestRecord[];
  /** Null when they were too large to store. */
  readonly changes: readonly RevisionChanges[] | null;
}

/** The part that a snapshot replaces. */
export interface State extends Tables {
  machine: MachineState;
  /** As the table `machine` of the SQL implementation. */
  batches: ApplyBatchRow[];
}

/** A state, and a snapshot that is being received. */
export interface ReceivingState extends State {
  incoming: State | null;
}

export const emptyState = (): State => ({
  rows: new Map(),
  history: [],
  times: [],
  leases: new Map(),
  uploads: new Map(),
  parts: new Map(),
  outcomes: [],
  restore: null,
  staged: new Map(),
  machine: initialMachineState,
  batches: [],
});

type WriteState = (change: (state: State) => void) => void;

/** Apply batches per page of changes: few, so that tests read several pages. */
const batchesPerPage = 4;

/** The counters, results and changes in memory. */
class MemoryMachine implements StoredMachine {
  readonly #content: State;
  readonly #write: WriteState;

  constructor(content: State, write: WriteState) {
    this.#content = content;
    this.#write = write;
  }

  get state(): MachineState {
    return this.#content.machine;
  }

  sequenceBefore(ms: number): number {
    return this.state.nowMs < ms ? this.state.sequence : 0;
  }

  *requestRecords(from = 0): Iterable<RequestRecord> {
    for (const { state, records } of this.#content.batches)
      if (state.sequence >= from) yield* records;
  }

  save(
    state: MachineState,
    records: readonly RequestRecord[],
    all: readonly RevisionChanges[],
  ): void {
    const changes = packChanges(all) === null ? null : all;
    this.#write((content) => {
      // The primary key of the SQL implementation.
      if (content.batches.at(-1)?.state.appliedIndex === state.appliedIndex)
        throw new Error(`the state at ${state.appliedIndex} is stored already`);
      content.machine = state;
      content.batches.push({ state, records, changes });
      // A few at a time, as in the SQL implementation: left-over batches must do no harm.
      for (let forgotten = 0; forgotten < 2; forgotten++) {
        if (content.batches[0]!.state.sequence <= state.sequence - dedupWindowSize)
          content.batches.shift();
      }
    });
  }

  changesAfter(revision: number): ChangesPage {
    const { batches } = this.#content;
    const at = batches.findLastIndex(({ state }) => state.revision <= revision);
    const left = batches.slice(at + 1, at + 1 + batchesPerPage);
    return mergeChanges(
      left.map(({ state, changes }) => ({ after: state.revision, changes })),
      Math.max(batches[at]?.state.revision ?? 0, revision),
      () => batches.findLast(({ changes }) => changes === null)!.state.revision,
    );
  }
}

/** The state of the state machine in memory. Stores each change at once. */
export class MemoryState implements StateStorage {
  readonly table: KvTable;
  readonly leases: LeaseTable;
  readonly uploads: UploadTable;
  readonly history: StateStorage["history"];
  readonly restores: RestoreTable;
  readonly idempotencyRecords: IdempotencyTable;
  /** No result depends on the uses of idempotency keys, so a replica may lack them. */
  readonly keyUses: StateStorage["keyUses"] = { bytes: 0, nextGarbageMs: Infinity, find: () => [] };
  readonly machine: StoredMachine;
  readonly hasChanges = false;
  readonly hasLeftovers = false;
  readonly garbageBytes = 0;
  readonly #content: State;
  readonly #write: WriteState;
  readonly #chunkBytes: number;
  readonly #openViews = new Set<StateView>();

  constructor(content: State, write: WriteState, chunkBytes: number) {
    this.#content = content;
    this.#write = write;
    this.#chunkBytes = chunkBytes;
    const isHeld = (): boolean => this.#openViews.size > 0;
    this.table = keysIn(content, write);
    this.leases = leasesIn(content, write);
    this.history = historyIn(content, write, isHeld);
    this.uploads = uploadsIn(content, write, isHeld);
    this.restores = restoresIn(content, write);
    this.idempotencyRecords = outcomesIn(content, write, isHeld);
    this.machine = new MemoryMachine(content, write);
  }

  settle(): void {}

  freeSpace(): void {}

  get isExporting(): boolean {
    return this.#openViews.size > 0;
  }

  openExport(state: MachineState): SnapshotExport {
    return new ChunkedSnapshotExport(state, this.#open(this.#content, state), this.#chunkBytes);
  }

  openView(revision: number): StateView {
    const { machine } = this.#content;
    const isPresent = revision === machine.revision;
    const rows = isPresent ? this.#content.rows : rowsAtRevision(this.#content, revision);
    return this.#open({ ...this.#content, rows }, machine);
  }

  #open(content: State, machine: MachineState): StateView {
    const view: StateView = viewOf(content, machine, () => {
      this.#openViews.delete(view);
    });
    this.#openViews.add(view);
    return view;
  }

  deleteAll(): void {
    const isHeld = this.#openViews.size > 0;
    this.#write((content) => {
      const { parts, history, outcomes, batches } = content;
      const held = isHeld ? { parts, history, outcomes, batches } : {};
      const { machine, restore, staged } = content;
      Object.assign(content, { ...emptyState(), machine, restore, staged, ...held });
    });
  }
}

export const copyOfState = ({ machine, batches, ...tables }: State): State => ({
  ...copyOfTables(tables),
  machine,
  batches: [...batches],
});

/** Returns a view that is a copy, since states are small in tests. */
function viewOf(
  content: State,
  { sequence, revision }: MachineState,
  closed: () => void,
): StateView {
  const copy = copyOfState(content);
  const { rows, history, leases, uploads, parts, outcomes, batches, restore, staged } = copy;
  const packed = batches
    .filter(({ state }) => state.sequence > sequence - dedupWindowSize)
    .map(({ state, records, changes }): ApplyBatch => {
      return {
        state,
        records: toBytes(records.map(packRecord)),
        changes: changes === null ? null : packChanges(changes),
      };
    });
  const [sortedRows, sortedLeases] = [sortedEntries(rows), sortedEntries(leases)];
  const sortedStaged = sortedEntries(staged);
  const isAfter = (after: string) => {
    return ([key]: readonly [string, unknown]): boolean => compareKeys(key, after) > 0;
  };
  let isOpen = true;
  const first = <T>(all: readonly T[], sizeIn: (item: T) => number, maxBytes: number): T[] => {
    if (!isOpen) throw new Error("the view is closed");
    return takeFitting(all, sizeIn, maxBytes);
  };
  const pageOf = (all: readonly KeyedRow[], range: KeyRange, maxBytes: number): RowPage => {
    const left = all.filter(([key]) => isInRange(key, range));
    const page = first(left, ([key, { value }]) => key.length + value.byteLength, maxBytes);
    return { rows: page, end: page.length === left.length ? null : page.at(-1)![0] };
  };
  return {
    applyBatches: (after, maxBytes) => {
      const left = packed.filter(({ state }) => state.appliedIndex > after);
      return first(left, ({ records }) => records.byteLength, maxBytes);
    },
    outcomes: (after, maxBytes) => {
      const left = outcomes.filter(({ ordinal }) => ordinal > after);
      return first(left, ({ bytes }) => bytes, maxBytes);
    },
    leases: (after, maxBytes) => {
      const left = sortedLeases.filter(isAfter(after));
      return first(left, ([lease]) => lease.length + 16, maxBytes);
    },
    keyUses: () => [],
    uploads: () => sortedEntries(uploads),
    parts: (last, maxBytes) => {
      const after = last.part < 0 ? "" : partName(last);
      const left = sortedEntries(parts)
        .filter(isAfter(after))
        .map(([, each]) => each);
      return first(left, ({ data }) => data.byteLength, maxBytes);
    },
    history: (after, maxBytes) => {
      const byAge = (a: typeof after, b: typeof after): number =>
        a.untilRevision - b.untilRevision || compareKeys(a.key, b.key);
      const isLeft = (each: ReplacedRow): boolean =>
        byAge(each, after) > 0 && each.untilRevision <= revision;
      const left = history.filter(isLeft).toSorted(byAge);
      return first(left, ({ row }) => row.value.byteLength + 64, maxBytes);
    },
    times: (after, maxBytes) => {
      const left = copy.times.filter((time) => after === null || compareTimes(time, after) > 0);
      return first(left, () => 64, maxBytes);
    },
    restore,
    stagedRows: (range, maxBytes) => pageOf(sortedStaged, range, maxBytes),
    rows: (range, maxBytes) => pageOf(sortedRows, range, maxBytes),
    close: () => {
      isOpen = false;
      closed();
    },
  };
}

export function storeChunk(content: ReceivingState, place: number, data: Uint8Array): void {
  const chunk = unpackChunk(data);
  const { state, turns, outcomes, leases, uploads, parts, history, rows, restore } = chunk;
  if (place === 0) content.incoming = { ...emptyState(), machine: state!, restore };
  const incoming = content.incoming!;
  for (const [key, row] of chunk.staged) incoming.staged.set(key, row);
  for (const [key, row] of rows) incoming.rows.set(key, row);
  for (const [lease, terms] of leases) incoming.leases.set(lease, terms);
  for (const [upload, terms] of uploads) incoming.uploads.set(upload, terms);
  incoming.history.push(...history);
  incoming.times.push(...(chunk.times ?? []));
  for (const part of parts) incoming.parts.set(partName(part), part);
  incoming.outcomes.push(...outcomes);
  for (const { state: after, records, changes } of turns) {
    incoming.batches.push({
      state: after,
      records: fromBytes<PackedRecord[]>(records).map(unpackRecord),
      changes: changes === null ? null : fromBytes<RevisionChanges[]>(changes),
    });
  }
}

export function replaceState(content: ReceivingState, snapshot: EntryId): void {
  const { incoming } = content;
  if (incoming?.machine.appliedIndex !== snapshot.index) {
    throw new Error(`no snapshot at ${snapshot.index}`);
  }
  const { machine, batches } = incoming;
  // The newest batch must have the counters. The last entries may have written none.
  if ((batches.at(-1)?.state.appliedIndex ?? 0) < machine.appliedIndex) {
    batches.push({ state: machine, records: [], changes: [] });
  }
  Object.assign(content, incoming);
  content.incoming = null;
}
