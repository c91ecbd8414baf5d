/** An interval of revisions, with both ends. */
export type RevisionRange = readonly [first: number, last: number];

/** A set of revisions that are mostly adjacent. */
export class RevisionSet {
  /** In ascending order, with gaps between them. */
  readonly #ranges: RevisionRange[];

  constructor(ranges: readonly RevisionRange[] = []) {
    this.#ranges = [...ranges];
  }

  get ranges(): readonly RevisionRange[] {
    return this.#ranges;
  }

  has(revision: number): boolean {
    const [, last] = this.#ranges[this.#indexOf(revision)] ?? [0, 0];
    return revision <= last;
  }

  /** Adds a revision that is higher than all others. */
  add(revision: number): void {
    const [first, last] = this.#ranges.at(-1) ?? [0, Number.NEGATIVE_INFINITY];
    if (revision <= last) return;
    if (revision === last + 1) this.#ranges.pop();
    this.#ranges.push([revision === last + 1 ? first : revision, revision]);
  }

  /** Adds revisions that are higher than all others. */
  addAll({ ranges }: RevisionSet): void {
    for (const [first, last] of ranges)
      for (let revision = first; revision <= last; revision++) this.add(revision);
  }

  /** Finds the last range that begins at or before a revision; -1 without one. */
  #indexOf(revision: number): number {
    let [low, high] = [0, this.#ranges.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#ranges[middle]![0] <= revision) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}
