/**
 * A cache of the parts of blocks or of their filters, which drops the least recently used part beyond its size. It also
 * counts towards the budget of the isolate (../cache-budget.ts), which can clear it. `Blocks` must
 * replace or delete the cached parts of each block that it writes, or reads would see old entries.
 */

import { type Cache, isolateCaches } from "../cache-budget.ts";

/** The parts that were used last, by an id that is made of the block and the part's number. */
export class PartCache<Part> implements Cache {
  readonly #maxBytes: number;
  readonly #sizeOf: (part: Part) => number;
  /** The cached parts, with the most recently used at the end. */
  readonly #parts = new Map<number, Part>();
  #bytes = 0;

  constructor(maxBytes: number, sizeOf: (part: Part) => number) {
    this.#sizeOf = sizeOf;
    this.#maxBytes = maxBytes;
  }

  get(id: number): Part | null {
    const part = this.#parts.get(id);
    if (part === undefined) return null;
    this.#parts.delete(id);
    this.#parts.set(id, part);
    return part;
  }

  put(id: number, part: Part): void {
    this.delete(id);
    this.#parts.set(id, part);
    this.#bytes += this.#sizeOf(part);
    if (this.#bytes > this.#maxBytes) this.#trim();
    isolateCaches.charge(this, this.#bytes);
  }

  delete(id: number): void {
    const part = this.#parts.get(id);
    if (part === undefined) return;
    this.#bytes -= this.#sizeOf(part);
    this.#parts.delete(id);
  }

  clear(): void {
    this.#parts.clear();
    this.#bytes = 0;
  }

  /** Drops more than necessary, because each new iterator first passes the gaps of all deleted parts. */
  #trim(): void {
    for (const oldest of this.#parts.keys()) {
      if (this.#bytes <= this.#maxBytes * (31 / 32)) return;
      this.delete(oldest);
    }
  }
}
