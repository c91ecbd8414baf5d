const pollMs = 5;

/** Lets a fault hold back the requests of clients, by the edge that they use. */
export class RequestGate {
  readonly #closed: (readonly string[])[] = [];
  #admitted = 0;

  /** No client of these edges begins a request until `work` has ended. */
  async closeDuring<T>(edges: readonly string[], work: () => Promise<T>): Promise<T> {
    this.#closed.push(edges);
    try {
      return await work();
    } finally {
      this.#closed.splice(this.#closed.indexOf(edges), 1);
    }
  }

  /** Lets one waiting request begin although its edge is closed. */
  admitOne(): void {
    this.#admitted = 1;
  }

  /** Resolves when clients of this edge may begin requests. */
  async pass(edge: string): Promise<void> {
    while (this.#closed.some((edges) => edges.includes(edge))) {
      await new Promise((resolve) => setTimeout(resolve, pollMs));
      if (this.#admitted === 0) continue;
      this.#admitted--;
      return;
    }
  }
}
