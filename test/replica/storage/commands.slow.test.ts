/** All kinds of commands, on replicas that write their states at random moments and crash within transactions. */
import { afterAll, expect, test } from "vitest";
import type {
  ClientCommand,
  Command,
  TransactionOperation,
  Expiry,
} from "../../../src/kv/command.ts";
import { oldestReadableRevision } from "../../../src/kv/history.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { Random } from "../../../src/raft/random.ts";
import type { SnapshotExport } from "../../../src/raft/io.ts";
import { asIndex, asTerm, type Entry } from "../../../src/raft/types.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { Applier } from "../../../src/replica/applier.ts";
import type { RowsView, StateStorage, Storage } from "../../../src/replica/ports.ts";
import { deployedLimits } from "../../../src/replica/storage/lsm/tree.ts";
import { unpackChunk } from "../../../src/replica/storage/snapshots/chunk.ts";
import { checkpointLimits } from "../../../src/replica/storage/state.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { legacyDatabase } from "../../support/legacy-tables.ts";
import { foundedBy } from "../../support/members.ts";
import { nothing } from "../../support/persist.ts";
import { MemoryDatabase } from "../../support/sqlite.ts";
import { StateMachineHarness, utf8 } from "../../support/state-machine-harness.ts";

type Draft = ClientCommand extends infer T
  ? T extends ClientCommand
    ? Omit<T, "requestId" | "floor"> & { readonly requestId?: string }
    : never
  : never;

class Crash extends Error {}

/** A replica whose database fails at a statement, and then has the last commit. */
class Replica {
  database = new MemoryDatabase();
  storage!: DurableStorage;
  applier!: Applier;
  views: RowsView[] = [];
  exporting: SnapshotExport | null = null;
  crashes = 0;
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
  #nowMs = 1000;
  #requests = 0;
  #drafts = 0;
  readonly #old: Command[] = [];
  #session: { id: string; piece: number; staged: number; isLast: boolean } | null = null;

  constructor(seed: number) {
    this.#random = new Random(seed);
    const r = this.#random;
    Object.assign(checkpointLimits, {
      logRowsPerRow: r.between(0, 5),
      maxLogBytes: this.#pick([100, 5000, 500_000]),
      maxChangedKeys: this.#pick([1, 10, 100, 8000]),
      compactedBytes: this.#pick([100, 1000, 32_000]),
      deletedRows: r.between(1, 10),
    });
    Object.assign(deployedLimits, {
      blockBytes: this.#pick([100, 300, 1000, 4000]),
      firstLevelBlocks: r.between(1, 4),
      growth: r.between(1, 3) + 1,
      packedValueBytes: this.#pick([1, 20, 2000]),
      cacheBytes: this.#pick([0, 1000, 100_000]),
      memtableBytes: this.#pick([0, 3000, 2_000_000]),
      minGarbageBytes: this.#pick([0, 10_000, 500_000]),
    });
    this.#replicas = [1, 2].map(() => new Replica(this.#log, this.#results, this.#random));
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) {
      this.#append(Array.from({ length: this.#random.between(0, 3) }, () => this.#draw()).flat());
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
    this.#old.length = 0;
    this.#twin.storage.tamper((tables) => {
      replica.database = legacyDatabase(tables, this.#twin.state);
    });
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
        this.#append([this.#draw()].flat());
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
    expect(contentOf(replica.storage, replica.applier.machine)).toEqual(
      contentOf(this.#twin.storage, this.#twin.machine),
    );
  }

  #append(drafts: readonly Draft[]): void {
    this.#nowMs += this.#random.between(0, this.#chance(20) ? 100_000 : 1500);
    const { sequence } = this.#twin.state;
    const commands: Command[] = [
      { type: "tick", nowMs: this.#nowMs, ...(this.#chance(20) ? { leaseGraceMs: 5000 } : {}) },
      ...drafts.map((draft): Command => ({
        requestId: `r${this.#requests++}`,
        floor: sequence,
        ...draft,
      })),
    ];
    if (this.#chance(10) && this.#old.length > 0) commands.push(this.#pick(this.#old));
    if (this.#chance(100))
      commands.push({ type: "advance", revision: this.#twin.state.revision + 3 });
    this.#old.push(...commands.slice(1).filter((each) => "requestId" in each));
    if (this.#old.length > 50) this.#old.splice(0, 20);
    const index = asIndex(this.#log.length + 1);
    const data = toBytes(this.#chance(30) ? [] : commands);
    const isEmpty = data.byteLength < 3;
    this.#log.push({ type: "command", term: asTerm(1), index, data });
    this.#results.push(this.#twin.apply(...(isEmpty ? [] : commands)));
  }

  #draw(): Draft[] {
    const id = `${this.#drafts++}`;
    const drafts = this.#drawPlain(id);
    if (!this.#chance(5)) return drafts;
    const name = `i${this.#random.between(0, 6)}`;
    const idempotency = { name, fingerprint: this.#chance(4) ? "other" : name };
    this.#count("idempotent");
    return drafts.map((draft) => Object.assign(draft, { idempotency }));
  }

  #key(): string {
    return this.#chance(3)
      ? "hot"
      : `${this.#pick(["k", "\uFEFFk", "k\0", "n"])}${this.#random.between(0, 9)}`;
  }

  #expiry(): { readonly expiry?: Expiry } {
    const leases = this.#twin.storage.state.leases.listByPrefix("");
    if (leases.length > 0 && this.#chance(2))
      return { expiry: { type: "lease", lease: this.#pick(leases) } };
    if (this.#chance(2))
      return { expiry: { type: "ttl", ttlMs: this.#random.between(500, 60_000) } };
    return {};
  }

  #range(): { from: string; to: string | null } {
    return this.#pick([
      allKeys,
      { from: "k2", to: "k7" },
      { from: "n", to: null },
      { from: "m", to: "m\uffff" },
    ]);
  }

  #operation(id: string): TransactionOperation {
    const key = this.#key();
    const content = {
      value: utf8(`tx ${id};`.repeat(this.#chance(5) ? 100 : 1)),
      contentType: null,
    };
    switch (this.#random.between(0, 7)) {
      case 0:
        return { type: "get", key };
      case 1:
      case 2:
        return { type: "put", key, ...content, ...this.#expiry() };
      case 3:
        return { type: "delete", key };
      case 4:
        return this.#chance(3)
          ? { type: "deleteRange", range: this.#range() }
          : { type: "get", key };
      case 5:
        return {
          type: "increment",
          key: `n${this.#random.between(0, 3)}`,
          by: this.#random.between(-5, 5),
        };
      case 6:
        return {
          type: "limitedIncrement",
          key: `n${this.#random.between(0, 3)}`,
          by: 1,
          max: 5,
          ttlMs: 3000,
        };
      default:
        return { type: "touch", key, ...this.#expiry() };
    }
  }

  #drawPlain(id: string): Draft[] {
    const key = this.#key();
    const { storage } = this.#twin;
    const row = storage.state.table.get(key);
    const leases = storage.state.leases.listByPrefix("");
    const lease = leases.length === 0 ? "none" : this.#pick(leases);
    const content = {
      value: utf8(`value ${id};`.repeat(this.#chance(6) ? 400 : 1)),
      contentType: this.#chance(3) ? "text/plain" : null,
      ...(this.#chance(5) ? { metadata: `{"id":${id}}` } : {}),
    };
    const token = row?.createRevision ?? 1;
    const [lock, holder] = [`L${key.length}`, this.#chance(2) ? null : `h${id}`];
    const kind = this.#random.between(0, 69);
    if (kind < 12) return [{ type: "put", key, ...content, ...this.#expiry() }];
    if (kind < 15)
      return [
        {
          type: "put",
          key,
          ...content,
          condition: { type: "revision", revision: row?.modRevision ?? 1 },
        },
      ];
    if (kind < 20)
      return [part(id), { type: "put", key, ...content, ...largeValue(id), ...this.#expiry() }];
    if (kind < 30) {
      const operations = Array.from({ length: this.#random.between(1, 5) }, () =>
        this.#operation(id),
      );
      return [
        {
          type: "transaction",
          if: [{ key, condition: { type: "exists" } }],
          then: operations,
          else: operations.slice(1),
        },
      ];
    }
    if (kind < 34) return [{ type: "delete", key }];
    if (kind < 36)
      return [{ type: "deleteRange", range: this.#range(), limit: this.#pick([1, 3, 1000]) }];
    if (kind < 39) return [{ type: "grant", ttlMs: this.#random.between(500, 50_000) }];
    if (kind < 41) return [{ type: "keepAlive", lease }];
    if (kind < 42) return [{ type: "revoke", lease }];
    if (kind < 45) return [{ type: "acquireLock", key, ...content, ttlMs: 4000, lock, holder }];
    if (kind < 47) return [{ type: "renewLock", key, token, keepsOtherKeys: this.#chance(2) }];
    if (kind < 49)
      return [{ type: "releaseLock", key, token, lock, keepsOtherKeys: this.#chance(2) }];
    if (kind < 50) return [{ type: "lock", key, ttlMs: 4000, ...content }];
    if (kind < 51) return [{ type: "unlock", key, token }];
    if (kind < 55) return [{ type: "retain", keepMs: this.#random.between(2, 40) * 1000 }];
    if (kind === 55) return this.#chance(2) ? [{ type: "retain", keepMs: null }] : [];
    if (kind === 56)
      return this.#chance(3) ? [{ type: "deleteNamespace" }] : [{ type: "createNamespace" }];
    if (kind === 57) return [part(`again ${this.#random.between(0, 1)}`, id)];
    if (kind === 58)
      return [
        { type: "put", key, ...content, ...largeValue(`again ${this.#random.between(0, 1)}`, 2) },
      ];
    if (kind === 59 && this.#chance(4)) return [{ type: "restore" }];
    if (kind === 60 && this.#chance(10)) {
      this.#count("many");
      // Thousands of keys, which a range deletes later.
      return Array.from({ length: this.#random.between(200, 1200) }, (_, i) => ({
        type: "put",
        key: `m${(i * 7919) % 3001}`,
        value: utf8(id),
        contentType: null,
        ...(i % 50 === 0 ? this.#expiry() : {}),
      }));
    }
    if (kind === 61) return [{ type: "deleteRange", range: { from: "m", to: "n" }, limit: 1000 }];
    if (kind >= 62) return this.#restore(id);
    return [];
  }

  #restore(id: string): Draft[] {
    if (this.#session === null) {
      if (!this.#chance(2)) return [];
      this.#session = { id, piece: 1, staged: 0, isLast: this.#chance(2) };
      return [
        { type: this.#chance(2) ? "openPiece" : "beginPiece", restore: id, piece: 1, session: id },
      ];
    }
    const session = this.#session;
    const choice = this.#random.between(0, 5);
    if (choice < 3) {
      const count = this.#chance(5) ? 800 : this.#random.between(1, 9);
      const hasLease = this.#chance(2);
      const keys = Array.from({ length: count }, (_, i) => ({
        key: count > 99 ? `m${i}` : this.#key() + i,
        value: utf8(`restored ${id};`.repeat(i === 1 ? 50 : 1)),
        contentType: null,
        ...(hasLease && i % 3 === 0 ? { lease: { id: `x${i % 2}`, ttlMs: 9000 } } : {}),
        ...(i % 7 === 2 ? { expiresMs: this.#nowMs + 5000 } : {}),
      }));
      session.staged += count;
      const large = {
        key: "restored",
        value: new Uint8Array(),
        contentType: null,
        large: largeValue(id).large,
      };
      if (this.#chance(2)) {
        session.staged++;
        return [
          part(id),
          {
            type: "stageKeys",
            session: session.id,
            keys: [...keys, large],
            progress: { lines: 1, digest: "" },
          },
        ];
      }
      return [{ type: "stageKeys", session: session.id, keys, progress: { lines: 1, digest: "" } }];
    }
    if (choice === 3 && this.#chance(3)) {
      this.#session = null;
      return [{ type: "discardRestore", session: session.id }];
    }
    const counts = { imported: session.staged, leased: 0, expired: 0 };
    this.#session = null;
    this.#count("restores");
    return [{ type: "endPiece", session: session.id, counts, total: session.staged }];
  }

  #count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  #pick<T>(all: readonly T[]): T {
    return all[this.#random.between(0, all.length - 1)]!;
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
      return found && [found.expiresMs, found.result];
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
const largeValue = (upload: string, size = upload.length) =>
  ({ value: new Uint8Array(), large: { upload, size } }) as const;
const part = (upload: string, text = upload) =>
  ({ type: "stage", upload, part: 0, data: utf8(text) }) as const;

const limits = [{ ...deployedLimits }, { ...checkpointLimits }] as const;
afterAll(() => {
  Object.assign(deployedLimits, limits[0]);
  Object.assign(checkpointLimits, limits[1]);
});

/** .ci/soak runs more of them. */
const seeds = Math.ceil(Number(process.env["WALKS"] ?? 40) / 10);

/** In ms: a slow machine needs minutes. */
const timeout = 600_000;

test("Replicas agree on the results and effects of all commands", { timeout }, () => {
  const total: Record<string, number> = {};
  for (let seed = 2000; seed < 2000 + seeds; seed++) {
    const group = new Group(seed);
    group.run(80);
    for (const [name, count] of Object.entries(group.counts))
      total[name] = (total[name] ?? 0) + count;
  }
  expect(total["crashes"]).toBeGreaterThan(5);
  expect(total["idempotent"]).toBeGreaterThan(20);
  expect(total["restores"]).toBeGreaterThan(5);
  expect(total["erasures"]).toBeGreaterThan(20);
  expect(total["snapshots"]).toBeGreaterThan(0);
});
