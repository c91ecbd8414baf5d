/** The memory that the cached results of all namespaces in an isolate share (docs/internals/edge-rules.md, K6). */

export interface Charged {
  /** The map that has the entry under its id. */
  readonly owner: Map<string, Charged>;
  readonly id: string;
  readonly bytes: number;
  readonly budget: Budget;
}

/** Keeps entries within a limit in bytes, by removing the least recently used ones from their owners. */
export class Budget {
  readonly #maxBytes: number;
  /** The least recently used first. */
  readonly #entries = new Set<Charged>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Adds an entry to its owner, unless it would take more than half of the limit. */
  add(entry: Charged): void {
    const earlier = entry.owner.get(entry.id);
    earlier?.budget.remove(earlier);
    if (entry.bytes > this.#maxBytes / 2) return;
    entry.owner.set(entry.id, entry);
    this.#entries.add(entry);
    this.#bytes += entry.bytes;
    while (this.#bytes > this.#maxBytes) this.remove(this.#entries.values().next().value!);
  }

  noteUse(entry: Charged): void {
    this.#entries.delete(entry);
    this.#entries.add(entry);
  }

  remove(entry: Charged): void {
    entry.owner.delete(entry.id);
    this.#entries.delete(entry);
    this.#bytes -= entry.bytes;
  }
}

/** The largest encoded result that counts as small, in bytes. */
const maxSmallBytes = 64 * 1024;

/** Large results have a budget of their own, so that they never displace small ones. */
export class Budgets {
  readonly #small = new Budget(8 * 1024 * 1024);
  readonly #large = new Budget(5 * 1024 * 1024);

  for(encodedBytes: number): Budget {
    return encodedBytes > maxSmallBytes ? this.#large : this.#small;
  }
}

const edgeBudgets = new WeakMap<object, Budgets>();

/** @param edge see `edgeOf`. */
export const budgetsOf = (edge: object): Budgets =>
  edgeBudgets.getOrInsertComputed(edge, () => new Budgets());
