/** Keeps the open copies of one request so few that its leader checks get connections too (docs/internals/raft-rules.md, W2). */
import { Deadline } from "../../deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { dueMs } from "../calls/lateness.ts";

/** So many copies try different paths, so none of them waits for an earlier one. */
const firstCopies = 3;

/** The most open copies after those. */
const maxOpenCopies = 2;

/**
 * A new copy replaces an open one that is late. That makes a write ambiguous, so the first direct and the first relayed copy
 * get this much time for a refusal, as a share of `contactTimeoutMs`.
 */
const firstCopyTimes = [1, 2];

interface Copy {
  readonly isDirect: boolean;
  /** The time for which no other copy replaces this one. */
  readonly kept: Deadline;
  readonly end: AbortController;
}

export class OpenCopies {
  readonly #group: ReplicaGroupClient;
  /** From the oldest copy. */
  readonly #open = new Set<Copy>();
  #count = 0;

  constructor(group: ReplicaGroupClient) {
    this.#group = group;
  }

  /** Ends late copies for a new one. Returns false if the new one has to wait. */
  makeRoom(): boolean {
    const excess = this.#count < firstCopies ? 0 : Math.max(0, this.#open.size + 1 - maxOpenCopies);
    const replaced = [...this.#open].filter(({ kept }) => kept.isOver).slice(0, excess);
    for (const { end } of replaced) end.abort();
    return replaced.length === excess;
  }

  /** Sends a copy to the leader through a voter. `send` gets the signal that ends the copy. */
  add<T>(leader: string, via: string, send: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const firstMs = (firstCopyTimes[this.#count++] ?? 0) * this.#group.settings.contactTimeoutMs;
    const kept = new Deadline(Math.max(firstMs, dueMs(this.#group, via, "late")));
    const copy = { kept, end: new AbortController(), isDirect: via === leader };
    this.#open.add(copy);
    return send(copy.end.signal).finally(() => this.#open.delete(copy));
  }

  /** Ends the direct copies. A relay gives up by itself, and its response shows the isolate a working path. */
  end(): void {
    for (const { end, isDirect } of this.#open) if (isDirect) end.abort();
  }
}
