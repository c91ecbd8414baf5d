import { afterAll, beforeAll, expect, test } from "vitest";
import type { ClientCommand, Command } from "../../../src/kv/command.ts";
import { oldestReadableRevision } from "../../../src/kv/history.ts";
import { allKeys, nextKey } from "../../../src/kv/key-range.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import type { SnapshotExport } from "../../../src/raft/io.ts";
import { Random } from "../../../src/raft/random.ts";
import { asIndex, asTerm, type Entry } from "../../../src/raft/types.ts";
import { Applier } from "../../../src/replica/applier.ts";
import type { KeyedRow, RowsView } from "../../../src/replica/ports.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { deployedLimits } from "../../../src/replica/storage/lsm/tree.ts";
import { legacyDatabase } from "../../support/storage/legacy-tables.ts";
import { nothing } from "../../support/raft/persist.ts";
import { bare } from "../../support/kv/row-defaults.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { StateMachineHarness, utf8 } from "../../support/kv/state-machine-harness.ts";

type Draft = ClientCommand extends infer T
  ? T extends ClientCommand
    ? Omit<T, "requestId" | "floor">
    : never
  : never;

interface OpenView {
  readonly view: RowsView;
  readonly expected: readonly KeyedRow[];
  readonly found: KeyedRow[];
  /** Null at the end. */
  next: string | null;
}

/**
 * Random writes on SQLite while views of present and earlier revisions are read page by page. A
 * second state machine tells which rows each revision had.
 */
class Walk {
  readonly counts = {
    views: 0,
    earlierViews: 0,
    largeValues: 0,
    restores: 0,
    deletions: 0,
    replayed: 0,
    conversions: 0,
  };
  readonly #random: Random;
  #database = new MemoryDatabase();
  readonly #twin = new StateMachineHarness();
  readonly #states = new Map<number, readonly KeyedRow[]>([[0, []]]);
  #storage!: DurableStorage;
  readonly #log: Entry[] = [];
  #applier!: Applier;
  #views: OpenView[] = [];
  #export: SnapshotExport | null = null;
  #nowMs = 1000;
  #requests = 0;
  #drafts = 0;

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.#start();
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) {
      const entries = Array.from({ length: this.#random.between(1, 3) }, () => this.#draw());
      this.#apply(entries.flat());
      if (this.#views.length < 4 && this.#chance(2)) this.#open();
      for (const view of this.#views) if (this.#chance(2)) this.#readPage(view);
      this.#views = this.#views.filter(({ next }) => next !== null);
      if (this.#chance(30)) this.#toggleExport();
      if (this.#chance(40)) this.#restart();
    }
    this.#closeAll();
    this.#nowMs += 3_600_000;
    this.#apply([{ type: "put", key: "last", value: utf8(""), contentType: null }]);
    this.#apply([{ type: "delete", key: "last" }]);
    this.#nowMs += 3_600_000;
    this.#apply([]);
    for (let i = 0; i < 60; i++) this.#apply([]);
    this.#storage.state.settle();
    for (let i = 0; i < 9; i++) this.#apply([]);
  }

  /** Stored data that only closed views needed. */
  get leftovers(): unknown {
    const { exec } = this.#database;
    const count = (query: string): unknown[] => Object.values(exec(query).one());
    return {
      // The records have a number like a space.
      numbers: count("SELECT count(DISTINCT map / 2) AS numbers FROM blocks")[0],
      parts: exec("SELECT upload FROM parts")
        .toArray()
        .filter(
          (row) => this.#storage.state.uploads.get((row as { upload: string }).upload) === null,
        ),
      history: this.#storage.state.history.listAfter(0, 99),
    };
  }

  #start(): void {
    this.#storage = new DurableStorage({ sql: this.#database, sync: () => Promise.resolve() });
    const applied = { dedupWindow: 100, entriesPerConsistencyCheck: 1000 };
    // A deletion of the namespace ends all views.
    this.#applier = new Applier(this.#storage, applied, () => this.#closeAll());
  }

  /** Continues from the last checkpoint, with the entries of the log. */
  #restart(): void {
    this.#views = [];
    this.#export = null;
    if (this.#chance(3)) this.#becomeLegacy();
    this.#start();
    const { appliedIndex } = this.#applier.machine.state;
    this.counts.replayed += this.#log.length - appliedIndex;
    for (const entry of this.#log.slice(appliedIndex)) this.#applier.apply([entry]);
  }

  /** Continues from the tables of an earlier release. */
  #becomeLegacy(): void {
    this.counts.conversions++;
    const { state } = this.#applier.machine;
    this.#twin.storage.tamper((tables) => {
      this.#database = legacyDatabase(tables, state);
    });
  }

  /** Applies commands as one entry, after a tick. */
  #apply(drafts: readonly Draft[]): void {
    this.#nowMs += this.#random.between(0, 1500);
    const { appliedIndex, sequence: floor } = this.#applier.machine.state;
    const commands = [
      { type: "tick", nowMs: this.#nowMs } as const,
      ...drafts.map((draft): Command => ({ ...draft, requestId: `r${this.#requests++}`, floor })),
    ];
    const index = asIndex(appliedIndex + 1);
    const entry = { type: "command", term: asTerm(1), index, data: toBytes(commands) } as const;
    this.#log.push(entry);
    this.#database.begin();
    this.#storage.persist({ ...nothing, entries: [entry] });
    this.#applier.apply([entry]);
    this.#database.commit();
    for (const command of commands) {
      this.#twin.apply(command);
      const { table } = this.#twin.storage.state;
      const rows = table
        .scan(allKeys, "ascending", 99)
        .map(([key]) => [key, table.get(key)!] as const);
      this.#states.set(this.#twin.state.revision, rows);
    }
  }

  #draw(): Draft[] {
    const key = this.#chance(3) ? "hot" : `k${this.#random.between(0, 9)}`;
    const id = `${this.#drafts++}`;
    const isLong = this.#chance(8);
    const content = { value: utf8(`value ${id}`.repeat(isLong ? 400 : 1)), contentType: null };
    const kind = this.#random.between(0, 39);
    if (kind < 16) return [{ type: "put", key, ...content }];
    if (kind < 20) {
      const ttlMs = this.#random.between(1000, 20_000);
      return [{ type: "put", key, ...content, expiry: { type: "ttl", ttlMs } }];
    }
    if (kind < 25) return [largePart(id), { type: "put", key, ...content, ...largeValue(id) }];
    if (kind < 33) return [{ type: "delete", key }];
    if (kind < 36) return [{ type: "deleteRange", range: { from: "k2", to: "k7" }, limit: 3 }];
    if (kind < 38) return [{ type: "retain", keepMs: this.#random.between(5, 40) * 1000 }];
    if (kind === 38) return this.#chance(3) ? [{ type: "retain", keepMs: null }] : [];
    if (this.#chance(4)) {
      this.counts.deletions++;
      return [{ type: "deleteNamespace" }];
    }
    this.counts.restores++;
    const keys = [
      { key, ...content },
      { key: "restored", ...content, ...largeValue(id) },
    ];
    const counts = { imported: 2, leased: 0, expired: 0 };
    return [
      largePart(id),
      { type: "beginPiece", restore: id, piece: 1, session: id },
      { type: "stageKeys", session: id, keys, progress: { lines: 1, digest: "" } },
      { type: "endPiece", session: id, counts, total: 2 },
    ];
  }

  #open(): void {
    const { state } = this.#applier.machine;
    const oldest = oldestReadableRevision(state.retention) ?? state.revision;
    const readable = [...this.#states.keys()].filter((each) => each >= oldest);
    const revision = readable[this.#random.between(0, readable.length - 1)]!;
    this.counts[revision < state.revision ? "earlierViews" : "views"]++;
    const view = this.#storage.state.openView(revision);
    this.#views.push({ view, expected: this.#states.get(revision)!, found: [], next: "" });
  }

  #readPage(open: OpenView): void {
    const { rows, end } = open.view.rows(
      { from: open.next!, to: null },
      this.#random.between(1, 400),
    );
    open.found.push(...rows);
    for (const [, { large }] of rows) {
      if (large === null) continue;
      this.counts.largeValues++;
      expect(this.#storage.state.uploads.part(large.upload, 0)).toEqual(utf8(large.upload));
    }
    open.next = end === null ? null : nextKey(end);
    if (end !== null) return;
    expect(open.found).toEqual(open.expected);
    open.view.close();
  }

  #toggleExport(): void {
    this.#export?.close();
    this.#export =
      this.#export === null ? this.#storage.state.openExport(this.#applier.machine.state) : null;
  }

  #closeAll(): void {
    for (const { view } of this.#views) view.close();
    this.#views = [];
    this.#export?.close();
    this.#export = null;
  }

  /** True once in this many times. */
  #chance(times: number): boolean {
    return this.#random.between(1, times) === 1;
  }
}

const largeValue = (upload: string) =>
  ({ value: new Uint8Array(), large: { upload, size: upload.length } }) as const;
const largePart = (upload: string) =>
  ({ type: "stage", upload, part: 0, data: utf8(upload) }) as const;

const limits = { ...deployedLimits };
beforeAll(() => {
  Object.assign(deployedLimits, {
    blockBytes: 400,
    firstLevelBlocks: 2,
    growth: 2,
    packedValueBytes: 4,
  });
});
afterAll(() => {
  Object.assign(deployedLimits, limits);
});

test("Views show exactly the rows of their revision, and leave nothing behind", () => {
  const total: Record<string, number> = {};
  for (let seed = 1; seed <= 3; seed++) {
    const walk = new Walk(seed);
    walk.run(100);
    expect(walk.leftovers).toEqual({
      numbers: expect.toBeOneOf([0, 1, 2]) as number,
      parts: [],
      history: [],
    });
    for (const [name, count] of Object.entries(walk.counts))
      total[name] = (total[name] ?? 0) + count;
  }
  expect(total["earlierViews"]).toBeGreaterThan(40);
  expect(total["largeValues"]).toBeGreaterThan(40);
  expect(total["restores"]).toBeGreaterThan(5);
  expect(total["deletions"]).toBeGreaterThan(1);
  expect(total["replayed"]).toBeGreaterThan(10);
  expect(total["conversions"]).toBeGreaterThan(0);
});

test("A row that an older view has kept is also shown by one of a later revision", () => {
  const storage = new DurableStorage({ sql: new MemoryDatabase(), sync: () => Promise.resolve() });
  storage.state.table.put("a", row(1));
  const older = storage.state.openView(1);
  storage.state.history.add({ key: "a", row: row(1), untilRevision: 6, untilMs: 1 });
  storage.state.table.put("a", row(6));
  const later = storage.state.openView(4);
  storage.state.history.deleteUpTo(6);
  for (const view of [older, later]) {
    expect(view.rows(allKeys, 100).rows).toEqual([["a", row(1)]]);
  }
});

const row = (modRevision: number) => ({
  ...bare,
  value: utf8("value"),
  contentType: null,
  createRevision: 1,
  modRevision,
  version: modRevision,
});
