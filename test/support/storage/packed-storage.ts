import type { MachineState } from "../../../src/kv/state-machine.ts";
import type { Row } from "../../../src/kv/table.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import type { PersistBatch } from "../../../src/raft/io.ts";
import { deployedLimits } from "../../../src/replica/storage/lsm/tree.ts";
import { StoredState } from "../../../src/replica/storage/state.ts";
import { prepareTables } from "../../../src/replica/storage/tables/schema.ts";
import {
  type Content,
  type DiskPort,
  MemoryDisk,
  MemoryStorage,
} from "../replica/memory-storage.ts";
import { MemoryDatabase } from "./sqlite.ts";

// States are small in tests, and still have several levels and long values.
Object.assign(deployedLimits, {
  blockBytes: 300,
  firstLevelBlocks: 2,
  growth: 2,
  packedValueBytes: 1,
});

/** A disk in memory that has the state in SQLite, with the storage code of a replica. */
export class PackedDisk extends MemoryDisk {
  /** The content after a crash. */
  readonly #durable = new MemoryDatabase();
  #newest: PackedStorage | null = null;

  constructor(options?: ConstructorParameters<typeof MemoryDisk>[0]) {
    super(options);
    prepareTables(this.#durable);
  }

  override open(): PackedStorage {
    return super.open() as PackedStorage;
  }

  protected override create(content: Content, port: DiskPort): PackedStorage {
    this.#newest = new PackedStorage(content, port, this.#durable);
    return this.#newest;
  }

  get keys(): string[] {
    return this.#state.table.scan(allKeys, "ascending", 10_000).map(([key]) => key);
  }

  /** False for a replica that has written no counters yet. */
  get hasCounters(): boolean {
    return this.#state.machine.storedIndex > 0;
  }

  /** Replaces a row without the knowledge of the core. Durable at once. */
  replaceRow(key: string, change: (row: Row) => Row): void {
    const state = this.#state;
    state.table.put(key, change(state.table.get(key)!));
    this.#store(state);
  }

  /** The same for the counters of the state machine. */
  replaceMachineState(change: (state: MachineState) => MachineState): void {
    const state = this.#state;
    this.#store(state);
    const { appliedIndex, hash } = change(state.machine.state);
    const sql = this.#running?.sql ?? this.#durable;
    // A bug computes a wrong hash before the row is sealed, so no checksum may show this change.
    sql.exec(
      "UPDATE machine SET hash = ?, retention = rtrim(retention, char(32, 9, 10, 13)) WHERE applied_index = ?",
      hash,
      appliedIndex,
    );
    this.#running?.flushAll();
  }

  get #running(): PackedStorage | null {
    return this.#newest?.isGone === false ? this.#newest : null;
  }

  get #state(): StoredState {
    return this.#running?.state ?? new StoredState(this.#durable);
  }

  #store(state: StoredState): void {
    state.checkpoint();
    this.#running?.flushAll();
  }
}

/** One instance on such a disk. */
export class PackedStorage extends MemoryStorage {
  override readonly state: StoredState;
  readonly sql: Pick<MemoryDatabase, "exec">;
  /** The applied index of the disk, which the invariants read. */
  #storedIndex: number;

  constructor(content: Content, port: DiskPort, durable: MemoryDatabase) {
    super(content, port);
    const own = durable.copy();
    const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
      const result = own.exec(query, ...bindings);
      if (/^\s*SELECT/.test(query)) return result as never;
      let isFirst = true;
      this.write(() => {
        if (!isFirst) durable.exec(query, ...bindings);
        isFirst = false;
      });
      return result as never;
    };
    this.sql = { exec };
    this.state = new StoredState({ exec, databaseSize: 0 }, { chunkBytes: port.chunkBytes });
    this.#storedIndex = this.state.machine.storedIndex;
    this.state.countEarlierLog({ last: this.log.last, bytesAfter: () => 0 });
  }

  override persist(batch: PersistBatch): void {
    const { hardState, chunk, install, repair, compactTo, entries } = batch;
    if (hardState !== null && hardState.term > this.hardState.term) this.state.snapshots.abandon();
    if (chunk !== null) this.state.snapshots.writeChunk(chunk.place, chunk.data);
    const snapshot = install ?? repair;
    if (snapshot !== null) this.state.installSnapshot(snapshot);
    if (compactTo !== null) this.state.prepareLogCompaction(compactTo.index);
    if (install !== null) this.replaceLog(install);
    super.persist({ ...batch, chunk: null, install: null, repair: null });
    if (entries.length > 0)
      this.state.onLogRow(entries.reduce((sum, { data }) => sum + data.byteLength, 0));
  }

  override endTransaction(): void {
    const appliedIndex = this.state.machine.storedIndex;
    if (appliedIndex !== this.#storedIndex) {
      this.#storedIndex = appliedIndex;
      this.write((content) => (content.machine = { ...content.machine, appliedIndex }));
    }
    super.endTransaction();
  }

  /** Makes all writes durable. */
  flushAll(): void {
    this.endTransaction();
    this.flush();
  }
}
