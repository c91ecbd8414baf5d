import type { ScheduledEvent, Scheduler } from "../simulation/scheduler.ts";

interface Transfer {
  leftBytes: number;
  readonly end: () => void;
}

/** One direction of a link. Concurrent transfers share its rate equally, so a small one overtakes a large one. */
export class Bandwidth {
  readonly #agenda: Scheduler;
  readonly #bytesPerMs: number;
  readonly #transfers = new Set<Transfer>();
  #updatedMs = 0;
  #nextEnd: ScheduledEvent | null = null;
  /** The bytes that have passed until the last transfer began or ended. */
  carriedBytes = 0;

  constructor(agenda: Scheduler, bytesPerSecond: number) {
    this.#agenda = agenda;
    this.#bytesPerMs = bytesPerSecond / 1000;
  }

  /** Resolves to true when the last byte has left, or to false when the signal ends the transfer. */
  carry(bytes: number, signal: AbortSignal | null): Promise<boolean> {
    if (signal?.aborted === true) return Promise.resolve(false);
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const abort = (): void => {
      this.#update(() => this.#transfers.delete(transfer));
      resolve(false);
    };
    const end = (): void => {
      signal?.removeEventListener("abort", abort);
      resolve(true);
    };
    const transfer = { leftBytes: bytes, end };
    signal?.addEventListener("abort", abort);
    this.#update(() => this.#transfers.add(transfer));
    return promise;
  }

  /** Advances all transfers to the present, makes a change, and plans the next end. */
  #update(change: () => void = () => {}): void {
    const { nowMs } = this.#agenda;
    const share = ((nowMs - this.#updatedMs) * this.#bytesPerMs) / this.#transfers.size;
    this.#updatedMs = nowMs;
    for (const transfer of this.#transfers) {
      this.carriedBytes += Math.min(share, transfer.leftBytes);
      transfer.leftBytes -= share;
      if (transfer.leftBytes > 0) continue;
      this.#transfers.delete(transfer);
      transfer.end();
    }
    change();
    if (this.#nextEnd !== null) this.#nextEnd.isCancelled = true;
    if (this.#transfers.size === 0) return;
    const leastBytes = Math.min(...[...this.#transfers].map(({ leftBytes }) => leftBytes));
    const ms = (leastBytes * this.#transfers.size) / this.#bytesPerMs;
    this.#nextEnd = this.#agenda.after(ms, () => this.#update());
  }
}
