/**
 * Finds the sequence numbers that the record of a request id may have, with 8 bytes of memory for each record. The records
 * themselves would take 4 MB in each busy replica, and many replicas can share an isolate.
 *
 * The index is a hash table whose chains run from newer to older records, so removing the oldest record changes no link.
 */

const pageSize = 1024;
const bucketBits = 11;
const maxUint16 = 0xffff;

/** The records of consecutive sequence numbers. */
interface Page {
  readonly hashes: Uint32Array;
  /** The distance to the previous record in the same bucket; 0 without one. */
  readonly links: Uint16Array;
  /** The estimated size of each record; 0 for a number without a record. */
  readonly bytes: Uint16Array;
}

export class RecordIndex {
  readonly #pages = new Map<number, Page>();
  /** The sequence number of the newest record in each bucket. */
  readonly #newest = new Float64Array(2 ** bucketBits);
  readonly #seed: number;
  #first: number;
  #bytes = 0;

  /** @param seed keeps clients from choosing request ids with one hash. */
  constructor(first: number, seed: number) {
    this.#seed = seed;
    this.#first = first;
  }

  /** The lowest sequence number that can have a record. */
  get first(): number {
    return this.#first;
  }

  /** The sum of the sizes of all records. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Adds the newest record. The index can span up to 65,535 sequence numbers. */
  add(requestId: string, sequence: number, bytes: number): void {
    const page = this.#pageOf(sequence) ?? this.#addPage(sequence);
    const [slot, hash] = [sequence % pageSize, hashOf(requestId, this.#seed)];
    const previous = this.#newest[bucketOf(hash)]!;
    this.#newest[bucketOf(hash)] = sequence;
    page.hashes[slot] = hash;
    page.links[slot] = previous >= this.#first && previous < sequence ? sequence - previous : 0;
    page.bytes[slot] = Math.min(bytes, maxUint16);
    this.#bytes += page.bytes[slot];
  }

  /** Advances `first` by one. Returns false if that number had no record. */
  removeFirst(): boolean {
    const sequence = this.#first++;
    const bytes = this.#pageOf(sequence)?.bytes[sequence % pageSize] ?? 0;
    this.#bytes -= bytes;
    if (this.#first % pageSize === 0) this.#pages.delete(Math.floor(sequence / pageSize));
    return bytes > 0;
  }

  /** Returns the sequence numbers of the records whose request id has the same hash, newest first. */
  candidatesFor(requestId: string): number[] {
    const hash = hashOf(requestId, this.#seed);
    const candidates: number[] = [];
    for (let sequence = this.#newest[bucketOf(hash)]!; sequence >= this.#first;) {
      const { hashes, links } = this.#pageOf(sequence)!;
      const slot = sequence % pageSize;
      if (hashes[slot] === hash) candidates.push(sequence);
      sequence -= links[slot]! || Infinity;
    }
    return candidates;
  }

  #pageOf(sequence: number): Page | undefined {
    return this.#pages.get(Math.floor(sequence / pageSize));
  }

  #addPage(sequence: number): Page {
    const page = {
      hashes: new Uint32Array(pageSize),
      links: new Uint16Array(pageSize),
      bytes: new Uint16Array(pageSize),
    };
    this.#pages.set(Math.floor(sequence / pageSize), page);
    return page;
  }
}

/** FNV-1a, with the seed in its offset basis. A collision only costs a read of the other record. */
function hashOf(text: string, seed: number): number {
  let hash = 0x81_1c_9d_c5 ^ seed;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01_00_01_93);
  // The last character would hardly change the high bits.
  return Math.imul(hash, 0x9e_37_79_b1) >>> 0;
}

/** The high bits, since only they depend on the whole seed. */
const bucketOf = (hash: number): number => hash >>> (32 - bucketBits);
