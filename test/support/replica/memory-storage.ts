import { emptyAudit } from "../../../src/raft/checks/audit.ts";
import type { PersistBatch, SnapshotMetadata } from "../../../src/raft/io.ts";
import {
  asIndex,
  asTerm,
  type Entry,
  type EntryId,
  type HardState,
  type IndexedConfiguration,
  type LogIndex,
  maxIndex,
  type Term,
  zeroEntryId,
  type AuditRecord,
  type RemovalNotice,
  type QuiescenceRecord,
} from "../../../src/raft/types.ts";
import type { StateStorage, Storage, StoredLog } from "../../../src/replica/ports.ts";
import { snapshotChunkBytes as usualChunkBytes } from "../../../src/replica/storage/snapshots/export.ts";
import type { DurableState } from "../../invariants/incarnation.ts";
import { foundedBy } from "../raft/members.ts";
import {
  copyOfState,
  emptyState,
  MemoryState,
  type ReceivingState,
  replaceState,
  type State,
  storeChunk,
} from "../kv/memory-state.ts";

/** The content of a disk. */
export interface Content extends ReceivingState {
  hardState: HardState;
  audit: AuditRecord;
  /** The end of the log when the group last fell asleep. */
  asleepAt: LogIndex | null;
  quiescenceRecord: QuiescenceRecord | null;
  base: EntryId;
  configurations: readonly IndexedConfiguration[];
  entries: Entry[];
  commitIndex: LogIndex;
  /** The removal notice; null unless this replica was removed from its group. */
  left: RemovalNotice | null;
}

/** The part of a disk that `tamper` can change. */
export type Tampered = State;

export type Write = (content: Content) => void;

interface DiskOptions {
  /** Schedules the work that makes a transaction durable. A microtask by default. */
  readonly later?: (work: () => void) => void;
  /** The size of a snapshot chunk. */
  readonly chunkBytes?: number;
}

/** A disk in memory with the durable state. It outlives the instances that use it. */
export class MemoryDisk {
  readonly #later: (work: () => void) => void;
  readonly #chunkBytes: number;
  readonly #durable: Content = {
    hardState: { term: asTerm(0), vote: null },
    audit: emptyAudit,
    asleepAt: null,
    quiescenceRecord: null,
    base: zeroEntryId,
    configurations: [],
    entries: [],
    commitIndex: asIndex(0),
    ...emptyState(),
    incoming: null,
    left: null,
  };
  #newest: MemoryStorage | null = null;

  constructor({ later = queueMicrotask, chunkBytes = usualChunkBytes }: DiskOptions = {}) {
    this.#later = later;
    this.#chunkBytes = chunkBytes;
    const content = this.#durable;
    this.durable = {
      get hardState() {
        return content.hardState;
      },
      get appliedIndex() {
        return asIndex(content.machine.appliedIndex);
      },
      get audit() {
        return content.audit;
      },
      get quiescenceRecord() {
        return content.quiescenceRecord;
      },
      log: new MemoryLog(content),
    };
  }

  /** Sets the initial voters, unless the disk has a configuration. */
  found(voters: readonly string[]): this {
    const content = this.#durable;
    if (content.configurations.length > 0) return this;
    content.configurations = [{ index: asIndex(0), configuration: foundedBy(voters) }];
    return this;
  }

  get left(): RemovalNotice | null {
    return this.#durable.left;
  }

  /** The state that a crash of every replica would leave. */
  readonly durable: DurableState;

  /**
   * Changes the stored state without the knowledge of the running instance. All writes must be
   * durable.
   */
  tamper(change: (state: Tampered) => void): void {
    change(this.#durable);
    if (this.#newest?.isGone === false) this.#newest.tamper(change);
  }

  /**
   * Starts an instance on the durable state. No write of the previous instance becomes durable from
   * then on. That instance gets no notice: its code may go on as a zombie, as with a Durable
   * Object.
   */
  open(): MemoryStorage {
    this.#newest?.crash();
    this.#newest = this.create(copyOf(this.#durable), {
      later: this.#later,
      chunkBytes: this.#chunkBytes,
      commit: (writes) => {
        for (const write of writes) write(this.#durable);
      },
    });
    return this.#newest;
  }

  protected create(content: Content, port: DiskPort): MemoryStorage {
    return new MemoryStorage(content, port);
  }
}

export interface DiskPort {
  readonly later: (work: () => void) => void;
  readonly chunkBytes: number;
  readonly commit: (writes: readonly Write[]) => void;
}

/**
 * The Storage port in memory, for one instance. Reads see all its writes; a crash leaves the
 * durable ones. All writes between two awaits are one transaction, and transactions become durable
 * in order.
 */
export class MemoryStorage implements Storage {
  readonly log: StoredLog;
  readonly state: StateStorage;
  readonly #content: Content;
  readonly #disk: DiskPort;
  /** The writes of the open transaction. */
  #transaction: Write[] = [];
  /** Finished transactions that are not durable yet, in order. */
  readonly #waiting: (readonly Write[])[] = [];
  /** The numbers of transactions begun and durable. */
  #begun = 0;
  #durable = 0;
  #waits: { readonly upTo: number; readonly resolve: () => void }[] = [];
  #isHeld = false;
  #isGone = false;
  #failure: Error | null = null;
  #writeFailure: Error | null = null;

  constructor(content: Content, disk: DiskPort) {
    this.#content = content;
    this.#disk = disk;
    this.log = new MemoryLog(content);
    this.state = new MemoryState(content, (change) => this.write(change), disk.chunkBytes);
  }

  /** Tests of a full storage set it. */
  usedBytes = 0;

  get hardState(): HardState {
    return this.#content.hardState;
  }

  get audit(): AuditRecord {
    return this.#content.audit;
  }

  get quiescenceRecord(): QuiescenceRecord | null {
    return this.#content.quiescenceRecord;
  }

  get hasAsleepRow(): boolean {
    return this.#content.asleepAt === this.log.last.index;
  }

  saveAsleepRow(): void {
    const { index } = this.log.last;
    this.write((content) => (content.asleepAt = index));
  }

  deleteAsleepRow(): void {
    this.write((content) => (content.asleepAt = null));
  }

  /** The removal notice; null unless this replica was removed from its group. */
  get left(): RemovalNotice | null {
    return this.#content.left;
  }

  saveLeft(left: RemovalNotice): void {
    this.write((content) => (content.left = left));
  }

  /** True if this instance has lost the disk, by a crash or to a newer instance. */
  get isGone(): boolean {
    return this.#isGone;
  }

  /** The number of transactions that are not durable yet, the open one included. */
  get pendingTransactions(): number {
    return this.#begun - this.#durable;
  }

  persist(persist: PersistBatch): void {
    const { hardState, chunk, install, repair, audit, compactTo } = persist;
    const { truncateFrom, entries, quiescenceRecord, commitIndex } = persist;
    this.write((content) => {
      if (hardState !== null) content.hardState = hardState;
      if (chunk !== null) storeChunk(content, chunk.place, chunk.data);
      if (install !== null) installSnapshot(content, install);
      if (repair !== null) replaceState(content, repair);
      if (audit !== null) content.audit = audit;
      if (compactTo !== null) {
        content.base = compactTo;
        const holds = ({ index }: IndexedConfiguration): boolean => index <= compactTo.index;
        const holding = content.configurations.findLastIndex(holds);
        content.configurations = content.configurations.slice(holding);
        content.entries = content.entries.filter(({ index }) => index > compactTo.index);
      }
      if (truncateFrom !== null) {
        const stays = ({ index }: { readonly index: LogIndex }): boolean => index < truncateFrom;
        content.entries = content.entries.filter(stays);
        content.configurations = content.configurations.filter(stays);
      }
      content.entries.push(...entries);
      if (entries.length > 0) content.commitIndex = commitIndex;
      const added = entries.filter((entry) => entry.type === "configuration");
      content.configurations = [...content.configurations, ...added];
      if (quiescenceRecord !== "ended")
        content.quiescenceRecord = quiescenceRecord ?? content.quiescenceRecord;
      else if (entries.length === 0) content.quiescenceRecord = null;
    });
  }

  /** Continues the log after a snapshot. */
  protected replaceLog({ configuration, ...base }: SnapshotMetadata): void {
    this.write((content) => {
      content.base = base;
      content.configurations = [{ index: base.index, configuration }];
      content.entries = [];
    });
  }

  async durable(): Promise<void> {
    this.#throwFailure();
    await this.gate();
    this.#throwFailure();
  }

  /**
   * The output gate, which holds outgoing messages: resolves when all writes so far are durable.
   */
  gate(): Promise<void> {
    const upTo = this.#begun;
    if (upTo <= this.#durable) return Promise.resolve();
    return new Promise((resolve) => this.#waits.push({ upTo, resolve }));
  }

  /**
   * Ends the open transaction. Happens by itself in the next microtask. The simulator, which has no
   * microtasks between events, calls it.
   */
  endTransaction(): void {
    if (this.#transaction.length === 0) return;
    this.#waiting.push(this.#transaction);
    this.#transaction = [];
    if (!this.#isHeld) this.#disk.later(() => !this.#isHeld && this.flush(1));
  }

  /** From now on transactions become durable only by `flush` or `release`. */
  hold(): void {
    this.#isHeld = true;
  }

  release(): void {
    this.#isHeld = false;
    this.endTransaction();
    this.flush();
  }

  /** Makes the oldest finished transactions durable. */
  flush(count = Number.POSITIVE_INFINITY): void {
    if (this.#isGone) return;
    for (const writes of this.#waiting.splice(0, count)) {
      this.#disk.commit(writes);
      this.#durable++;
    }
    const done = this.#waits.filter(({ upTo }) => upTo <= this.#durable);
    this.#waits = this.#waits.filter(({ upTo }) => upTo > this.#durable);
    for (const { resolve } of done) resolve();
  }

  /** True if writes fail. */
  get isBroken(): boolean {
    return this.#writeFailure !== null;
  }

  tamper(change: (state: Tampered) => void): void {
    change(this.#content);
  }

  /** From now on `durable` rejects, or every write throws. */
  fail(error: Error, at: "wait" | "write" = "wait"): void {
    if (at === "wait") this.#failure = error;
    else this.#writeFailure = error;
  }

  /**
   * Disconnects the instance from the disk. Of the finished transactions the oldest `survivors`
   * become durable; the others and the open one are lost. Later writes are visible to this instance
   * only, and `durable` never resolves.
   */
  crash(survivors = 0): void {
    if (survivors > 0) this.flush(survivors);
    this.#isGone = true;
  }

  #throwFailure(): void {
    if (this.#failure !== null) throw this.#failure;
  }

  protected write(write: Write): void {
    if (this.#writeFailure !== null) throw this.#writeFailure;
    write(this.#content);
    if (this.#transaction.length === 0) {
      this.#begun++;
      queueMicrotask(() => this.endTransaction());
    }
    this.#transaction.push(write);
  }
}

class MemoryLog implements StoredLog {
  readonly #content: Content;

  constructor(content: Content) {
    this.#content = content;
  }

  get base(): EntryId {
    return this.#content.base;
  }

  get configurations(): readonly IndexedConfiguration[] {
    return this.#content.configurations;
  }

  get commitIndex(): LogIndex {
    return maxIndex(this.#content.commitIndex, this.base.index);
  }

  get bytes(): number {
    return this.#content.entries.reduce((sum, entry) => sum + sizeOf(entry), 0);
  }

  compactionIndex(bytes: number): LogIndex {
    let kept = 0;
    const last = this.#content.entries.findLast((entry) => (kept += sizeOf(entry)) > bytes);
    return last?.index ?? this.base.index;
  }

  get last(): EntryId {
    const last = this.#content.entries.at(-1);
    return last === undefined ? this.base : { term: last.term, index: last.index };
  }

  termAt(index: LogIndex): Term {
    if (index === this.base.index) return this.base.term;
    const entry = this.#content.entries[index - this.base.index - 1];
    if (entry === undefined) throw new Error(`the log has no entry ${index}`);
    return entry.term;
  }

  slice(from: LogIndex, to: LogIndex, maxBytes: number): Entry[] {
    const found: Entry[] = [];
    let bytes = 0;
    const { index: base } = this.base;
    for (const entry of this.#content.entries.slice(from - base - 1, to - base)) {
      bytes += entry.data.byteLength;
      if (found.length > 0 && bytes > maxBytes) break;
      found.push(entry);
    }
    return found;
  }
}

function copyOf(content: Content): Content {
  return {
    ...content,
    entries: [...content.entries],
    ...copyOfState(content),
    incoming: content.incoming === null ? null : copyOfState(content.incoming),
  };
}

/** The approximate size of an entry in the log. */
const sizeOf = ({ data }: Entry): number => data.byteLength + 20;

function installSnapshot(content: Content, { configuration, ...snapshot }: SnapshotMetadata): void {
  replaceState(content, snapshot);
  content.base = snapshot;
  content.configurations = [{ index: snapshot.index, configuration }];
  content.entries = [];
}
