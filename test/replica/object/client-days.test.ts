/** The requests of clients by region that a replica remembers. */
import { expect, test } from "vitest";
import type { ClientCounts, CountsByRegion } from "../../../src/protocol/metrics.ts";
import { CountersOfIsolate } from "../../../src/replica/object/counters.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";

const hourMs = 3_600_000;

const writes = (count: number): ClientCounts => [count, 0, 0];

/** The object of a replica, with its storage. */
class Counting {
  nowMs = Date.UTC(2027, 0, 1);
  /** Rows written. */
  written = 0;
  readonly #database = new MemoryDatabase();
  readonly #sql = {
    exec: ((query: string, ...values: unknown[]) => {
      const cursor = this.#database.exec(query, ...values);
      this.written += cursor.rowsWritten;
      return cursor;
    }) as MemoryDatabase["exec"],
    databaseSize: 0,
  };
  #clients = new CountersOfIsolate().of("a").clients;

  constructor() {
    this.#database.exec("CREATE TABLE meta (name TEXT PRIMARY KEY, value TEXT NOT NULL)");
  }

  /** The id of the next new member; null while the members change. */
  nextId: number | null = 4;

  /** Returns whether the placement is due for a review. */
  add(...clients: CountsByRegion): boolean {
    return this.#clients.add(clients, this.nowMs, this.#sql, this.nextId);
  }

  pass(hours: number): void {
    this.nowMs += hours * hourMs;
  }

  /** Continues in another isolate, which knows only what is stored. */
  restart(): void {
    this.#clients = new CountersOfIsolate().of("a").clients;
  }

  get sums(): object {
    return Object.fromEntries(this.#clients.sums(this.nowMs, this.#sql));
  }
}

test("The requests of the present day count at once", () => {
  const counting = new Counting();
  expect(counting.sums).toEqual({});
  counting.add(["weur", [1, 2, 3]], ["oc", [0, 1, 0]]);
  counting.pass(23);
  counting.add(["weur", [1, 0, 0]]);
  expect(counting.sums).toEqual({ weur: [2, 2, 3], oc: [0, 1, 0] });
});

test("Each day has a tenth more weight than the one before", () => {
  const counting = new Counting();
  for (const count of [100, 200, 300]) {
    counting.add(["weur", writes(count)]);
    counting.pass(24);
  }
  expect(counting.sums).toEqual({ weur: writes(0.9 * (0.9 * 100 + 200) + 300) });
});

test("A day begins with its first report, and days without requests also count", () => {
  const counting = new Counting();
  counting.add(["weur", writes(100)]);
  counting.pass(47);
  expect(counting.sums).toEqual({ weur: writes(100) });
  counting.pass(1);
  expect(counting.sums).toEqual({ weur: writes(90) });
  counting.add(["oc", writes(10)]);
  counting.pass(23);
  expect(counting.sums).toEqual({ weur: writes(90), oc: writes(10) });
  counting.pass(25);
  expect(counting.sums).toEqual({ weur: writes(0.9 * 81), oc: writes(9) });
});

test("A row is written after 1000 requests and at the end of a day, and survives a restart", () => {
  const counting = new Counting();
  for (let n = 0; n < 9; n++) counting.add(["weur", [50, 50, 0]]);
  expect(counting.written).toBe(0);
  counting.add(["weur", [0, 0, 100]]);
  expect(counting.written).toBe(1);
  counting.add(["weur", writes(999)]);
  counting.restart();
  expect(counting.sums).toEqual({ weur: [450, 450, 100] });
  counting.add(["oc", writes(1)]);
  counting.pass(24);
  expect(counting.written).toBe(1);
  counting.add(["oc", writes(1)]);
  expect(counting.written).toBe(2);
  counting.restart();
  expect(counting.sums).toEqual({ weur: [450, 450, 100], oc: writes(2) });
});

test("The placement is due for a review after each day, but not with few requests", () => {
  const counting = new Counting();
  const due = (count: number): boolean => counting.add(["weur", writes(count)]);
  expect(due(142)).toBe(false);
  counting.pass(24);
  expect(due(58)).toBe(false);
  counting.pass(24);
  expect(due(5000)).toBe(true);
  expect(due(5000)).toBe(false);
  counting.pass(24);
  expect(due(1)).toBe(true);
});

test("The placement is due for a review after the members have changed", () => {
  const counting = new Counting();
  const due = (): boolean => counting.add(["weur", writes(1000)]);
  expect(due()).toBe(false);
  counting.nextId = 5;
  // Clients in other time zones have sent nothing yet.
  expect(due()).toBe(false);
  counting.pass(24);
  expect(due()).toBe(true);
  counting.nextId = null;
  expect(due()).toBe(false);
  counting.nextId = 6;
  counting.restart();
  expect([due(), due()]).toEqual([true, false]);
});
