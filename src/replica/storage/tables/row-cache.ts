/**
 * Caches the present rows of one generation that were loaded or written last. A lookup in the
 * database takes as long as all other work that a put does in the state machine.
 *
 * Beyond its size, the cache drops the rows that were added first; a hit does not change the order.
 * The generation must update the cache with each put and delete, or reads would return old rows.
 */

import type { Row } from "../../../kv/table.ts";
import { type Cache, isolateCaches } from "../cache-budget.ts";

/** The limit for the cached rows of one generation. */
const maxCacheBytes = 4 * 1024 * 1024;

/**
 * A full cache shrinks to this size at once, because each new iterator first passes the gaps of all deleted rows.
 * The cache must not keep an iterator instead: V8 would keep every earlier table of the map for it, with the replaced rows.
 */
const trimmedBytes = maxCacheBytes - 128 * 1024;

/** The approximate size of a cached row besides its key, value and metadata. */
const rowOverheadBytes = 300;

/** Larger values are not cached, since a few of them would fill the cache. */
const maxCachedValueBytes = 16 * 1024;

/** The cached rows of one generation, by key. */
export class RowCache implements Cache {
  /** The cached rows, oldest first. */
  readonly #rows = new Map<string, Row>();
  #bytes = 0;

  get(key: string): Row | null {
    return this.#rows.get(key) ?? null;
  }

  put(key: string, row: Row): void {
    this.delete(key);
    if (row.value.byteLength > maxCachedValueBytes) return;
    this.#rows.set(key, row);
    this.#bytes += sizeOf(key, row);
    if (this.#bytes > maxCacheBytes) this.#trim();
    isolateCaches.charge(this, this.#bytes);
  }

  clear(): void {
    this.#rows.clear();
    this.#bytes = 0;
  }

  delete(key: string): void {
    const row = this.#rows.get(key);
    if (row === undefined) return;
    this.#rows.delete(key);
    this.#bytes -= sizeOf(key, row);
  }

  #trim(): void {
    for (const oldest of this.#rows.keys()) {
      if (this.#bytes <= trimmedBytes) return;
      this.delete(oldest);
    }
  }
}

const sizeOf = (key: string, { value, metadata, contentType }: Row): number =>
  2 * key.length +
  value.byteLength +
  (metadata?.length ?? 0) +
  (contentType?.length ?? 0) +
  rowOverheadBytes;
