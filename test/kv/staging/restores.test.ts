import { describe, expect, test } from "vitest";
import type { ClientCommand, Command, KeyCounts, StagedKey } from "../../../src/kv/command.ts";
import { maxKeptState, oldestReadableRevision } from "../../../src/kv/history.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import { maxLeases } from "../../../src/kv/leases.ts";
import { restoreTimeoutMs } from "../../../src/kv/staging/restores.ts";
import type { CommandResult } from "../../../src/kv/result.ts";
import { StateMachineHarness, describeRow, utf8 } from "../../support/kv/state-machine-harness.ts";

type Draft = ClientCommand extends infer C
  ? C extends unknown
    ? Omit<C, "requestId" | "floor">
    : never
  : never;

/** A state machine with a clock, the keys a and b, and short commands for a restore. */
class RestoreHarness {
  readonly machine = new StateMachineHarness();
  nowMs = 1_000_000;
  #count = 0;

  constructor() {
    for (const key of ["a", "b"]) this.put(key);
  }

  run(draft: Draft): CommandResult {
    const { sequence: floor } = this.machine.state;
    const command = { ...draft, requestId: `r${this.#count++}`, floor } as ClientCommand;
    return this.machine.apply(this.#tick(), command)[0]!;
  }

  pass(ms: number): void {
    this.nowMs += ms;
    do this.machine.apply(this.#tick());
    while ((this.machine.machine.nextExpiryMs ?? Number.POSITIVE_INFINITY) <= this.nowMs);
  }

  put(key: string): void {
    this.run({ type: "put", key, value: utf8("old"), contentType: null });
  }

  begin(piece = 1, session = "s", restore = "monday"): CommandResult {
    return this.run({ type: "beginPiece", restore, piece, session });
  }

  stage(keys: readonly string[], lines = keys.length, session = "s"): CommandResult {
    const staged = keys.map((key): StagedKey => ({ key, value: utf8("new"), contentType: null }));
    const progress = { lines, digest: `d${lines}` };
    return this.run({ type: "stageKeys", session, keys: staged, progress });
  }

  end(imported: number, total: number | null, session = "s"): CommandResult {
    return this.run({ type: "endPiece", session, counts: { ...none, imported }, total });
  }

  /** The present keys with their values and revisions. */
  get keys(): string[] {
    const { table } = this.machine.storage.state;
    return table
      .scan(allKeys, "ascending", 100)
      .map(([key]) => `${key} ${describeRow(table.get(key))}`);
  }

  #tick(): Command {
    return { type: "tick", nowMs: this.nowMs };
  }
}

const none: KeyCounts = { imported: 0, leased: 0, expired: 0 };
const oldKeys = ["a old c1 m1 v1", "b old c2 m2 v1"];
/** The first revision after a restore. */
const first = 100_000_000_001;
const newKey = (key: string): string => `${key} new c${first} m${first} v1`;

describe("A restore", () => {
  test("replaces all keys at one revision, once the last piece has ended", () => {
    const harness = new RestoreHarness();
    expect(harness.begin()).toEqual({ type: "pieceBegun", lines: 0, digest: "" });
    expect(harness.stage(["b"])).toEqual({ type: "staged" });
    expect(harness.stage(["c", "d"], 3)).toEqual({ type: "staged" });
    harness.put("a");
    expect(harness.keys).toEqual(["a old c1 m3 v2", "b old c2 m2 v1"]);
    const result = { type: "keysReplaced", imported: 3, leased: 0, expired: 0, revision: first };
    expect(harness.end(3, 3)).toEqual(result);
    expect(harness.keys).toEqual(["b", "c", "d"].map(newKey));
    harness.put("b");
    expect(harness.machine.state.revision).toBe(first + 1);
  });

  test("of no keys deletes all, and uses new revisions", () => {
    const harness = new RestoreHarness();
    harness.begin();
    expect(harness.end(0, 0)).toMatchObject({ type: "keysReplaced", revision: first });
    expect(harness.keys).toEqual([]);
  });

  test("changes nothing if a key is missing, and is discarded", () => {
    const harness = new RestoreHarness();
    harness.begin();
    harness.stage(["c"]);
    expect(harness.end(1, 2)).toEqual({ type: "wrongCount", keys: 1 });
    expect(harness.keys).toEqual(oldKeys);
    expect(harness.end(1, 1)).toMatchObject({ reason: "no_restore" });
  });

  test("is discarded after a pause, and before that is not", () => {
    const harness = new RestoreHarness();
    harness.begin();
    harness.pass(restoreTimeoutMs - 1);
    expect(harness.stage(["c"])).toEqual({ type: "staged" });
    harness.pass(restoreTimeoutMs - 1);
    expect(harness.machine.storage.state.restores.get()).not.toBeNull();
    harness.pass(1);
    expect(harness.machine.storage.state.restores.get()).toBeNull();
    expect(harness.end(1, 1)).toMatchObject({ reason: "no_restore" });
    expect(harness.keys).toEqual(oldKeys);
  });

  test("gives way to a new one", () => {
    const harness = new RestoreHarness();
    harness.begin(1, "s", "monday");
    harness.stage(["c"]);
    harness.begin(1, "t", "tuesday");
    expect(harness.stage(["d"], 2, "s")).toMatchObject({ reason: "no_restore" });
    harness.stage(["e"], 1, "t");
    expect(harness.end(1, 1, "t")).toMatchObject({ type: "keysReplaced" });
    expect(harness.keys).toEqual([newKey("e")]);
  });

  test("is refused if the namespace was restored in another way meanwhile", () => {
    const harness = new RestoreHarness();
    harness.begin();
    harness.stage(["c"]);
    harness.run({ type: "restore" });
    harness.put("d");
    expect(harness.end(1, 1)).toMatchObject({ reason: "no_restore" });
    expect(harness.keys).toHaveLength(3);
  });

  test("survives a restart at each step", () => {
    const harness = new RestoreHarness();
    const steps = [
      () => harness.begin(),
      () => harness.stage(["c"]),
      () => harness.end(1, null),
      () => harness.begin(2),
      () => harness.stage(["d"]),
      () => harness.end(1, 2),
    ];
    for (const step of steps) {
      expect(harness.keys).toEqual(oldKeys);
      step();
      harness.machine.restart();
    }
    expect(harness.keys).toEqual([newKey("c"), newKey("d")]);
  });

  test("deletes keys that expired while it was in progress with the next tick", () => {
    const harness = new RestoreHarness();
    harness.begin();
    const key = { key: "c", value: utf8("new"), contentType: null, expiresMs: harness.nowMs + 5 };
    const progress = { lines: 1, digest: "" };
    harness.run({ type: "stageKeys", session: "s", keys: [key], progress });
    harness.nowMs += 10;
    harness.end(1, 1);
    expect(harness.machine.machine.nextExpiryMs).toBe(1_000_005);
    harness.pass(0);
    expect(harness.keys).toEqual([]);
  });
});

describe("A piece of a restore", () => {
  test("continues after the lines that an interrupted attempt has staged", () => {
    const harness = new RestoreHarness();
    harness.begin(1, "s");
    harness.stage(["c"], 7, "s");
    expect(harness.begin(1, "t")).toEqual({ type: "pieceBegun", lines: 7, digest: "d7" });
    expect(harness.stage(["x"], 8, "s"), "of the earlier attempt").toMatchObject({
      reason: "no_restore",
    });
    harness.stage(["d"], 8, "t");
    expect(harness.end(2, 2, "t")).toMatchObject({ imported: 2 });
    expect(harness.keys).toEqual([newKey("c"), newKey("d")]);
  });

  test("can be repeated when it is complete, and counts once", () => {
    const harness = new RestoreHarness();
    harness.begin();
    harness.stage(["c"]);
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(harness.end(1, null)).toEqual({ type: "pieceEnded", keys: 1 });
      expect(harness.begin(1)).toEqual({ type: "pieceBegun", lines: 1, digest: "d1" });
    }
    harness.end(1, null);
    harness.begin(2);
    harness.stage(["d"]);
    expect(harness.end(1, 2)).toMatchObject({ type: "keysReplaced", imported: 2 });
  });

  test("can be repeated when it was the last one, and restores nothing again", () => {
    const harness = new RestoreHarness();
    harness.begin();
    harness.end(0, null);
    harness.begin(2);
    const result = harness.end(0, 0);
    harness.put("later");
    expect(harness.begin(2)).toEqual({ type: "restoreFinished", result });
    expect(harness.keys).toHaveLength(1);
    harness.pass(restoreTimeoutMs);
    expect(harness.begin(2)).toEqual({ type: "wrongPiece", expected: 1 });
  });

  test("must be the next one", () => {
    const harness = new RestoreHarness();
    expect(harness.begin(2)).toEqual({ type: "wrongPiece", expected: 1 });
    harness.begin(1);
    expect(harness.begin(2), "the first is incomplete").toEqual({
      type: "wrongPiece",
      expected: 1,
    });
    harness.end(0, null);
    expect(harness.begin(3)).toEqual({ type: "wrongPiece", expected: 2 });
    expect(harness.begin(2, "s", "tuesday")).toEqual({ type: "wrongPiece", expected: 1 });
    expect(harness.begin(2)).toMatchObject({ type: "pieceBegun" });
  });
});

describe("Leases in a restore", () => {
  const stageLeased = (harness: RestoreHarness, key: string, id: string, ttlMs: number) => {
    const staged = { key, value: utf8("new"), contentType: null, lease: { id, ttlMs } };
    const progress = { lines: 1, digest: "" };
    return harness.run({ type: "stageKeys", session: "s", keys: [staged], progress });
  };
  const open = (harness: RestoreHarness, piece = 1): CommandResult =>
    harness.run({ type: "openPiece", restore: "monday", piece, session: "s" });
  const grant = (harness: RestoreHarness): string =>
    (harness.run({ type: "grant", ttlMs: 1000, hasDatedId: true }) as { lease: string }).lease;

  test("replace all others once it is complete, and begin then", () => {
    const harness = new RestoreHarness();
    const other = grant(harness);
    open(harness);
    stageLeased(harness, "c", "7", 5000);
    harness.end(1, null);
    harness.pass(500);
    expect(harness.run({ type: "keepAlive", lease: other })).toMatchObject({ type: "lease" });
    expect(harness.run({ type: "keepAlive", lease: "7" })).toMatchObject({ reason: "no_lease" });
    harness.machine.restart();
    open(harness, 2);
    stageLeased(harness, "d", "8", 1000);
    harness.end(1, 2);
    expect(harness.run({ type: "keepAlive", lease: other })).toMatchObject({ reason: "no_lease" });
    harness.pass(999);
    expect(harness.keys).toEqual(
      [newKey("c"), newKey("d")].map((key) => expect.stringContaining(key)),
    );
    harness.pass(1);
    expect(harness.keys).toEqual([expect.stringContaining(newKey("c"))]);
    harness.pass(4000);
    expect(harness.keys).toEqual([]);
  });

  test("stay as they are if an edge of release 0.2 has begun it", () => {
    const harness = new RestoreHarness();
    const other = grant(harness);
    harness.begin();
    harness.end(0, 0);
    expect(harness.run({ type: "keepAlive", lease: other })).toMatchObject({ type: "lease" });
  });

  test("are replaced if a later edge continues a restore that one of release 0.2 has begun", () => {
    const harness = new RestoreHarness();
    const other = grant(harness);
    harness.begin();
    harness.stage(["c"]);
    harness.end(1, null);
    expect(open(harness, 2)).toMatchObject({ type: "pieceBegun" });
    stageLeased(harness, "d", "7", 5000);
    harness.end(1, null);
    expect(harness.begin(3)).toMatchObject({ type: "pieceBegun" });
    expect(harness.end(0, 2)).toMatchObject({ type: "keysReplaced", imported: 2 });
    expect(harness.run({ type: "keepAlive", lease: "7" })).toMatchObject({ type: "lease" });
    expect(harness.run({ type: "keepAlive", lease: other })).toMatchObject({ reason: "no_lease" });
  });

  test("are at most as many as a namespace can have", () => {
    const harness = new RestoreHarness();
    open(harness);
    const keys = Array.from({ length: maxLeases + 1 }, (_, i): StagedKey => {
      return {
        key: `k${i}`,
        value: utf8(""),
        contentType: null,
        lease: { id: `${i}`, ttlMs: 1000 },
      };
    });
    const stage = (staged: readonly StagedKey[]): CommandResult =>
      harness.run({
        type: "stageKeys",
        session: "s",
        keys: staged,
        progress: { lines: 1, digest: "" },
      });
    expect(stage(keys)).toMatchObject({ reason: "too_many_leases" });
    expect(stage(keys.slice(1))).toEqual({ type: "staged" });
  });
});

describe("A large value in a restore", () => {
  const large = { upload: "u", size: 3 };
  const stageLarge = (harness: RestoreHarness): CommandResult => {
    const key = { key: "c", value: new Uint8Array(), contentType: null, large };
    const progress = { lines: 1, digest: "" };
    return harness.run({ type: "stageKeys", session: "s", keys: [key], progress });
  };
  const upload = (harness: RestoreHarness, id = "u"): void => {
    harness.run({ type: "stage", upload: id, part: 0, data: Uint8Array.of(1, 2, 3) });
  };

  test("stays for as long as the restore, and then belongs to the key", () => {
    const harness = new RestoreHarness();
    harness.begin();
    expect(stageLarge(harness)).toMatchObject({ reason: "no_upload" });
    upload(harness);
    expect(stageLarge(harness)).toEqual({ type: "staged" });
    harness.pass(restoreTimeoutMs - 1);
    expect(harness.machine.storage.state.uploads.get("u")).toMatchObject({ state: "reserved" });
    harness.end(1, 1);
    harness.pass(restoreTimeoutMs);
    expect(harness.machine.storage.state.uploads.get("u")).toMatchObject({ state: "used" });
  });

  test("is deleted with the restore", () => {
    const harness = new RestoreHarness();
    harness.begin();
    upload(harness);
    stageLarge(harness);
    harness.run({ type: "discardRestore", session: "s" });
    harness.pass(0);
    expect(harness.machine.storage.state.uploads.get("u")).toBeNull();
  });

  test.each([
    [null, null],
    [3_600_000, "used"],
  ])("replaces earlier ones, which the history keeps (%s ms)", (keepMs, state) => {
    const harness = new RestoreHarness();
    harness.run({ type: "retain", keepMs });
    upload(harness, "old");
    const old = { upload: "old", size: 3 };
    harness.run({ type: "put", key: "a", value: new Uint8Array(), contentType: null, large: old });
    harness.begin();
    harness.end(0, 0);
    harness.pass(600_000);
    expect(harness.machine.storage.state.uploads.get("old")?.state ?? null).toBe(state);
  });
});

describe("The history", () => {
  /** Turns the history on and restores one key. */
  const restoreWithHistory = (harness: RestoreHarness): void => {
    harness.run({ type: "retain", keepMs: 60_000 });
    harness.begin();
    harness.stage(["c"]);
    harness.end(1, 1);
  };
  const from = (harness: RestoreHarness): number | null =>
    oldestReadableRevision(harness.machine.state.retention);

  test("has the keys from before a restore", () => {
    const harness = new RestoreHarness();
    restoreWithHistory(harness);
    const { history } = harness.machine.storage.state;
    for (const revision of [2, first - 1]) {
      const rows = history.atRevision(revision).scan(allKeys, "ascending", 9);
      expect(rows.map(([key]) => key)).toEqual(["a", "b"]);
    }
    expect(from(harness)).toBe(2);
    harness.pass(60_000);
    expect(from(harness)).toBe(first);
  });

  test("of thousands of keys is deleted when it expires", () => {
    const harness = new RestoreHarness();
    const { table, history } = harness.machine.storage.state;
    for (let i = 0; i < maxKeptState.keys - 2; i++) table.put(`k${i}`, table.get("a")!);
    restoreWithHistory(harness);
    expect(history.listAfter(0, 1e6)).toHaveLength(maxKeptState.keys);
    harness.pass(60_000);
    expect(history.listAfter(0, 1e6)).toHaveLength(0);
    expect(from(harness)).toBe(first);
  });

  test("begins anew if there were more keys", () => {
    const harness = new RestoreHarness();
    const { table, history } = harness.machine.storage.state;
    for (let i = 0; i < maxKeptState.keys - 1; i++) table.put(`k${i}`, table.get("a")!);
    restoreWithHistory(harness);
    expect(history.listAfter(0, 1)).toHaveLength(0);
    expect(from(harness)).toBe(first);
  });

  test("keeps no more rows of a revision than replicas of release 0.1 can delete", () => {
    expect(maxKeptState.keys).toBeLessThanOrEqual(1500);
  });

  test("that begins anew leaves no row whose upload is deleted", () => {
    const harness = new RestoreHarness();
    const { table, history, uploads } = harness.machine.storage.state;
    harness.run({ type: "retain", keepMs: 3_600_000 });
    const large = { upload: "u", size: 3 };
    harness.run({ type: "stage", upload: "u", part: 0, data: Uint8Array.of(1, 2, 3) });
    harness.run({ type: "put", key: "a", value: new Uint8Array(), contentType: null, large });
    harness.put("a");
    expect(history.listAfter(0, 9).map(({ upload }) => upload)).toEqual([null, "u"]);
    for (let i = 0; i < maxKeptState.keys; i++) table.put(`k${i}`, table.get("a")!);
    harness.begin();
    harness.end(0, 0);
    harness.pass(600_000);
    expect(uploads.get("u")).toBeNull();
    // Replicas of release 0.1 stop when they delete such a row.
    expect(history.listAfter(0, 9)).toEqual([]);
  });
});
