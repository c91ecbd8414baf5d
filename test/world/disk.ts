import type { Random } from "../../src/raft/random.ts";
import type { Scheduler } from "../simulation/scheduler.ts";
import { MemoryDatabase } from "../support/storage/sqlite.ts";
import { flushRangeMs } from "./durations.ts";

/** A journal of this length is replaced by a checkpoint, which limits its memory. */
const maxJournalLength = 2000;

/** The stored data of an object. */
interface Contents {
  readonly database: MemoryDatabase;
  alarmMs: number | null;
}

interface Write {
  /** Infinity for a write that fails. */
  readonly durableMs: number;
  readonly redo: (contents: Contents) => void;
}

const copyOf = ({ database, alarmMs }: Contents): Contents => ({
  database: database.copy(),
  alarmMs,
});

const empty = (): Contents => ({ database: new MemoryDatabase(), alarmMs: null });

/** The database and the alarm time of an object. A write is visible at once, and durable later. */
export class Disk {
  flushMs: readonly [least: number, most: number] = flushRangeMs;
  /** Added to the duration of each flush, in ms. */
  slowMs = 0;
  /** Returns the time that a degraded region or noise adds to a flush, in ms. */
  disturbanceMs = (): number => 0;
  /** While this is true, no write becomes durable. */
  isFailing = false;
  readonly #agenda: Scheduler;
  readonly #random: Random;
  readonly #onFailure: () => void;
  #contents = empty();
  /** Durable contents that never change. With the journal applied, they equal `#contents`. */
  #checkpoint: Contents | null = null;
  #journal: Write[] = [];
  #durableMs = 0;
  #lastWriteMs = -1;
  #failure: { isCancelled: boolean } | null = null;

  /** @param onFailure is called when a flush fails. */
  constructor(agenda: Scheduler, random: Random, onFailure: () => void) {
    this.#agenda = agenda;
    this.#random = random;
    this.#onFailure = onFailure;
  }

  /** The time at which all writes so far are durable. Infinity if one of them fails. */
  get durableMs(): number {
    return this.#durableMs;
  }

  get alarmMs(): number | null {
    return this.#contents.alarmMs;
  }

  get databaseSize(): number {
    return this.#contents.database.databaseSize;
  }

  exec<T extends Record<string, SqlStorageValue>>(
    query: string,
    ...values: unknown[]
  ): SqlStorageCursor<T> {
    if (/^\s*SELECT/.test(query)) return this.#contents.database.exec(query, ...values);
    this.#checkpointIfDue();
    const cursor = this.#contents.database.exec<T>(query, ...values);
    const saved = structuredClone(values);
    const redo = ({ database }: Contents): void => void database.exec(query, ...saved);
    this.#journal.push({ durableMs: this.#flush(), redo });
    return cursor;
  }

  /** Changes the database from outside, durably at once. All earlier writes must be durable. */
  tamper(query: string): void {
    const redo = ({ database }: Contents): void => void database.exec(query);
    redo(this.#contents);
    this.#journal.push({ durableMs: 0, redo });
  }

  setAlarm(alarmMs: number | null): void {
    this.#writeAlarm(alarmMs, this.#flush());
  }

  /**
   * Deletes an alarm that has rung. A crash before the writes of its handler are durable brings the
   * alarm back.
   */
  consumeAlarm(): void {
    this.#writeAlarm(null, this.#durableMs);
  }

  /** Loses the writes that are not durable yet. */
  crash(): void {
    const { nowMs } = this.#agenda;
    if (this.#durableMs <= nowMs) return;
    this.#restore(this.#journal.filter(({ durableMs }) => durableMs <= nowMs));
  }

  /** Loses everything. */
  wipe(): void {
    this.#checkpoint = null;
    this.#restore([]);
  }

  #restore(journal: Write[]): void {
    this.#contents = this.#checkpoint === null ? empty() : copyOf(this.#checkpoint);
    for (const { redo } of journal) redo(this.#contents);
    this.#journal = journal;
    this.#durableMs = 0;
    this.#lastWriteMs = -1;
    if (this.#failure !== null) this.#failure.isCancelled = true;
    this.#failure = null;
  }

  #writeAlarm(alarmMs: number | null, durableMs: number): void {
    const redo = (contents: Contents): void => void (contents.alarmMs = alarmMs);
    redo(this.#contents);
    this.#journal.push({ durableMs, redo });
  }

  /** Writes of one moment become durable together, and never before earlier ones. */
  #flush(): number {
    const { nowMs } = this.#agenda;
    if (this.#lastWriteMs === nowMs) return this.#durableMs;
    this.#lastWriteMs = nowMs;
    const takesMs = this.#random.between(...this.flushMs) + this.slowMs + this.disturbanceMs();
    if (this.isFailing) this.#failure ??= this.#agenda.after(takesMs, this.#onFailure);
    this.#durableMs = this.isFailing ? Infinity : Math.max(this.#durableMs, nowMs + takesMs);
    return this.#durableMs;
  }

  #checkpointIfDue(): void {
    if (this.#journal.length < maxJournalLength || this.#durableMs > this.#agenda.nowMs) return;
    this.#checkpoint = copyOf(this.#contents);
    this.#journal = [];
  }
}
