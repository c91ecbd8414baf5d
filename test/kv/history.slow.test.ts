import { expect, test } from "vitest";
import type { ClientCommand } from "../../src/kv/command.ts";
import { allKeys } from "../../src/kv/key-range.ts";
import { oldestReadableRevision } from "../../src/kv/history.ts";
import { Random } from "../../src/raft/random.ts";
import { StateMachineHarness, utf8 } from "../support/kv/state-machine-harness.ts";

type Draft = ClientCommand extends infer C
  ? C extends ClientCommand
    ? Omit<C, "requestId" | "floor">
    : never
  : never;

/** A state machine that keeps replaced rows for 1 s. */
class HistoryHarness {
  readonly machine = new StateMachineHarness();
  nowMs = 1_000_000;
  #count = 0;

  constructor() {
    this.run({ type: "retain", keepMs: 1000 });
  }

  run(...drafts: Draft[]): void {
    const { sequence: floor } = this.machine.state;
    const commands: ClientCommand[] = [];
    for (const draft of drafts) {
      commands.push({ ...draft, requestId: `r${this.#count++}`, floor });
    }
    this.machine.apply({ type: "tick", nowMs: this.nowMs }, ...commands);
  }

  put(...keys: string[]): void {
    this.run(
      ...keys.map((key): Draft => ({ type: "put", key, value: utf8("x"), contentType: null })),
    );
  }

  pass(ms: number): void {
    this.nowMs += ms;
    this.machine.apply({ type: "tick", nowMs: this.nowMs });
  }

  get from(): number | null {
    return oldestReadableRevision(this.machine.state.retention);
  }
}

test("Replaced rows are readable for exactly the retention time", () => {
  const harness = new HistoryHarness();
  harness.put("a");
  harness.put("a");
  harness.pass(500);
  harness.put("a");
  expect(harness.from).toBe(0);
  harness.pass(500);
  expect(harness.from).toBe(2);
  harness.pass(499);
  expect(harness.from).toBe(2);
  harness.pass(1);
  expect(harness.from).toBe(3);
});

test("A revision that replaced the most rows possible is compacted, as are later ones", () => {
  const harness = new HistoryHarness();
  const keys = Array.from({ length: 1000 }, (_, i) => `k${i}`);
  harness.put(...keys);
  harness.run({ type: "deleteRange", range: allKeys, limit: 1000 });
  const { revision } = harness.machine.state;
  harness.put("a");
  harness.put("a");
  harness.pass(1000);
  harness.pass(0);
  expect(harness.from).toBe(revision + 2);
});

test("Turning the history off deletes it in parts, after which entries need no tick", () => {
  const harness = new HistoryHarness();
  for (let i = 0; i < 2000; i++) harness.put("a");
  harness.run({ type: "retain", keepMs: null });
  expect(harness.from).toBeNull();
  expect(harness.machine.machine.needsTick).toBe(true);
  harness.pass(0);
  harness.pass(0);
  expect(harness.machine.state.retention).toBeNull();
  expect(harness.machine.machine.needsTick).toBe(false);
});

test.each([
  ["deletes its old rows at once", { dropsEarlier: true }, 0],
  ["keeps its old rows if the leader may have older followers", {}, 2500],
] as const)("A history that is turned on during its deletion %s", (_, fields, left) => {
  const harness = new HistoryHarness();
  const keys = Array.from({ length: 500 }, (_unused, i) => `k${i}`);
  for (let i = 0; i < 9; i++) harness.put(...keys);
  harness.run({ type: "retain", keepMs: null });
  harness.run({ type: "retain", keepMs: 1000, ...fields }, { type: "retain", keepMs: 2000 });
  const { from } = harness;
  harness.put("k0");
  const { machine, storage } = harness.machine;
  for (let i = 0; i < 9 && machine.nextGarbageMs! <= harness.nowMs; i++) harness.pass(0);
  expect(storage.state.history.listAfter(machine.state.retention!.gone, 9999)).toHaveLength(
    left + 1,
  );
  expect(harness.from).toBe(from);
  expect(machine.nextGarbageMs).toBe(harness.nowMs + 2000);
});

/** Uploads a large value and puts it. */
function putLarge(harness: HistoryHarness, key: string, upload: string): void {
  harness.run({ type: "stage", upload, part: 0, data: utf8("large") });
  const large = { upload, size: 5 };
  harness.run({ type: "put", key, value: new Uint8Array(), contentType: null, large });
}

const touch = (key: string): Draft => ({
  type: "transaction",
  if: [],
  then: [{ type: "touch", key }],
  else: [],
});

test("A touched large value is kept when its earlier revisions leave the history, and deleted with the last", () => {
  const harness = new HistoryHarness();
  putLarge(harness, "a", "u");
  harness.run(touch("a"));
  harness.pass(600);
  harness.run(touch("a"));
  for (let i = 0; i < 9; i++) harness.pass(300_000);
  expect(harness.machine.storage.state.uploads.part("u", 0)).toEqual(utf8("large"));
  harness.run({ type: "delete", key: "a" });
  harness.pass(999);
  expect(harness.machine.machine.nextTtlExpiryMs).toBeNull();
  for (let i = 0; i < 9; i++) harness.pass(300_000);
  expect(harness.machine.storage.state.uploads.part("u", 0)).toBeNull();
});

test("A touched large value can be gone before a long history is deleted", () => {
  const harness = new HistoryHarness();
  const keys = Array.from({ length: 1000 }, (_, i) => `k${i}`);
  for (let i = 0; i < 5; i++) harness.put(...keys);
  putLarge(harness, "a", "u");
  harness.run(touch("a"));
  harness.run({ type: "retain", keepMs: null }, { type: "delete", key: "a" });
  for (let i = 0; i < 4; i++) harness.pass(400_000);
  expect(harness.machine.state.retention).toBeNull();
  expect(harness.machine.storage.state.uploads.get("u")).toBeNull();
  expect(harness.machine.machine.nextExpiryMs).toBeNull();
});

test("A large value that is touched while its history is being deleted is kept", () => {
  const harness = new HistoryHarness();
  putLarge(harness, "a", "u");
  harness.run(touch("a"));
  harness.run({ type: "retain", keepMs: null }, touch("a"));
  for (let i = 0; i < 4; i++) harness.pass(400_000);
  expect(harness.machine.state.retention).toBeNull();
  expect(harness.machine.storage.state.table.get("a")?.large?.upload).toBe("u");
  expect(harness.machine.storage.state.uploads.part("u", 0)).toEqual(utf8("large"));
});

test("Large values exist exactly as long as a readable revision has them, in any order of changes", () => {
  const random = new Random(1);
  let shared = 0;
  for (let walk = 0; walk < 50; walk++) {
    const harness = new HistoryHarness();
    const { storage } = harness.machine;
    const uploads: string[] = [];
    const steps: readonly (() => void)[] = [
      () => {
        uploads.push(`u${uploads.length}`);
        putLarge(harness, `k${random.between(0, 1)}`, uploads.at(-1)!);
      },
      () => harness.run(touch(`k${random.between(0, 1)}`)),
      () => harness.run(touch("k0"), touch("k0"), touch("k1")),
      () => harness.put("k0"),
      () => harness.run({ type: "delete", key: "k1" }),
      () => harness.run({ type: "retain", keepMs: random.between(0, 1) === 0 ? null : 1000 }),
      () => harness.run({ type: "retain", keepMs: null }, touch("k0"), touch("k1")),
      () =>
        harness.run({ type: "retain", keepMs: null }, touch("k0"), {
          type: "retain",
          keepMs: 1000,
        }),
      () =>
        harness.run(
          { type: "retain", keepMs: null },
          touch("k0"),
          { type: "retain", keepMs: 1000, dropsEarlier: true },
          touch("k0"),
        ),
      () => harness.pass(random.between(0, 700)),
      () => harness.pass(400_000),
    ];
    for (let step = 0; step < 30; step++) {
      steps[random.between(0, steps.length - 1)]!();
      const { revision } = harness.machine.state;
      for (let at = harness.from ?? revision; at <= revision; at++) {
        for (const key of ["k0", "k1"]) {
          const upload = storage.state.history.atRevision(at).get(key)?.large?.upload;
          if (upload === undefined) continue;
          expect(["used", "shared"]).toContain(storage.state.uploads.get(upload)?.state);
          expect(storage.state.uploads.part(upload, 0)).not.toBeNull();
          if (storage.state.uploads.get(upload)!.state === "shared") shared++;
        }
      }
    }
    harness.run({ type: "deleteRange", range: allKeys, limit: 9 });
    for (let i = 0; i < 20; i++) harness.pass(400_000);
    expect(uploads.filter((each) => storage.state.uploads.get(each) !== null)).toEqual([]);
  }
  expect(shared).toBeGreaterThan(100);
});

test("A large value is kept as long as the history of its key, and for a grace period after that", () => {
  const harness = new HistoryHarness();
  putLarge(harness, "a", "u");
  harness.put("a");
  expect(harness.machine.machine.nextTtlExpiryMs).toBeNull();
  harness.pass(1000);
  // The cached time is invalidated, so it equals that of a replica that has just started.
  expect(harness.machine.machine.nextExpiryMs).toBe(harness.nowMs);
  harness.pass(0);
  expect(harness.machine.machine.nextExpiryMs).toBe(harness.nowMs + 300_000);
});
