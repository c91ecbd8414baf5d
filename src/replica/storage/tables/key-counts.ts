/**
 * Remembers, in memory, how many present keys the sections of a generation have, so that a count scans only the sections at
 * the ends of its range. The sections cover all keys. A count divides those that it scans, and a merge changes none.
 *
 * Invariant: a known count is exact. So the generation must call `add` for each key that it creates or deletes. Forgetting is
 * always safe.
 */

import { compareKeys, containsRange, intersection, type KeyRange } from "../../../kv/key-range.ts";
import { type Cache, isolateCaches } from "../cache-budget.ts";
import { isBefore } from "../lsm/empty-ranges.ts";
import { type Advance, deployedLimits, type LsmTree } from "../lsm/tree.ts";

/** The keys from `from` to before the next section. */
interface Section {
  readonly from: string;
  /** Null if it is unknown. */
  count: number | null;
}

/** The limit for the sections of one generation: enough for four million short keys. */
const maxBytes = 512 * 1024;

/** The approximate size of a section besides its key. */
const overheadBytes = 80;

export class KeyCounts implements Cache {
  #sections: Section[] = [{ from: "", count: null }];
  #bytes = 0;

  add(key: string, change: 1 | -1): void {
    const section = this.#sections[this.#indexOf(key)]!;
    if (section.count !== null) section.count += change;
  }

  /** Returns the same as `rows.advance` at the newest version. */
  advance(rows: Pick<LsmTree<never>, "advance">, range: KeyRange, limit: number): Advance {
    if (this.#bytes > maxBytes) this.clear();
    // A scan fills other caches, for which the budget can clear this one.
    const sections = this.#sections;
    const sectionKeys = Math.ceil(deployedLimits.blockBytes / 64);
    let count = 0;
    for (let at = this.#indexOf(range.from); at < sections.length; at++) {
      const section = sections[at]!;
      if (!isBefore(section.from, range.to)) break;
      const whole = { from: section.from, to: sections[at + 1]?.from ?? null };
      const isCovered = containsRange(range, whole);
      if (isCovered && section.count !== null && count + section.count <= limit) {
        count += section.count;
        continue;
      }
      const scanned = intersection(range, whole);
      const step = rows.advance(scanned, Math.min(sectionKeys, limit - count));
      count += step.count;
      if (step.next === null) {
        if (isCovered) section.count = step.count;
      } else if (step.count < sectionKeys) return { count, next: step.next };
      else {
        section.count = null;
        if (scanned.from !== section.from) this.#insert(sections, ++at, scanned.from);
        sections[at]!.count = step.count;
        this.#insert(sections, at + 1, step.next);
      }
    }
    return { count, next: null };
  }

  clear(): void {
    this.#sections = [{ from: "", count: null }];
    this.#bytes = 0;
  }

  #insert(sections: Section[], at: number, from: string): void {
    sections.splice(at, 0, { from, count: null });
    this.#bytes += 2 * from.length + overheadBytes;
    isolateCaches.charge(this, this.#bytes);
  }

  #indexOf(key: string): number {
    let [from, to] = [1, this.#sections.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (compareKeys(this.#sections[middle]!.from, key) <= 0) from = middle + 1;
      else to = middle;
    }
    return from - 1;
  }
}
