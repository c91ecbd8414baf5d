/** Recognises the ids that were added most recently. */
export class RecentIds {
  readonly #capacity: number;
  readonly #ids = new Set<string>();
  /** A new iterator would have to skip all deleted ids. */
  readonly #oldest = this.#ids.keys();

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  /** Returns whether the id is new. */
  add(id: string): boolean {
    if (this.#ids.has(id)) return false;
    this.#ids.add(id);
    if (this.#ids.size > this.#capacity) this.#ids.delete(this.#oldest.next().value!);
    return true;
  }
}
