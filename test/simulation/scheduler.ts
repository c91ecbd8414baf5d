import { Violation } from "../invariants/check.ts";

/** More events in one instant than any correct run has. */
const maxEventsPerInstant = 100_000;

/** A planned event, which can be cancelled until it happens. */
export interface ScheduledEvent {
  isCancelled: boolean;
}

interface Event extends ScheduledEvent {
  readonly atMs: number;
  readonly order: number;
  readonly work: () => void;
}

/** The events of a simulation in order of its virtual time. */
export class Scheduler {
  #nowMs = 0;
  #order = 0;
  /** The number of events at the current instant. */
  #atOnce = 0;
  /** A binary heap: no event comes before its parent, which is at half its index. */
  readonly #heap: Event[] = [];
  eventCount = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** The time of the next event; null when there is none. */
  get nextMs(): number | null {
    return this.#heap[0]?.atMs ?? null;
  }

  /**
   * Plans `work` after a delay, rounded up to whole ms as clocks show them. Events of one instant
   * happen in the order in which they were planned.
   */
  after(ms: number, work: () => void): ScheduledEvent {
    const atMs = this.#nowMs + Math.max(0, Math.ceil(ms));
    const event: Event = { atMs, order: this.#order++, work, isCancelled: false };
    this.#push(event);
    return event;
  }

  /**
   * Runs the events up to a moment. After each event all promises settle, and then `check` is
   * called.
   */
  async runUntil(ms: number, check: () => void = () => {}): Promise<void> {
    while (this.#heap.length > 0 && this.#heap[0]!.atMs <= ms) {
      const { atMs, work, isCancelled } = this.#pop();
      if (isCancelled) continue;
      this.#atOnce = atMs === this.#nowMs ? this.#atOnce + 1 : 0;
      if (this.#atOnce > maxEventsPerInstant)
        throw new Violation("time passes", `the clock stays at ${atMs}`);
      this.#nowMs = atMs;
      this.eventCount++;
      work();
      await new Promise((resolve) => setImmediate(resolve));
      check();
    }
    // For violations after the last event, or without any event.
    check();
    this.#nowMs = Math.max(this.#nowMs, ms);
  }

  /** Drops all planned events. */
  clear(): void {
    this.#heap.length = 0;
  }

  #push(event: Event): void {
    const heap = this.#heap;
    let at = heap.push(event) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!comesBefore(event, heap[parent]!)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = event;
  }

  #pop(): Event {
    const heap = this.#heap;
    const first = heap[0]!;
    const last = heap.pop()!;
    if (heap.length === 0) return first;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && comesBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!comesBefore(heap[child]!, last)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = last;
    return first;
  }
}

const comesBefore = (a: Event, b: Event): boolean =>
  a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
