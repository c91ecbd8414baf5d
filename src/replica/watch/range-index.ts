import { isInRange, type KeyRange, nextKey, prefixRangeEnd } from "../../kv/key-range.ts";

interface RangeItems<Item> {
  readonly range: KeyRange;
  readonly items: Set<Item>;
}

/** Finds the items whose ranges contain a key, without visiting the other items. */
export class RangeIndex<Item> {
  /** The ranges by a prefix of all their keys, and then by their ids. */
  readonly #byPrefix = new Map<string, Map<string, RangeItems<Item>>>();
  /** The lengths of all prefixes so far. The limit for keys bounds their number. */
  readonly #lengths = new Set<number>();

  add(range: KeyRange, item: Item): void {
    const [prefix, id] = [prefixOf(range), idOf(range)];
    const ranges = this.#byPrefix.get(prefix) ?? new Map<string, RangeItems<Item>>();
    const items = ranges.get(id)?.items ?? new Set<Item>();
    this.#byPrefix.set(prefix, ranges.set(id, { range, items: items.add(item) }));
    this.#lengths.add(prefix.length);
  }

  delete(range: KeyRange, item: Item): void {
    const [prefix, id] = [prefixOf(range), idOf(range)];
    const ranges = this.#byPrefix.get(prefix);
    const items = ranges?.get(id)?.items;
    items?.delete(item);
    if (items?.size === 0) ranges!.delete(id);
    if (ranges?.size === 0) this.#byPrefix.delete(prefix);
  }

  /** Returns each item once. Items with equal ranges are adjacent. */
  containing(keys: readonly string[]): Item[] {
    const found = new Set<Set<Item>>();
    for (const key of keys) {
      for (const length of this.#lengths) {
        if (length > key.length) continue;
        for (const { range, items } of this.#byPrefix.get(key.slice(0, length))?.values() ?? [])
          if (isInRange(key, range)) found.add(items);
      }
    }
    return [...found].flatMap((items) => Array.from(items));
  }
}

/** Edges watch only a key or a prefix. Any other range is compared with every key. */
const prefixOf = ({ from, to }: KeyRange): string =>
  to === nextKey(from) || to === prefixRangeEnd(from) ? from : "";

const idOf = ({ from, to }: KeyRange): string => JSON.stringify([from, to]);
