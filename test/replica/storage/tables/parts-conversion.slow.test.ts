/** The table `parts` of release 0.14 gets a rowid, whatever happens between the slices. */
import { expect, test } from "vitest";
import { Random } from "../../../../src/raft/random.ts";
import { asTerm } from "../../../../src/raft/types.ts";
import { StoredState } from "../../../../src/replica/storage/state.ts";
import { prepareTables } from "../../../../src/replica/storage/tables/schema.ts";
import { MemoryDatabase } from "../../../support/storage/sqlite.ts";

const partBytes = 20_000;

/** A state with parts in a table without a rowid. Each part is filled with one byte. */
class Replica {
  readonly sql = new MemoryDatabase();
  readonly uploads = new Map<string, number[]>();
  state!: StoredState;
  maxBytes = 1e9;

  constructor(uploads: number) {
    prepareTables(this.sql);
    this.sql.exec("DROP TABLE parts");
    this.sql.exec(
      "CREATE TABLE parts (upload TEXT, part INTEGER, data BLOB, PRIMARY KEY (upload, part)) WITHOUT ROWID",
    );
    this.restart();
    for (let i = 0; i < uploads; i++) this.upload(`u${i}`, [i, i + 1, i + 2]);
    this.restart();
  }

  restart(): void {
    this.state = new StoredState(this.sql, { maxBytes: this.maxBytes });
  }

  upload(id: string, fills: number[]): void {
    const { uploads } = this.state;
    for (const [part, fill] of fills.entries())
      uploads.putPart(id, part, new Uint8Array(partBytes).fill(fill));
    uploads.put(id, { state: "used", parts: fills.length, bytes: 1, dueMs: null });
    this.uploads.set(id, fills);
    this.state.checkpoint();
  }

  delete(id: string): void {
    this.state.uploads.delete(id);
    this.uploads.delete(id);
    this.state.checkpoint();
  }

  runSlices(count = 1000): void {
    for (let i = 0; i < count && this.state.needsCompaction; i++) this.state.compactSome();
  }

  /** Any release must find exactly the present parts in `parts`. */
  expectParts(): void {
    const query = "SELECT upload || ' ' || part || ' ' || hex(substr(data, 1, 1)) AS id FROM parts";
    const stored = this.sql.exec<{ id: string }>(query).toArray();
    const expected = [...this.uploads].flatMap(([id, fills]) =>
      fills.map((fill, part) => `${id} ${part} ${Uint8Array.of(fill).toHex().toUpperCase()}`),
    );
    expect(stored.map(({ id }) => id).toSorted()).toEqual(expected.toSorted());
  }

  /** The tables with parts, and whether each has a rowid. */
  get tables(): Record<string, boolean> {
    const query = "SELECT name, sql FROM sqlite_master WHERE type = 'table' AND name GLOB 'parts*'";
    const rows = this.sql.exec<{ name: string; sql: string }>(query).toArray();
    return Object.fromEntries(rows.map(({ name, sql }) => [name, !sql.includes("WITHOUT ROWID")]));
  }
}

test("The conversion waits until a part is used, copies a few parts in each slice, and frees the old table", () => {
  const replica = new Replica(40);
  const before = replica.sql.databaseSize;
  expect(replica.state.needsCompaction).toBe(false);
  replica.state.uploads.part("u0", 0);
  replica.runSlices(3);
  expect(replica.sql.exec("SELECT count(*) AS n FROM parts_incoming").one()).toEqual({ n: 8 });
  replica.runSlices();
  expect(replica.tables).toEqual({ parts: true });
  expect(replica.sql.databaseSize).toBeLessThan(1.05 * before);
  replica.restart();
  expect(replica.state.uploads.part("u39", 2)![0]).toBe(41);
  expect(replica.state.needsCompaction).toBe(false);
});

test.each([1, 2, 3, 4, 5, 6])(
  "Changes and restarts between slices lose no part, seed %i",
  (seed) => {
    const random = new Random(seed);
    const replica = new Replica(20);
    for (let step = 0; replica.tables["parts"] === false; step++) {
      const id = `u${random.between(0, 29)}`;
      const kind = random.between(0, 9);
      if (kind < 3) replica.delete(id);
      else if (kind < 5) replica.upload(id, [step % 256, 1, 2]);
      else if (kind < 7) {
        // The id is used again before the checkpoint, with fewer parts.
        replica.state.uploads.delete(id);
        replica.upload(id, [step % 256]);
      } else if (kind === 7 && step < 20) replica.restart();
      replica.runSlices(1);
      replica.expectParts();
      expect(step).toBeLessThan(200);
    }
    replica.runSlices();
    expect(replica.tables).toEqual({ parts: true });
  },
);

test("An export keeps a part that is replaced during the conversion", () => {
  const replica = new Replica(20);
  const { state } = replica;
  state.uploads.part("u0", 0);
  replica.runSlices(5);
  const view = state.openView(0);
  const captured = state.uploads.captureCurrentParts(1);
  replica.upload("u0", [99, 99, 99]);
  replica.runSlices();
  expect(replica.tables).toEqual({ parts: true });
  expect(captured.read({ upload: "u0", part: 1 })[0]).toBe(1);
  view.close();
});

test("A snapshot takes the place of a copy", () => {
  const [replica, sender] = [new Replica(20), new Replica(2)];
  replica.state.uploads.part("u0", 0);
  replica.runSlices(5);
  const snapshot = sender.state.openExport({ ...sender.state.machine.state, appliedIndex: 9 });
  for (let place = 0, isLast = false; !isLast; place++) {
    const chunk = snapshot.read(place);
    replica.state.snapshots.writeChunk(place, chunk.data);
    replica.upload("late", [7]);
    replica.runSlices();
    ({ isLast } = chunk);
  }
  replica.state.installSnapshot({ index: snapshot.index, term: asTerm(1) });
  expect(replica.state.needsCompaction).toBe(false);
  expect(replica.tables).toEqual({ parts: true });
  replica.uploads.clear();
  for (const [id, fills] of sender.uploads) replica.uploads.set(id, fills);
  replica.expectParts();
});

test("Without room for a copy, the table stays", () => {
  const replica = new Replica(20);
  replica.maxBytes = 2 * replica.sql.databaseSize;
  replica.restart();
  replica.state.uploads.part("u0", 0);
  expect(replica.state.needsCompaction).toBe(false);
});

test.each(["a slice", "a write that would be refused"])(
  "When writes need the room of the copy, %s gives it up",
  (who) => {
    const replica = new Replica(20);
    replica.maxBytes = 3 * replica.sql.databaseSize;
    replica.restart();
    replica.state.uploads.part("u0", 0);
    replica.runSlices(10);
    for (let i = 0; replica.sql.databaseSize < replica.maxBytes; i++) replica.upload(`v${i}`, [i]);
    if (who === "a slice") replica.runSlices();
    else replica.state.freeSpace();
    expect(replica.tables).toEqual({ parts: false });
    expect(replica.state.needsCompaction).toBe(false);
    replica.expectParts();
  },
);

test.each([
  [0.3e9, true],
  [0.6e9, false],
  [2e9, true],
])(
  "A copy never fills an object of the Free plan: with %i bytes, it begins: %s",
  (size, begins) => {
    const replica = new Replica(1);
    Object.defineProperty(replica.sql, "databaseSize", { value: size });
    replica.maxBytes = 8e9;
    replica.restart();
    replica.state.uploads.part("u0", 0);
    expect(replica.state.needsCompaction).toBe(begins);
  },
);
