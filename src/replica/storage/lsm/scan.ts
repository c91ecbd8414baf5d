/**
 * Range scans of an LSM tree at a version, in either order. `scanLevel` yields the candidates of
 * one level, and `mergeVisible` merges all sources into the newest version of each key that is not
 * after the wanted one. Tombstones are yielded too, because they hide the values of deeper levels.
 *
 * Both are lazy, so a scan reads only the parts that its caller consumes. The sources must be
 * passed newest first, because the first one wins among entries of the same name.
 */

import type { SortOrder } from "../../../kv/table.ts";
import { lastNameOf } from "./blocks.ts";
import type { Entries, Name, Position } from "./entries.ts";
import type { Levels, NameRange } from "./levels.ts";
import { endOf, haveSameKey, keyOf, startOf, toName, versionOf } from "./versions.ts";

/** The entries that a scan wants. It ignores versions after `last`. */
export interface ScanOptions {
  readonly order: SortOrder;
  readonly last: number;
}

/**
 * Yields the entries of a level in a range. For each key these include its last version up to
 * `last`, and few others: the scan seeks past a key whose versions fill whole parts.
 */
export function* scanLevel(
  levels: Levels,
  level: number,
  range: NameRange,
  options: ScanOptions,
): Generator<Position, void, undefined> {
  const isAscending = options.order === "ascending";
  let { from, to } = range;
  let previous: Position | null = null;
  seek: for (;;) {
    const parts = isAscending ? levels.partsFrom(level, from) : levels.partsBefore(level, to);
    for (const part of parts) {
      const [first, end] = [part.rankOf(from), to === null ? part.length : part.rankOf(to)];
      if (part.isPlain) {
        for (let i = 0; i < end - first; i++)
          yield (previous = { part, index: isAscending ? first + i : end - 1 - i });
      } else if (first < end && haveSameKey(part.nameAt(0), lastNameOf(part))) {
        const key = keyOf(part.nameAt(0));
        const found = levels.find(level, toName(key, options.last));
        if (found !== null && (previous === null || nameOf(previous) !== nameOf(found)))
          yield (previous = found);
        if (isAscending) from = endOf(key);
        else to = startOf(key);
        continue seek;
      } else for (previous of visibleIn(part, [first, end], options)) yield previous;
      if (isAscending ? end < part.length : first > 0) return;
    }
    return;
  }
}

const nameOf = ({ part, index }: Position): Name => part.nameAt(index);

/** Yields the last version up to `last` of each key in a part. */
function* visibleIn(
  part: Entries,
  [first, end]: readonly [first: number, end: number],
  { order, last }: ScanOptions,
): Generator<Position, void, undefined> {
  const isAscending = order === "ascending";
  let neighbour: Name | null = null;
  for (let [from, to] = [first, end]; from < to;) {
    const at = isAscending ? from : to - 1;
    const name: Name = neighbour ?? part.nameAt(at);
    neighbour = from + 1 === to ? null : part.nameAt(isAscending ? at + 1 : at - 1);
    // Most keys have one entry, as in a run of tombstones, and need no search.
    if (neighbour === null || !haveSameKey(name, neighbour)) {
      if (versionOf(name) <= last) yield { part, index: at };
      if (isAscending) from++;
      else to--;
      continue;
    }
    neighbour = null;
    const key = keyOf(name);
    const start = Math.max(from, part.rankOf(startOf(key)));
    const next = Math.min(to, part.rankOf(endOf(key)));
    const index = Math.min(next, part.rankOf(`${toName(key, last)}\0`)) - 1;
    if (index >= start) yield { part, index };
    if (isAscending) from = next;
    else to = start;
  }
}

/**
 * Merges sources that are sorted by name, and yields the last version up to `last` of each key. If
 * several sources have an entry of the same name, the first source wins.
 */
export function* mergeVisible<Entry extends { readonly name: Name }>(
  sources: readonly Iterator<Entry>[],
  { order, last }: ScanOptions,
): Generator<Entry, void, undefined> {
  const isAscending = order === "ascending";
  const heads = sources.map((source) => ({ source, entry: nextOf(source) }));
  /** The newest version of the present key so far. */
  let visible: Entry | null = null;
  for (;;) {
    let next: Entry | null = null;
    for (const { entry } of heads) {
      if (entry === null) continue;
      if (next === null || (isAscending ? entry.name < next.name : entry.name > next.name))
        next = entry;
    }
    if (next === null) break;
    if (versionOf(next.name) <= last) {
      const isNewKey = visible === null || !haveSameKey(visible.name, next.name);
      if (isNewKey && !isAscending) yield next;
      else if (isNewKey && visible !== null) yield visible;
      visible = next;
    }
    for (const head of heads) if (head.entry?.name === next.name) head.entry = nextOf(head.source);
  }
  if (isAscending && visible !== null) yield visible;
}

function nextOf<T>(source: Iterator<T>): T | null {
  const { done, value } = source.next();
  return done === true ? null : value;
}
