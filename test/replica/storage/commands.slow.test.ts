/** All kinds of commands, on replicas that write their states at random moments and crash within transactions. */
import { afterAll, describe, expect, test } from "vitest";
import type { Command } from "../../../src/kv/command.ts";
import { oldestReadableRevision } from "../../../src/kv/history.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { Random } from "../../../src/raft/random.ts";
import type { SnapshotExport } from "../../../src/raft/io.ts";
import { asIndex, asTerm, type Entry } from "../../../src/raft/types.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { isValid } from "../../../src/kv/dedup/idempotency.ts";
import { Applier } from "../../../src/replica/applier.ts";
import type { RowsView, StateStorage, Storage } from "../../../src/replica/ports.ts";
import { unpackChunk } from "../../../src/replica/storage/snapshots/chunk.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import type { StorageScan } from "../../../src/replica/storage/verification.ts";
import { CommandGenerator } from "../../support/kv/command-generator.ts";
import { expectIntactStorage } from "../../support/storage/intact-storage.ts";
import { legacyDatabase } from "../../support/storage/legacy-tables.ts";
import { foundedBy } from "../../support/raft/members.ts";
import { nothing } from "../../support/raft/persist.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { StateMachineHarness } from "../../support/kv/state-machine-harness.ts";
import { drawStorageLimits, resetStorageLimits } from "./random-limits.ts";

class Crash extends Error {}

/** A replica whose database fails at a statement, and then has the last commit. */
class Replica {
  database = new MemoryDatabase();
  storage!: DurableStorage;
  applier!: Applier;
  views: RowsView[] = [];
  exporting: SnapshotExport | null = null;
  crashes = 0;
  #scan: StorageScan | null = null;
  #statementsUntilCrash = Number.POSITIVE_INFINITY;
  readonly #log: readonly Entry[];
  readonly #results: readonly unknown[][];
  readonly #random: Random;

  constructor(log: readonly Entry[], results: readonly unknown[][], random: Random) {
    this.#log = log;
    this.#results = results;
    this.#random = random;
    this.start();
  }

  get appliedIndex(): number {
    return this.applier.machine.state.appliedIndex;
  }

  start(): void {
    this.#scan = null;
    this.views = [];
    this.exporting = null;
    const { database } = this;
    const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
      if (!/^\s*SELECT/.test(query) && this.#statementsUntilCrash-- <= 0) throw new Crash();
      return database.exec(query, ...bindings);
    };
    const sql = {
      exec,
      get databaseSize() {
        return database.databaseSize;
      },
    };
    this.storage = new DurableStorage({ sql, sync: () => Promise.resolve() });
    const limits = { dedupWindow: dedupWindowSize, entriesPerConsistencyCheck: 1000 };
    this.applier = new Applier(this.storage, limits, () => this.closeViews());
  }

  catchUp(upTo = this.#log.length): void {
    while (this.appliedIndex < upTo) {
      const stored = this.storage.log.last.index;
      const count = this.#random.between(1, 4);
      this.attempt(() => {
        if (stored < this.#log.length && this.#random.between(0, 1) === 0) {
          const entries = this.#log.slice(Math.max(stored, this.appliedIndex), stored + count);
          if (entries.length > 0) this.storage.persist({ ...nothing, entries });
        }
        const last = this.storage.log.last.index;
        const to = Math.min(last, this.appliedIndex + this.#random.between(0, 4), upTo);
        const entries = this.#log.slice(this.appliedIndex, to);
        if (entries.length === 0) return;
        const { results } = this.applier.apply(entries);
        for (const [index, each] of results)
          expect([index, each]).toEqual([index, this.#results[index - 1]]);
      });
    }
  }

  /** Compacts the log as the driver does. */
  compact(): void {
    this.attempt(() => {
      const index = asIndex(this.appliedIndex);
      if (index <= this.storage.log.base.index) return;
      this.applier.saveAppliedIndex(index);
      this.storage.persist({ ...nothing, compactTo: { term: asTerm(1), index } });
    });
  }

  attempt(work: () => void): void {
    this.#statementsUntilCrash =
      this.#random.between(0, 12) === 0 ? this.#random.between(0, 12) : Number.POSITIVE_INFINITY;
    this.database.begin();
    try {
      work();
      this.#statementsUntilCrash = Number.POSITIVE_INFINITY;
      this.database.commit();
    } catch (error) {
      if (!(error instanceof Crash)) throw error;
      this.#statementsUntilCrash = Number.POSITIVE_INFINITY;
      this.database.rollback();
      this.crashes++;
      this.start();
    }
  }

  /** Removes all garbage from the trees, as an erasure does, with crashes. Returns false if a history prevents it. */
  compactAll(): boolean {
    this.closeViews();
    this.#scan?.close();
    for (let isQueued = false; !isQueued;) {
      this.catchUp();
      const { storage } = this;
      let result = "preparing";
      this.attempt(() => void (result = storage.state.compactAll()));
      if (result === "waiting") return false;
      isQueued = result === "queued" && this.storage === storage;
    }
    while (this.storage.state.isCompactingAll) this.attempt(() => this.storage.state.compactSome());
    while (this.storage.state.hasLeftovers) this.attempt(() => this.storage.state.settle());
    return true;
  }

  /** Continues a scan, which stays open through all other steps and must find no damage. */
  scanSome(): void {
    for (let slices = 0; slices < 4; slices++)
      if ((this.#scan ??= this.storage.openScan()).runSlice()) this.#scan = null;
  }

  closeViews(): void {
    for (const view of this.views) view.close();
    this.views = [];
    this.exporting?.close();
    this.exporting = null;
  }
}

class Group {
  readonly counts: Record<string, number> = {};
  readonly #random: Random;
  readonly #log: Entry[] = [];
  readonly #results: unknown[][] = [];
  readonly #twin = new StateMachineHarness();
  readonly #replicas: Replica[];
  readonly #commands: CommandGenerator;

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.#commands = new CommandGenerator(this.#random, this.#twin);
    drawStorageLimits(this.#random);
    this.#replicas = [1, 2].map(() => new Replica(this.#log, this.#results, this.#random));
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) {
      this.#append(this.#commands.nextEntry(this.#random.between(0, 3)));
      for (const replica of this.#replicas) {
        if (this.#chance(3)) replica.catchUp();
        if (this.#chance(20)) replica.attempt(() => replica.storage.state.settle());
        if (this.#chance(60)) replica.attempt(() => replica.storage.state.freeSpace());
        while (this.#chance(2)) replica.attempt(() => replica.storage.state.compactSome());
        if (this.#chance(30)) replica.attempt(() => replica.storage.state.compactAll());
        if (this.#chance(20)) this.#checkErasure(replica);
        if (this.#chance(30)) replica.compact();
        if (this.#chance(15)) this.#toggleView(replica);
        if (this.#chance(25)) this.#toggleExport(replica);
        if (this.#chance(40)) replica.start();
        if (this.#chance(10)) {
          replica.catchUp();
          this.#check(replica);
        }
        if (this.#chance(60)) this.#sendSnapshot(replica);
        if (this.#chance(100)) this.#convert(replica);
        replica.scanSome();
      }
    }
    for (const replica of this.#replicas) {
      replica.catchUp();
      this.#check(replica);
      replica.start();
      replica.catchUp();
      this.#check(replica);
      this.#checkErasure(replica);
      this.counts["crashes"] = (this.counts["crashes"] ?? 0) + replica.crashes;
    }
    Object.assign(this.counts, this.#commands.counts);
  }

  /** After a compaction of all garbage, the rows have only values that a snapshot has too. */
  #checkErasure(replica: Replica): void {
    if (!replica.compactAll()) return;
    this.#count("erasures");
    const { state } = replica.storage;
    replica.catchUp();
    for (let after: number | null = 0; after !== null;)
      after = state.machine.eraseValues(after, replica.appliedIndex);
    const stored = ["blocks", "long_values", "machine"]
      .flatMap((table) => replica.database.exec(`SELECT * FROM ${table}`).toArray())
      .flatMap((row) => Object.values(row))
      .flatMap((cell) => (cell instanceof ArrayBuffer ? valuesIn(new Uint8Array(cell)) : []));
    const snapshot = replica.storage.state.openExport(replica.applier.machine.state);
    const readable = new Set<string>();
    for (let place = 0, isLast = false; !isLast; place++) {
      const chunk = snapshot.read(place);
      const { turns: _, ...content } = unpackChunk(chunk.data);
      for (const value of valuesIn(toBytes(content))) readable.add(value);
      ({ isLast } = chunk);
    }
    snapshot.close();
    expect([...new Set(stored)].filter((value) => !readable.has(value))).toEqual([]);
    this.#check(replica);
  }

  #convert(replica: Replica): void {
    if (replica.appliedIndex !== this.#log.length) return;
    this.#count("conversions");
    // The tables of the test have no results of requests.
    this.#commands.forgetRequests();
    this.#twin.storage.tamper((tables) => {
      replica.database = legacyDatabase(tables, this.#twin.state);
    });
    const { restores } = this.#twin.state;
    if (restores !== undefined)
      replica.database.exec(
        "INSERT INTO meta VALUES ('past_restores', ?)",
        JSON.stringify(restores),
      );
    replica.start();
  }

  #sendSnapshot(target: Replica): void {
    const source = this.#replicas.find((each) => each !== target)!;
    const { state } = source.applier.machine;
    if (state.appliedIndex <= target.appliedIndex || state.appliedIndex === 0) return;
    const sent = source.storage.state.openExport(state);
    for (let place = 0, isSent = false; !isSent; place++) {
      const { data, isLast } = sent.read(place);
      const before = target.storage;
      target.attempt(() => {
        const metadata = {
          term: asTerm(1),
          index: asIndex(state.appliedIndex),
          configuration: foundedBy(["1"]),
        };
        if (isLast) target.closeViews();
        target.storage.persist({
          ...nothing,
          chunk: { place, data },
          install: isLast ? metadata : null,
        });
        if (isLast) target.applier.restore();
      });
      if (target.storage !== before) break;
      isSent = isLast;
      if (isSent) this.#count("snapshots");
      // The others go on.
      if (this.#chance(2)) {
        this.#append(this.#commands.nextEntry(1));
        const { storage } = source;
        source.catchUp();
        if (source.storage !== storage) break;
      }
    }
    sent.close();
  }

  #toggleView(replica: Replica): void {
    if (replica.views.length > 2) {
      replica.views.shift()!.close();
      return;
    }
    const { state } = replica.applier.machine;
    replica.views.push(replica.storage.state.openView(state.revision));
  }

  #toggleExport(replica: Replica): void {
    if (replica.exporting !== null) {
      replica.exporting.close();
      replica.exporting = null;
    } else replica.exporting = replica.storage.state.openExport(replica.applier.machine.state);
  }

  #check(replica: Replica): void {
    expectIntactStorage(replica.storage);
    expect(contentOf(replica.storage, replica.applier.machine)).toEqual(
      contentOf(this.#twin.storage, this.#twin.machine),
    );
  }

  #append(commands: readonly Command[]): void {
    const index = asIndex(this.#log.length + 1);
    const data = toBytes(this.#chance(30) ? [] : commands);
    const isEmpty = data.byteLength < 3;
    this.#log.push({ type: "command", term: asTerm(1), index, data });
    this.#results.push(this.#twin.apply(...(isEmpty ? [] : commands)));
  }

  #count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  /** True once in this many times. */
  #chance(times: number): boolean {
    return this.#random.between(1, times) === 1;
  }
}

/** Everything that a later command or read can see. */
function contentOf(
  { state: { table, uploads, history, restores, leases, idempotencyRecords } }: Storage,
  { state, nextExpiryMs }: Applier["machine"],
): unknown {
  const { revision, retention } = state;
  const rowsOf = ({ scan, get }: Pick<StateStorage["table"], "scan" | "get">): unknown =>
    scan(allKeys, "ascending", 9999).map(([key]) => {
      const row = get(key);
      return [key, row && { ...row, value: textOf(row.value) }];
    });
  const replaced = retention === null ? [] : history.listAfter(retention.gone, 99_999);
  const oldest = oldestReadableRevision(retention) ?? revision;
  const rows = table.scan(allKeys, "ascending", 9999);
  const ids = new Set([
    ...rows.flatMap(([, { large }]) => large?.upload ?? []),
    ...replaced.flatMap(({ upload }) => upload ?? []),
  ]);
  const revisions = [oldest, Math.floor((oldest + revision) / 2), revision - 1];
  const allLeases = leases.listByPrefix("");
  return {
    state,
    nextExpiryMs,
    rows: rowsOf(table),
    down: table.scan(allKeys, "descending", 9999).map(([key]) => key),
    counts: [table.count({ from: "k2", to: "n" }, 9999), table.keyAt(allKeys, 3)],
    replaced,
    restore: restores.get(),
    expired: table.listExpired(Number.MAX_SAFE_INTEGER / 1e4, 9999),
    leases: allLeases.map((id) => [id, leases.get(id), table.listKeysOfLease(id, 9999)]),
    leaseCount: [leases.count(), leases.nextExpiryMs(), leases.listExpired(1e12, 9999)],
    outcomes: [0, 1, 2, 3, 4, 5, 6].map((i) => {
      const found = idempotencyRecords.find(
        state.deletedAt === undefined ? `i${i}` : `${state.deletedAt}\ni${i}`,
      );
      // Each replica deletes invalid records in its own time.
      const isVisible = found !== null && isValid(found, idempotencyRecords.newest()!, state.nowMs);
      return isVisible ? [found.expiresMs, found.result] : null;
    }),
    earlier: revisions
      .filter((each) => each >= oldest && each < revision)
      .map((each) => [each, rowsOf(history.atRevision(each))]),
    uploads: [...ids].map((id) => [id, uploads.get(id), textOf(uploads.part(id, 0))]),
    staging: uploads.stagingUsage(),
    nextDue: uploads.nextDueMs(),
  };
}

const valuesIn = (data: Uint8Array): string[] =>
  new TextDecoder("latin1").decode(data).match(/(?:value|tx|restored) \d+;/g) ?? [];
const textOf = (data: Uint8Array | null): string | null =>
  data && `${data.byteLength}: ${new TextDecoder().decode(data.subarray(0, 20))}`;

afterAll(resetStorageLimits);

/** .ci/soak runs more of them. */
const seeds = Math.ceil(Number(process.env["SEARCHES"] ?? 60) / 10);

describe("Replicas agree on the results and effects of all commands", () => {
  const total: Record<string, number> = {};

  test.each(Array.from({ length: seeds + 1 }, (_, i) => 2000 + i))("seed %i", (seed) => {
    const group = new Group(seed);
    group.run(80);
    for (const [name, count] of Object.entries(group.counts))
      total[name] = (total[name] ?? 0) + count;
  });

  test("the seeds cover the rare events", () => {
    expect(total["crashes"]).toBeGreaterThan(5);
    expect(total["idempotent"]).toBeGreaterThan(20);
    expect(total["restores"]).toBeGreaterThan(5);
    expect(total["erasures"]).toBeGreaterThan(20);
    expect(total["snapshots"]).toBeGreaterThan(0);
  });
});
