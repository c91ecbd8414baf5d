/**
 * The stored format of sorted entries, with its reader (`Entries`) and writer (`EntriesWriter`).
 *
 * Packed entries are their number (4 bytes), the end offset of each (4 bytes each), and the
 * entries. An entry is the length of its name (2 bytes), the name, a byte that is 1 for a
 * tombstone, and the value. The highest bit of the number marks "plain" entries, which a merge can
 * copy without looking at each. The offsets let a lookup search and copy entries without decoding
 * the others.
 *
 * In a block, a checksum (4 bytes) follows the last entry. No offset leads there, so release 0.7 neither reads nor copies it.
 */

import { assert } from "../../../assert.ts";
import { checksumOf } from "../checksum.ts";
import { expectIntact } from "../../object/damage.ts";

/**
 * The name of an entry: text of the characters U+0000 to U+00FF, one for each byte, so that
 * JavaScript orders names as SQLite orders blobs.
 */
export type Name = string;

/** The value is null for a tombstone, which hides the entries of deeper levels. */
export type Entry = readonly [name: Name, value: Uint8Array | null];

/** An entry in a part of a block. */
export interface Position {
  readonly part: Entries;
  readonly index: number;
}

/**
 * The bit in the number of entries that says: no entry is a tombstone, and no key has two versions.
 */
const plainFlag = 2 ** 31;

const checksumBytes = 4;

/** Reused for the characters of short names. With a new array, reading a name takes 40 % longer. */
const codesByLength = Array.from({ length: 96 }, (_, length) => Array.from({ length }, () => 0));

/** Reads sorted entries from their packed bytes. */
export class Entries {
  readonly data: Uint8Array;
  readonly #view: DataView;

  constructor(data: Uint8Array) {
    this.data = data;
    this.#view = new DataView(data.buffer, data.byteOffset, data.byteLength);
  }

  static readonly empty = new Entries(new Uint8Array(4));

  get length(): number {
    return this.#view.getUint32(0) & (plainFlag - 1);
  }

  /** True if no entry can become superfluous unless its key changes. */
  get isPlain(): boolean {
    return this.#view.getUint32(0) >= plainFlag;
  }

  nameAt(index: number): Name {
    const start = this.startOf(index) + 2;
    const length = this.#view.getUint16(start - 2);
    const codes = codesByLength[length] ?? Array<number>(length);
    for (let i = 0; i < length; i++) codes[i] = this.data[start + i]!;
    return String.fromCharCode(...codes);
  }

  isTombstoneAt(index: number): boolean {
    const start = this.startOf(index);
    return this.data[start + 2 + this.#view.getUint16(start)] === 1;
  }

  /**
   * Returns the value of an entry as a view of the packed bytes, not a copy; null for a tombstone.
   */
  valueAt(index: number): Uint8Array | null {
    const start = this.startOf(index);
    const flag = start + 2 + this.#view.getUint16(start);
    return this.data[flag] === 1 ? null : this.data.subarray(flag + 1, this.startOf(index + 1));
  }

  /** Returns the number of entries whose names are less than the given one. */
  rankOf(name: Name): number {
    let [from, to] = [0, this.length];
    // Imports and appends look behind the last entry for each key.
    if (to > 0 && this.#isLess(to - 1, name)) return to;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.#isLess(middle, name)) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  #isLess(index: number, name: Name): boolean {
    const start = this.startOf(index) + 2;
    const length = this.#view.getUint16(start - 2);
    const common = Math.min(length, name.length);
    for (let i = 0; i < common; i++) {
      const difference = this.data[start + i]! - name.charCodeAt(i);
      if (difference !== 0) return difference < 0;
    }
    return length < name.length;
  }

  /** Returns the byte offset of an entry, or the end of the last one. */
  startOf(index: number): number {
    return index === 0 ? 4 + 4 * this.length : this.#view.getUint32(4 * index);
  }
}

/** A larger buffer is not kept for the next writer. */
const maxReusedBytes = 1024 * 1024;

/**
 * Collects sorted entries, and packs them. A new writer takes over the buffer of the one before,
 * which must be finished: with a buffer for each block, the garbage collector would interrupt many
 * checkpoints.
 */
export class EntriesWriter {
  static #newest: EntriesWriter | null = null;
  /** The bytes of all entries, and room for more. */
  #data: Uint8Array;
  /** The end of each entry in `#data`. */
  readonly #ends: number[] = [];
  #end = 0;
  /**
   * Becomes `Entries.isPlain`. The caller must clear it for tombstones or several versions of a
   * key.
   */
  isPlain = true;

  constructor() {
    const before = EntriesWriter.#newest;
    const canReuse = before !== null && before.#data.byteLength <= maxReusedBytes;
    this.#data = canReuse ? before.#data : new Uint8Array(1024);
    EntriesWriter.#newest = this;
  }

  get length(): number {
    return this.#ends.length;
  }

  get bytes(): number {
    return this.#end;
  }

  add([name, value]: Entry): void {
    const start = this.#end;
    this.#extend(3 + name.length + (value?.byteLength ?? 0));
    const data = this.#data;
    data[start] = name.length >> 8;
    data[start + 1] = name.length;
    for (let i = 0; i < name.length; i++) data[start + 2 + i] = name.charCodeAt(i);
    data[start + 2 + name.length] = value === null ? 1 : 0;
    if (value !== null) data.set(value, start + 3 + name.length);
    this.#ends.push(this.#end);
  }

  /** Adds the packed entries from index `from` to before index `to`. */
  copy(entries: Entries, from: number, to: number): void {
    const [start, end] = [entries.startOf(from), entries.startOf(to)];
    const shift = this.#end - start;
    this.#extend(end - start);
    this.#data.set(entries.data.subarray(start, end), start + shift);
    for (let i = from + 1; i <= to; i++) this.#ends.push(entries.startOf(i) + shift);
  }

  pack(): Entries {
    return this.#pack(0, this.length);
  }

  /**
   * Returns entries for blocks of about equal size, none larger than `maxBytes` unless it has a
   * single entry; and of each, at most `maxParts` parts of about equal size.
   */
  toBlocks(maxBytes: number, maxParts: number): Entries[][] {
    const blocks: Entries[][] = [];
    for (let from = 0, to: number; from < this.length; from = to) {
      const count = Math.ceil(this.#bytesOf(from, this.length) / maxBytes);
      to = this.#endOfFirst(from, this.length, count);
      if (this.#bytesOf(from, to) > maxBytes && to > from + 1) to--;
      const parts = Math.ceil((this.#bytesOf(from, to) / maxBytes) * maxParts);
      blocks.push(this.#toParts(from, to, Math.min(parts, maxParts)));
    }
    return blocks;
  }

  #toParts(start: number, end: number, count: number): Entries[] {
    const parts: Entries[] = [];
    for (let from = start, to: number; from < end; from = to) {
      to = this.#endOfFirst(from, end, count - parts.length);
      parts.push(this.#pack(from, to));
    }
    return parts;
  }

  /** Returns where the first of `count` ranges of about equal size ends. */
  #endOfFirst(from: number, to: number, count: number): number {
    if (count === 1) return to;
    const bytes = this.#bytesOf(from, to) / count;
    let [low, high] = [from + 1, to];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#bytesOf(from, middle) < bytes) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #bytesOf(from: number, to: number): number {
    return 4 * (to - from) + (this.#ends[to - 1] ?? 0) - (this.#ends[from - 1] ?? 0);
  }

  #extend(bytes: number): void {
    this.#end += bytes;
    if (this.#end <= this.#data.byteLength) return;
    const data = new Uint8Array(2 * this.#end);
    data.set(this.#data);
    this.#data = data;
  }

  #pack(from: number, to: number): Entries {
    assert(EntriesWriter.#newest === this, "a later writer has taken the buffer");
    const first = 4 + 4 * (to - from);
    const start = this.#ends[from - 1] ?? 0;
    const size = 4 + this.#bytesOf(from, to);
    const data = new Uint8Array(new ArrayBuffer(size + checksumBytes), 0, size);
    data.set(this.#data.subarray(start, this.#ends[to - 1] ?? 0), first);
    const view = new DataView(data.buffer);
    view.setUint32(0, to - from + (this.isPlain ? plainFlag : 0));
    for (let i = from; i < to; i++)
      view.setUint32(4 * (i - from + 1), this.#ends[i]! - start + first);
    return new Entries(data);
  }
}

/** Returns entries with their checksum. They must come from a writer, which has left room for it. */
export function toColumn({ data }: Entries, place: number): Uint8Array {
  new DataView(data.buffer).setUint32(data.byteLength, checksumOf(data, place));
  return new Uint8Array(data.buffer);
}

/** Verifies stored entries. Entries that an earlier release has stored end without a checksum. */
export function fromColumn(column: ArrayBuffer | null, place: number): Entries {
  const stored = new Entries(new Uint8Array(column ?? new ArrayBuffer(0)));
  const size = stored.data.byteLength;
  expectIntact(size >= 4 && stored.startOf(0) <= size, "a block is incomplete");
  if (stored.startOf(stored.length) === size) return stored;
  const data = stored.data.subarray(0, size - checksumBytes);
  const checksum = new DataView(data.buffer).getUint32(data.byteLength);
  expectIntact(checksum === checksumOf(data, place), "a block has a wrong checksum");
  return stored;
}

/** Returns the entries of consecutive parts as one. */
export function joinEntries(parts: readonly Entries[]): Entries {
  const writer = new EntriesWriter();
  for (const part of parts) writer.copy(part, 0, part.length);
  writer.isPlain = parts.every(({ isPlain }) => isPlain);
  return writer.pack();
}

/**
 * Returns a name for bytes. It is built at once: appending would keep an object for each character.
 */
export const toLatin1 = (bytes: Uint8Array): Name => String.fromCharCode(...bytes);
