import { assert } from "../../assert.ts";
import { RecordIndex } from "./record-index.ts";
import { compactResult, type RecordedResult, estimateRecordBytes } from "./recorded-result.ts";

/** The result of a request, and its number in the sequence of all commands. */
export interface RequestRecord {
  readonly requestId: string;
  readonly sequence: number;
  readonly result: RecordedResult;
}

/**
 * The number of results in the window. It covers the edge's whole request timeout at a few thousand
 * writes a second.
 */
export const dedupWindowSize = 32_768;

/** Limits the records of a window, in bytes. Records of plain puts stay far below it. */
export const maxDedupWindowBytes = 16 * 1024 * 1024;

/**
 * Makes a command that arrives more than once take effect once (thesis, 6.3), in bounded memory and
 * without clocks.
 *
 * The window holds the results of the last `size` commands by request id, fewer if they exceed
 * `maxDedupWindowBytes`. Each request carries its `floor`: a sequence number that its sender had
 * seen before it first sent the request. If the request took effect earlier, its record has a
 * higher number. So once records above the floor have left the window, this request's record may be
 * among them, and it is refused as expired rather than applied again.
 *
 * Memory has only an index and the newest records, which most retries need. The retry of an older request reads its record from storage.
 */
export class DedupWindow {
  readonly #load: (from?: number) => Iterable<RequestRecord>;
  readonly #size: number;
  /** The records are loaded on first use, because most times that a replica starts it writes nothing. */
  #isLoaded = false;
  /** Null without records. */
  #index: RecordIndex | null = null;
  /** The newest records, in a ring by their sequence numbers. */
  #recent: RequestRecord[] = [];
  readonly #recentSize: number;
  /** The older records that were read last, by their sequence numbers. The retries of one batch need neighbouring records. */
  readonly #reread = new Map<number, RequestRecord>();
  readonly #hashSeed: number;
  /** The number of the newest record that was evicted for its size. */
  #lastEvictedSequence = 0;
  #unsaved: RequestRecord[] = [];

  /**
   * @param load reads the stored records, in the order of the sequence: those of the window, or those from a sequence
   * number on. It may return earlier ones too.
   * @param size the number of records. Must be the same on all replicas, for ever.
   * @param hashSeed see `RecordIndex`. No result depends on it.
   */
  constructor(load: (from?: number) => Iterable<RequestRecord>, size: number, hashSeed = 0) {
    this.#hashSeed = hashSeed;
    this.#load = load;
    this.#size = size;
    this.#recentSize = Math.ceil(size / 32);
  }

  find(requestId: string): RecordedResult | null {
    this.#loadRecords();
    for (const sequence of this.#index?.candidatesFor(requestId) ?? []) {
      const record = this.#recordAt(sequence);
      if (record.requestId === requestId) return record.result;
    }
    return null;
  }

  /** True if a request without a record may have had one, so that it must not be applied. */
  isExpired(floor: number, sequence: number): boolean {
    this.#loadRecords();
    return sequence - floor > this.#size || floor < this.#lastEvictedSequence;
  }

  add(record: RequestRecord): void {
    this.#loadRecords();
    this.#insert(record);
    this.#unsaved.push(record);
  }

  /** The records since the last call, to be stored in the same transaction as their effects, and before the next `find`. */
  takeUnsaved(): readonly RequestRecord[] {
    const unsaved = this.#unsaved;
    this.#unsaved = [];
    return unsaved;
  }

  /** Forgets all records in memory. Must be called after the stored records have been replaced. */
  reset(): void {
    this.#isLoaded = false;
    this.#index = null;
    this.#recent = [];
    this.#reread.clear();
    this.#lastEvictedSequence = 0;
    this.#unsaved = [];
  }

  #recordAt(sequence: number): RequestRecord {
    const recent = this.#recent[sequence % this.#recentSize];
    if (recent?.sequence === sequence) return recent;
    if (!this.#reread.has(sequence)) this.#readAround(sequence);
    const record = this.#reread.get(sequence);
    // Without its record, the retry would be applied again. A new instance builds its index from the stored records.
    assert(record !== undefined, `the record of write ${sequence} is neither stored nor unsaved`);
    return record;
  }

  #readAround(sequence: number): void {
    const from = sequence - (sequence % this.#recentSize);
    this.#reread.clear();
    for (const records of [this.#load(from), this.#unsaved]) {
      for (const record of records) {
        if (record.sequence >= from + this.#recentSize) return;
        if (record.sequence >= from) this.#reread.set(record.sequence, compact(record));
      }
    }
  }

  #loadRecords(): void {
    if (this.#isLoaded) return;
    // An earlier attempt may have failed halfway.
    this.reset();
    for (const record of this.#load()) this.#insert(record);
    this.#isLoaded = true;
  }

  /** Adds the newest record and removes those that leave the window. */
  #insert(record: RequestRecord): void {
    const { requestId, sequence, result } = record;
    // After a long gap, as after the deletion of a namespace, no record stays.
    if (sequence - (this.#index?.first ?? 0) >= 2 * this.#size) this.#index = null;
    const index = (this.#index ??= new RecordIndex(sequence, this.#hashSeed));
    while (index.first <= sequence - this.#size) index.removeFirst();
    index.add(requestId, sequence, estimateRecordBytes(requestId, result));
    this.#recent[sequence % this.#recentSize] = compact(record);
    while (index.bytes > maxDedupWindowBytes) {
      if (index.removeFirst()) this.#lastEvictedSequence = index.first - 1;
    }
  }
}

function compact(record: RequestRecord): RequestRecord {
  const result = compactResult(record.result);
  return result === record.result ? record : { ...record, result };
}
