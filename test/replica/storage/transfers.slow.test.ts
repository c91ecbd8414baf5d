/** A snapshot and an export show the moment at which they were opened, whatever happens during their transfer. */
import { createHash } from "node:crypto";
import { afterAll, describe, expect, test } from "vitest";
import type { Command } from "../../../src/kv/command.ts";
import { type IdempotencyRecord, isValid } from "../../../src/kv/dedup/idempotency.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { oldestReadableRevision } from "../../../src/kv/history.ts";
import { allKeys, nextKey } from "../../../src/kv/key-range.ts";
import type { CommandResult } from "../../../src/kv/result.ts";
import { Random } from "../../../src/raft/random.ts";
import { asTerm } from "../../../src/raft/types.ts";
import type { KeyedRow } from "../../../src/replica/ports.ts";
import type { StoredState } from "../../../src/replica/storage/state.ts";
import type { Generation } from "../../../src/replica/storage/tables/generation.ts";
import { CommandGenerator } from "../../support/kv/command-generator.ts";
import { expectIntactStorage } from "../../support/storage/intact-storage.ts";
import { foundedBy } from "../../support/raft/members.ts";
import { nothing } from "../../support/raft/persist.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { StateMachineHarness } from "../../support/kv/state-machine-harness.ts";
import { StoredMachine } from "../../support/storage/stored-machine.ts";
import { drawStorageLimits, resetStorageLimits } from "./random-limits.ts";

/** Sends one chunk or page with each step, and compares the states at its end. */
type Transfer = Generator<void, void, undefined>;

class Run {
  /** The finished transfers, and the commands that were applied during a snapshot. */
  readonly seen = new Set<string>();
  readonly #random: Random;
  readonly #twin = new StateMachineHarness();
  readonly #commands: CommandGenerator;
  readonly #log: (readonly [readonly Command[], readonly CommandResult[]])[] = [];
  readonly #transfers = new Set<Transfer>();
  readonly #chunkBytes: number;
  #source: StoredMachine;

  constructor(seed: number) {
    this.#random = new Random(seed);
    drawStorageLimits(this.#random);
    this.#commands = new CommandGenerator(this.#random, this.#twin);
    this.#chunkBytes = [500, 5000, 50_000][this.#random.between(0, 2)]!;
    this.#source = this.#newReplica();
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) {
      const commands = this.#commands.nextEntry(this.#random.between(1, 3));
      // A transfer begins between two entries, so most commands get an entry of their own.
      for (const entry of commands.length > 9 ? [commands] : commands.map((each) => [each])) {
        this.#apply(entry);
        this.#cleanUp();
        if (this.#transfers.size < 4 && this.#chance(10)) this.#transfers.add(this.#snapshot());
        if (this.#transfers.size < 4 && this.#chance(20)) this.#transfers.add(this.#export());
        this.#advance();
      }
    }
    while (this.#transfers.size > 0) this.#advance();
  }

  #apply(entry: readonly Command[]): void {
    const results = this.#source.apply(entry);
    expect(results).toEqual(this.#twin.apply(...entry));
    this.#log.push([entry, results]);
  }

  /** Does the work that a replica does between entries. */
  #cleanUp(): void {
    const { state } = this.#source.storage;
    if (this.#chance(4)) state.checkpoint();
    if (this.#chance(20)) this.#source.settle();
    if (this.#chance(30)) state.freeSpace();
    if (this.#chance(20)) state.compactAll();
    while (this.#chance(2)) state.compactSome();
    if (this.#chance(30)) state.machine.eraseValues(0, state.machine.storedIndex);
  }

  /** Each transfer mostly waits, and sometimes makes many steps. */
  #advance(): void {
    for (const transfer of this.#transfers) {
      for (let left = this.#chance(8) ? this.#random.between(1, 20) : 0; left > 0; left--)
        if (transfer.next().done === true) this.#transfers.delete(transfer);
    }
  }

  #snapshot(): Transfer {
    const expected = completeState(this.#source);
    const snapshot = this.#source.storage.state.openExport(this.#source.applier.machine.state);
    return this.#sendSnapshot(snapshot, expected);
  }

  *#sendSnapshot(
    snapshot: ReturnType<StoredState["openExport"]>,
    expected: CompleteState,
  ): Transfer {
    const receiver = this.#newReplica();
    const { index } = snapshot;
    const metadata = { term: asTerm(1), index, configuration: foundedBy(["1"]) };
    for (let place = 0, isDone = false; !isDone; place++) {
      yield;
      const { data, isLast } = snapshot.read(place);
      receiver.storage.persist({
        ...nothing,
        chunk: { place, data },
        install: isLast ? metadata : null,
      });
      isDone = isLast;
    }
    snapshot.close();
    receiver.applier.restore();
    // Staged keys have no versions, so a snapshot can have later ones. No command reads them before the restore ends.
    const received = completeState(receiver);
    expect({ ...received, staged: null }).toEqual({ ...expected, staged: null });
    for (const [entry, results] of this.#log.slice(index)) {
      expect(receiver.apply(entry)).toEqual(results);
      for (const { type } of [...entry, ...results]) this.seen.add(type);
    }
    expect(completeState(receiver)).toEqual(completeState(this.#source));
    for (const { storage } of [receiver, this.#source]) expectIntactStorage(storage);
    // The receiver sends the next snapshots.
    if (this.#transfers.size === 1 && this.#chance(2)) this.#source = receiver;
  }

  /** Begins an export of the present revision, or of one in the history. */
  #export(): Transfer {
    const { state } = this.#source.storage;
    const { revision: newest, retention } = this.#source.applier.machine.state;
    const oldest = oldestReadableRevision(retention) ?? newest;
    const revision = Math.max(oldest, newest - this.#random.between(0, 5));
    const expected = [...state.generations.at(revision).rowsAt(allKeys, revision)];
    return this.#sendExport(
      state.openView(revision),
      withParts(state, expected),
      this.#source.applier.machine.state.deletedAt,
    );
  }

  *#sendExport(
    view: ReturnType<StoredState["openView"]>,
    expected: unknown,
    deletedAt: number | undefined,
  ): Transfer {
    const received: unknown[] = [];
    for (let from: string | null = ""; from !== null;) {
      yield;
      // A replica closes its views when the namespace is deleted.
      if (this.#twin.state.deletedAt !== deletedAt) return view.close();
      const { rows, end } = view.rows({ from, to: null }, this.#chunkBytes);
      received.push(...withParts(this.#source.storage.state, rows));
      from = end === null ? null : nextKey(end);
    }
    view.close();
    expect(received).toEqual(expected);
    this.seen.add("export");
  }

  #newReplica(): StoredMachine {
    return new StoredMachine(new MemoryDatabase(), { chunkBytes: this.#chunkBytes });
  }

  /** True once in this many times. */
  #chance(times: number): boolean {
    return this.#random.between(1, times) === 1;
  }
}

type CompleteState = Readonly<Record<string, unknown>>;

/** Reads all tables, without the garbage that each replica deletes at a time of its own. */
function completeState({ storage: { state }, applier: { machine } }: StoredMachine): CompleteState {
  const { generations, history, uploads, leases, idempotencyRecords } = state;
  const { records } = generations;
  const { retention, nowMs, sequence, revision, deletedAt = 0 } = machine.state;
  const gone = retention?.gone ?? Number.MAX_SAFE_INTEGER - 1;
  const oldest = oldestReadableRevision(retention) ?? Infinity;
  const times = Array.from(records.all<number>("time/"), ([name, previous]) => {
    const [atMs, ofRevision] = name.split("/").map(Number);
    return { atMs, revision: ofRevision!, previous };
  });
  const newest = idempotencyRecords.newest();
  return {
    counters: machine.state,
    present: keysOf(generations.present),
    staged: generations.staged && keysOf(generations.staged),
    restore: state.restores.get(),
    history: history.listAfter(gone, Infinity).map(({ key, untilRevision, ...info }) => {
      const row = history.atRevision(untilRevision - 1).get(key);
      return textOf([key, untilRevision, info, row]);
    }),
    // An earlier history may have left other times of the oldest revision, which are true as well.
    times: times.filter((time) => time.revision > oldest),
    oldestMs: times.findLast((time) => time.revision === oldest)?.atMs,
    leases: [leases.all(), leases.count(), leases.listExpired(1e12, Infinity)],
    uploads: uploads.all().map(([id, upload]) => [id, upload, partsOf(state, id)]),
    dueUploads: uploads.listDue(1e12, Infinity),
    outcomes: Array.from(records.all<IdempotencyRecord>("outcome/"), ([, record]) => record)
      .filter((record) => isValid(record, newest!, nowMs))
      .map(({ name, ordinal }) => textOf([ordinal, idempotencyRecords.find(name, ordinal + 1)])),
    requests: [...state.machine.requestRecords()]
      .filter((record) => record.sequence > sequence - dedupWindowSize)
      .map(textOf),
    changes: changedKeysAfter(state, Math.max(deletedAt, revision - 20)),
  };
}

const keysOf = (generation: Generation): unknown => ({
  rows: [...generation.rowsAt(allKeys, Number.MAX_SAFE_INTEGER)].map(textOf),
  index: [...generation.index.range(allKeys, "ascending")].map(([name]) => name),
});

/** The changes that a watch gets, without the values, which an erasure removes. */
function changedKeysAfter(state: StoredState, revision: number): unknown[] {
  const page = state.machine.changesAfter(revision);
  // The end of a gap depends on the entries that a replica has stored in one row.
  if (page.type === "compacted") return ["gap"];
  const last = page.changes.at(-1);
  const own = page.changes.map((each) => [each.revision, each.keys.map(({ key }) => key).join()]);
  return last === undefined ? [] : [...own, ...changedKeysAfter(state, last.revision)];
}

const partsOf = ({ uploads }: StoredState, id: string): string =>
  textOf([0, 1].map((part) => uploads.part(id, part)));

/** Adds the parts of large values. Only the generator uses the id of a value again, and calls it "again". */
const withParts = (state: StoredState, rows: readonly KeyedRow[]): string[] =>
  rows.map(([key, row]) => {
    const upload = row.large?.upload ?? "again";
    return textOf([key, row, upload.startsWith("again") ? null : partsOf(state, upload)]);
  });

/** Texts are much faster to compare than objects with bytes. */
const textOf = (value: unknown): string => JSON.stringify(plainOf(value));

function plainOf(value: unknown): unknown {
  if (value instanceof Uint8Array)
    return `${value.byteLength} bytes ${createHash("md5").update(value).digest("base64")}`;
  if (Array.isArray(value)) return value.map(plainOf);
  if (typeof value !== "object" || value === null) return value;
  return Object.entries(value)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(plainOf);
}

afterAll(resetStorageLimits);

/** .ci/soak runs more of them. */
const seeds = Math.ceil(Number(process.env["SEARCHES"] ?? 40) / 10);

describe("A snapshot and an export show one moment", () => {
  const seen = new Set<string>();

  test.each(Array.from({ length: seeds }, (_, i) => i + 1))("seed %i", (seed) => {
    const run = new Run(seed);
    run.run(60);
    for (const name of run.seen) seen.add(name);
  });

  test("the seeds cover the rare commands", () => {
    const wanted = ["export", "stage", "stageKeys", "keysReplaced", "retain", "deleteNamespace"];
    expect(wanted.filter((name) => !seen.has(name))).toEqual([]);
  });
});
