import type { Deadline } from "../../base/deadline.ts";

/**
 * Counts the work of an isolate's requests that has begun and not ended. A cancelled request never reports an end, so each
 * entry also ends with its deadline.
 */
export class Running {
  /** From the oldest entry. */
  readonly #entries = new Set<{ readonly deadline: Deadline }>();

  /** Returns the function that ends the entry. */
  add(deadline: Deadline): () => void {
    const entry = { deadline };
    // This removes the oldest entries of cancelled requests.
    this.exceeds(0);
    this.#entries.add(entry);
    return () => void this.#entries.delete(entry);
  }

  exceeds(limit: number): boolean {
    let count = 0;
    for (const entry of this.#entries) {
      if (entry.deadline.isOverdueBy(0)) this.#entries.delete(entry);
      else if (++count > limit) return true;
    }
    return false;
  }
}
