/** Replicas write their states at different moments, restart, and send each other snapshots. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { ClientCommand, Command } from "../../../src/kv/command.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import { oldestReadableRevision } from "../../../src/kv/history.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import type { SnapshotExport } from "../../../src/raft/io.ts";
import { Random } from "../../../src/raft/random.ts";
import { asIndex, asTerm, type Entry } from "../../../src/raft/types.ts";
import { Applier } from "../../../src/replica/applier.ts";
import type { RowsView, StateStorage, Storage } from "../../../src/replica/ports.ts";
import { deployedLimits } from "../../../src/replica/storage/lsm/tree.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { expectIntactStorage } from "../../support/storage/intact-storage.ts";
import { legacyDatabase } from "../../support/storage/legacy-tables.ts";
import { foundedBy } from "../../support/raft/members.ts";
import { nothing } from "../../support/raft/persist.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { StateMachineHarness, utf8 } from "../../support/kv/state-machine-harness.ts";

type Draft = ClientCommand extends infer T
  ? T extends ClientCommand
    ? Omit<T, "requestId" | "floor">
    : never
  : never;

/** A replica that has applied a part of a common log. */
class Replica {
  readonly #log: readonly Entry[];
  database = new MemoryDatabase();
  storage!: DurableStorage;
  applier!: Applier;
  view: RowsView | null = null;

  constructor(log: readonly Entry[]) {
    this.#log = log;
    this.start();
  }

  get appliedIndex(): number {
    return this.applier.machine.state.appliedIndex;
  }

  start(): void {
    const applied = this.applier?.machine.state.appliedIndex ?? 0;
    this.view = null;
    this.storage = new DurableStorage({ sql: this.database, sync: () => Promise.resolve() });
    const limits = { dedupWindow: 100, entriesPerConsistencyCheck: 1000 };
    this.applier = new Applier(this.storage, limits, () => this.closeView());
    // The log has these entries already.
    for (const entry of this.#log.slice(this.appliedIndex, applied)) this.applier.apply([entry]);
  }

  /** Receives and applies the next entries. */
  catchUp(count = Number.POSITIVE_INFINITY): void {
    for (const entry of this.#log.slice(this.appliedIndex, this.appliedIndex + count)) {
      this.#transaction(() => {
        this.storage.persist({ ...nothing, entries: [entry] });
        this.applier.apply([entry]);
      });
    }
  }

  receive(place: number, data: Uint8Array, last: number | null): void {
    const install =
      last === null
        ? null
        : { term: asTerm(1), index: asIndex(last), configuration: foundedBy(["1"]) };
    this.#transaction(() => {
      if (install !== null) this.closeView();
      this.storage.persist({ ...nothing, chunk: { place, data }, install });
      if (install !== null) this.applier.restore();
    });
  }

  closeView(): void {
    this.view?.close();
    this.view = null;
  }

  #transaction(work: () => void): void {
    this.database.begin();
    work();
    this.database.commit();
  }
}

class Group {
  readonly counts = { snapshots: 0, restarts: 0, conversions: 0, restores: 0 };
  readonly #random: Random;
  readonly #log: Entry[] = [];
  readonly #twin = new StateMachineHarness();
  #leader = new Replica(this.#log);
  #follower = new Replica(this.#log);
  #sending: {
    readonly source: SnapshotExport;
    readonly index: number;
    readonly expected: unknown;
    place: number;
  } | null = null;
  #nowMs = 1000;
  #requests = 0;
  #drafts = 0;

  constructor(seed: number) {
    this.#random = new Random(seed);
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) {
      const drafts = Array.from({ length: this.#random.between(1, 3) }, () => this.#draw()).flat();
      this.#append(drafts);
      this.#leader.catchUp();
      if (this.#sending === null && this.#chance(4)) this.#follower.catchUp(3);
      this.#send();
      if (this.#chance(15)) this.#toggleView(this.#leader);
      if (this.#chance(30)) {
        this.#sending = null;
        this.#restart(this.#leader);
      }
      if (this.#chance(30) && this.#sending === null) this.#restart(this.#follower);
      if (this.#chance(10)) this.#check(this.#leader);
      if (this.#chance(20) && this.#sending === null) {
        this.#follower.catchUp();
        this.#check(this.#follower);
        [this.#leader, this.#follower] = [this.#follower, this.#leader];
      }
    }
    this.#follower.catchUp();
    this.#check(this.#leader);
    this.#check(this.#follower);
  }

  #send(): void {
    if (this.#sending === null) {
      if (!this.#chance(15)) return;
      const { state } = this.#leader.applier.machine;
      if (state.appliedIndex <= this.#follower.appliedIndex) return;
      const source = this.#leader.storage.state.openExport(state);
      const expected = contentOf(this.#twin.storage, this.#twin.machine);
      this.#sending = { source, index: state.appliedIndex, expected, place: 0 };
    }
    const { source, index, place, expected } = this.#sending;
    const { data, isLast } = source.read(place);
    this.#follower.receive(place, data, isLast ? index : null);
    this.#sending.place++;
    if (!isLast) return;
    source.close();
    const { storage, applier } = this.#follower;
    expect(contentOf(storage, applier.machine)).toEqual(expected);
    this.#sending = null;
    this.counts.snapshots++;
    this.#follower.catchUp();
    this.#check(this.#follower);
  }

  #toggleView(replica: Replica): void {
    if (replica.view !== null) {
      replica.closeView();
      return;
    }
    const { state } = replica.applier.machine;
    replica.view = replica.storage.state.openView(state.revision);
  }

  #restart(replica: Replica): void {
    this.counts.restarts++;
    if (this.#chance(4) && replica.appliedIndex === this.#log.length) {
      this.counts.conversions++;
      this.#twin.storage.tamper((tables) => {
        replica.database = legacyDatabase(tables, this.#twin.state);
      });
    }
    replica.start();
  }

  #check(replica: Replica): void {
    expectIntactStorage(replica.storage);
    expect(contentOf(replica.storage, replica.applier.machine)).toEqual(
      contentOf(this.#twin.storage, this.#twin.machine),
    );
  }

  #append(drafts: readonly Draft[]): void {
    this.#nowMs += this.#random.between(0, 1500);
    const { sequence: floor } = this.#twin.state;
    const commands = [
      { type: "tick", nowMs: this.#nowMs } as const,
      ...drafts.map((draft): Command => ({ ...draft, requestId: `r${this.#requests++}`, floor })),
    ];
    const index = asIndex(this.#log.length + 1);
    this.#log.push({ type: "command", term: asTerm(1), index, data: toBytes(commands) });
    this.#twin.apply(...commands);
  }

  #draw(): Draft[] {
    const key = this.#chance(3) ? "hot" : `\uFEFFk${this.#random.between(0, 9)}`;
    const id = `${this.#drafts++}`;
    const isLong = this.#chance(6);
    const content = { value: utf8(`value ${id}`.repeat(isLong ? 400 : 1)), contentType: null };
    const kind = this.#random.between(0, 44);
    if (kind < 14) return [{ type: "put", key, ...content }];
    if (kind < 18) {
      const ttlMs = this.#random.between(1000, 20_000);
      return [{ type: "put", key, ...content, expiry: { type: "ttl", ttlMs } }];
    }
    if (kind < 23) return [part(id), { type: "put", key, ...content, ...largeValue(id) }];
    if (kind < 31) {
      const expiry = { type: "ttl", ttlMs: this.#random.between(1000, 600_000) } as const;
      return [{ type: "transaction", if: [], then: [{ type: "touch", key, expiry }], else: [] }];
    }
    if (kind < 35) return [{ type: "delete", key }];
    if (kind < 37) return [{ type: "deleteRange", range: allKeys, limit: 3 }];
    if (kind < 40) return [{ type: "retain", keepMs: this.#random.between(5, 40) * 1000 }];
    if (kind === 40) return this.#chance(3) ? [{ type: "retain", keepMs: null }] : [];
    if (kind === 41) return this.#chance(4) ? [{ type: "deleteNamespace" }] : [];
    if (kind === 42) return [part(`again ${this.#random.between(0, 1)}`, id)];
    if (kind === 43) {
      const upload = `again ${this.#random.between(0, 1)}`;
      return [{ type: "put", key, ...content, ...largeValue(upload, 2) }];
    }
    this.counts.restores++;
    const keys = [
      { key, ...content },
      { key: "restored", ...content, ...largeValue(id) },
    ];
    const counts = { imported: 2, leased: 0, expired: 0 };
    return [
      part(id),
      { type: "beginPiece", restore: id, piece: 1, session: id },
      { type: "stageKeys", session: id, keys, progress: { lines: 1, digest: "" } },
      ...(this.#chance(3) ? [] : [{ type: "endPiece", session: id, counts, total: 2 } as const]),
    ];
  }

  /** True once in this many times. */
  #chance(times: number): boolean {
    return this.#random.between(1, times) === 1;
  }
}

/** Everything that a later command or read can see. */
function contentOf(
  { state: { table, uploads, history, restores } }: Storage,
  { state, nextExpiryMs }: Applier["machine"],
): unknown {
  const { revision, retention } = state;
  const rowsOf = ({ scan, get }: Pick<StateStorage["table"], "scan" | "get">): unknown =>
    scan(allKeys, "ascending", 999).map(([key]) => {
      const row = get(key);
      return [key, row && { ...row, value: textOf(row.value) }];
    });
  const replaced = retention === null ? [] : history.listAfter(retention.gone, 9999);
  const oldest = oldestReadableRevision(retention) ?? revision;
  const rows = table.scan(allKeys, "ascending", 999);
  const ids = new Set([
    ...rows.flatMap(([, { large }]) => large?.upload ?? []),
    ...replaced.flatMap(({ upload }) => upload ?? []),
  ]);
  const revisions = [oldest, Math.floor((oldest + revision) / 2), revision - 1];
  return {
    state,
    nextExpiryMs,
    rows: rowsOf(table),
    replaced,
    restore: restores.get(),
    earlier: revisions
      .filter((each) => each >= oldest && each < revision)
      .map((each) => [each, rowsOf(history.atRevision(each))]),
    uploads: [...ids].map((id) => [id, uploads.get(id), textOf(uploads.part(id, 0))]),
    staging: uploads.stagingUsage(),
  };
}

const textOf = (data: Uint8Array | null): string | null =>
  data && `${data.byteLength}: ${new TextDecoder().decode(data.subarray(0, 20))}`;

const largeValue = (upload: string, size = upload.length) =>
  ({ value: new Uint8Array(), large: { upload, size } }) as const;
const part = (upload: string, text = upload) =>
  ({ type: "stage", upload, part: 0, data: utf8(text) }) as const;

const limits = { ...deployedLimits };
beforeAll(() => {
  Object.assign(deployedLimits, { blockBytes: 400, firstLevelBlocks: 2, growth: 2 });
});
afterAll(() => {
  Object.assign(deployedLimits, limits);
});

test("Replicas have the same state after restarts, snapshots and conversions", () => {
  const total: Record<string, number> = {};
  for (const seed of [1, 8, 10, 14]) {
    const group = new Group(seed);
    group.run(80);
    for (const [name, count] of Object.entries(group.counts))
      total[name] = (total[name] ?? 0) + count;
  }
  expect(Math.min(...Object.values(total))).toBeGreaterThan(1);
});

test("A large value survives a restart after the end of its first versions", () => {
  const log: Entry[] = [];
  const replica = new Replica(log);
  let requests = 0;
  const apply = (nowMs: number, ...drafts: readonly Draft[]): void => {
    const { sequence: floor } = replica.applier.machine.state;
    const identify = (draft: Draft): Command => ({ ...draft, requestId: `r${requests++}`, floor });
    const data = toBytes([{ type: "tick", nowMs }, ...drafts.map(identify)]);
    log.push({ type: "command", term: asTerm(1), index: asIndex(log.length + 1), data });
    replica.catchUp();
  };
  const content = { value: utf8("value".repeat(10)), contentType: null };
  const touch = (ttlMs: number): Draft => ({
    type: "transaction",
    if: [],
    then: [{ type: "touch", key: "k50", expiry: { type: "ttl", ttlMs } }],
    else: [],
  });
  const put = { type: "put", key: "k50", ...content, ...largeValue("x") } as const;
  apply(0, { type: "retain", keepMs: 10_000 }, part("x"), put);
  apply(1000, touch(500_000));
  apply(2000, touch(500_001));
  const keys = Array.from({ length: 90 }, (_, i) => `k${i + 10}`).filter((key) => key !== "k50");
  const putOf = (other: string): Draft => ({ type: "put", key: other, ...content });
  apply(3000, ...keys.map(putOf));
  replica.storage.state.settle();
  // The history loses a version with each of the first ticks. Each entry also moves a block.
  apply(11_500);
  for (let i = 0; i < 14; i++) apply(12_500 + i);
  replica.start();
  expect(replica.storage.state.uploads.get("x")?.state).toBe("shared");
});
