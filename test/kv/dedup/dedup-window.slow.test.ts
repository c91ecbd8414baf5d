import { describe, expect, test, vi } from "vitest";
import {
  type RequestRecord,
  DedupWindow,
  maxDedupWindowBytes,
  dedupWindowSize,
} from "../../../src/kv/dedup/dedup-window.ts";
import { estimateRecordBytes } from "../../../src/kv/dedup/recorded-result.ts";
import { RetainedMemory } from "../../support/measuring/retained-memory.ts";
import { StateMachineHarness, describeRow } from "../../support/kv/state-machine-harness.ts";
import { StoredMachine } from "../../support/storage/stored-machine.ts";

describe.each([
  ["without a restart", () => {}],
  ["with restarts between", (harness: StateMachineHarness) => harness.restart()],
])("A repeated request returns its first result and has no effect, %s:", (_, between) => {
  test.each([
    ["at once", [], "x c1 m1 v1"],
    ["after its key was overwritten", ["put a y"], "y c1 m2 v2"],
    ["after its key was deleted", ["delete a"], "absent"],
    ["after its key was created anew", ["delete a", "put a z"], "z c3 m3 v1"],
  ])("%s", (_when, since, row) => {
    const harness = new StateMachineHarness();
    expect(harness.run("put a x #1")).toBe("created r1");
    for (const command of since) {
      harness.run(command);
      between(harness);
    }
    const before = harness.state;
    for (let again = 0; again < 3; again++) {
      expect(harness.run("put a x #1")).toBe("created r1");
      between(harness);
    }
    expect(describeRow(harness.row("a"))).toBe(row);
    expect(harness.state).toMatchObject({ hash: before.hash, revision: before.revision });
  });

  test("the result depends on the state at the first attempt, not on the present one", () => {
    const harness = new StateMachineHarness();
    const first = ["put a x", "put a y #1", "delete a #2", "delete a #3"].map((c) =>
      harness.run(c),
    );
    expect(first).toEqual(["created r1", "replaced r2", "deleted r3", "nothing to delete r3"]);
    harness.run("put a z");
    between(harness);
    const again = ["put a y #1", "delete a #2", "delete a #3"].map((c) => harness.run(c));
    expect(again).toEqual(first.slice(1));
    expect(describeRow(harness.row("a"))).toBe("z c4 m4 v1");
  });
});

test("A duplicate within one entry has one effect and two equal results", () => {
  const harness = new StateMachineHarness();
  const command = harness.command("put a x #1");
  expect(harness.apply(command, command)).toEqual([
    { type: "put", created: true, revision: 1 },
    { type: "put", created: true, revision: 1 },
  ]);
  expect(describeRow(harness.row("a"))).toBe("x c1 m1 v1");
});

test("Another command with a used request id is not executed", () => {
  const harness = new StateMachineHarness();
  harness.run("put a x #1");
  expect(harness.run("delete a #1")).toBe("created r1");
  expect(describeRow(harness.row("a"))).toBe("x c1 m1 v1");
});

describe.each([
  ["in memory", () => {}],
  ["after a restart", (harness: StateMachineHarness) => harness.restart()],
])("At the end of the window, %s,", (_, between) => {
  test("a record is kept until dedupWindowSize others have followed", () => {
    const harness = new StateMachineHarness();
    harness.run("put a x #1 >0");
    harness.fill(dedupWindowSize - 1);
    between(harness);
    expect(harness.state.sequence).toBe(dedupWindowSize);
    expect(harness.run("put a x #1 >0")).toBe("created r1");
    harness.fill(1);
    between(harness);
    expect(harness.run("put a x #1 >0")).toBe("expired");
    expect(describeRow(harness.row("a"))).toBe("x c1 m1 v1");
  });

  test("a new request is accepted if its floor is dedupWindowSize back, and refused if it is further back", () => {
    const harness = new StateMachineHarness();
    harness.fill(dedupWindowSize + 10);
    between(harness);
    expect(harness.run("put a x >9")).toBe("expired");
    expect(harness.row("a")).toBeNull();
    expect(harness.run("put a x >10")).toBe("created r1");
    // The previous command has moved the window.
    expect(harness.run("put b x >10")).toBe("expired");
  });

  test("an expired attempt leaves no record, so a retry with a newer floor is accepted", () => {
    const harness = new StateMachineHarness();
    harness.fill(dedupWindowSize + 1);
    expect(harness.run("put a x #1 >0")).toBe("expired");
    between(harness);
    expect(harness.run("put a x #1 >1")).toBe("created r1");
  });
});

test("A floor above the sequence comes from an earlier epoch, so the request is refused as expired", () => {
  const harness = new StateMachineHarness();
  expect(harness.run("put a x >1")).toBe("expired");
  expect(harness.run("put a x >0")).toBe("created r1");
  expect(harness.run("put a y >1")).toBe("replaced r2");
  expect(harness.run("put a y >3")).toBe("expired");
});

test.each([
  [0, 0, false],
  [0, dedupWindowSize, false],
  [0, dedupWindowSize + 1, true],
  [1, dedupWindowSize + 1, false],
  [5, 5 + dedupWindowSize, false],
  [5, 6 + dedupWindowSize, true],
  [9, 3, false],
])("A request with floor %i at sequence %i: expired is %s", (floor, sequence, expired) => {
  expect(new DedupWindow(() => [], dedupWindowSize).isExpired(floor, sequence)).toBe(expired);
});

test("Records are loaded once, on first use", () => {
  let loads = 0;
  const window = new DedupWindow(() => {
    loads++;
    return [
      { requestId: "1", sequence: 1, result: { type: "deleted", deleted: false, revision: 0 } },
    ];
  }, dedupWindowSize);
  expect(window.takeUnsaved()).toEqual([]);
  expect(loads).toBe(0);
  expect(window.find("1")).not.toBeNull();
  expect(window.find("2")).toBeNull();
  expect(loads).toBe(1);
});

test("takeUnsaved returns each new record once, and no loaded ones", () => {
  const stored = [
    { requestId: "1", sequence: 1, result: { type: "deleted", deleted: false, revision: 0 } },
  ] as const;
  const fresh = { ...stored[0], requestId: "2", sequence: 2 };
  const window = new DedupWindow(() => stored, dedupWindowSize);
  window.add(fresh);
  expect(window.takeUnsaved()).toEqual([fresh]);
  expect(window.takeUnsaved()).toEqual([]);
});

test("Stored records from before the window are ignored", () => {
  const record = (sequence: number) => ({
    requestId: `${sequence}`,
    sequence,
    result: { type: "put", created: true, revision: sequence } as const,
  });
  const all = Array.from({ length: dedupWindowSize + 100 }, (_, i) => record(i + 1));
  const window = new DedupWindow(() => all, dedupWindowSize);
  expect(window.find("100")).toBeNull();
  expect(window.find("101")).not.toBeNull();
});

describe("A window of large records", () => {
  const outcomes = Array.from({ length: 128 }, () => true);
  const large = (sequence: number): RequestRecord => ({
    requestId: `r${sequence}`,
    sequence,
    result: { type: "transacted", succeeded: true, failed: [], revision: sequence, outcomes },
  });
  const all = Array.from({ length: 20_000 }, (_, i) => large(i + 1));
  const kept = Math.floor(maxDedupWindowBytes / estimateRecordBytes("r10000", large(1).result));

  test("is limited by size, and refuses requests whose record may have been evicted", () => {
    const window = new DedupWindow(() => [], dedupWindowSize);
    for (const record of all) window.add(record);
    const oldest = all.findIndex(({ requestId }) => window.find(requestId) !== null) + 1;
    expect(Math.abs(all.length + 1 - oldest - kept)).toBeLessThan(10);
    expect(window.isExpired(oldest - 2, all.length)).toBe(true);
    expect(window.isExpired(oldest - 1, all.length)).toBe(false);
  });

  test("contains the same records after loading", () => {
    const from = (sequence: number): RequestRecord[] => all.slice(Math.max(0, sequence - 1));
    const [grown, loaded] = [
      new DedupWindow(
        (sequence) => (sequence === undefined ? [] : from(sequence)),
        dedupWindowSize,
      ),
      new DedupWindow(
        (sequence) => (sequence === undefined ? all : from(sequence)),
        dedupWindowSize,
      ),
    ];
    for (const record of all) grown.add(record);
    grown.takeUnsaved();
    for (let floor = 0; floor < all.length; floor += 97) {
      expect(loaded.isExpired(floor, all.length)).toBe(grown.isExpired(floor, all.length));
    }
    for (const { requestId } of all) {
      expect(loaded.find(requestId) === null).toBe(grown.find(requestId) === null);
    }
  });
});

test("Records of long transactions with high revisions take less than 2.5 MB", () => {
  function* load(): Iterable<RequestRecord> {
    for (let sequence = 1; sequence <= 14_000; sequence++) {
      const outcomes = Array.from({ length: 128 }, (_, i) => i === 0 || 2 ** 40 + sequence + i);
      const result = {
        type: "transacted",
        succeeded: true,
        failed: [],
        revision: 1,
        outcomes,
      } as const;
      yield { requestId: String(sequence), sequence, result };
    }
  }
  const window = new DedupWindow(load, dedupWindowSize);
  const memory = new RetainedMemory(0);
  expect(window.find("1")).toBeNull();
  memory.sample();
  expect(memory.peakMb).toBeLessThan(2.5);
  expect(window.find("14000")).not.toBeNull();
});

const putRecord = (sequence: number, requestId = `request ${sequence}`): RequestRecord => ({
  requestId,
  sequence,
  result: { type: "put", created: true, revision: sequence },
});

test("A full window takes less than 0.7 MB, also after further windows", () => {
  const window = new DedupWindow(() => [], dedupWindowSize);
  const memory = new RetainedMemory(0);
  for (let sequence = 1; sequence <= 5 * dedupWindowSize; sequence++) {
    window.add(putRecord(sequence, String(sequence).padStart(36, "0")));
    window.takeUnsaved();
  }
  memory.sample();
  expect(memory.peakMb).toBeLessThan(0.7);
  expect(window.find(String(5 * dedupWindowSize).padStart(36, "0"))).not.toBeNull();
});

test("Request ids with the same hash keep their own results", () => {
  // These pairs collide in FNV-1a.
  const stored = [putRecord(1, "costarring"), putRecord(2, "liquid"), putRecord(3, "declinate")];
  for (let sequence = 4; sequence <= 50; sequence++) stored.push(putRecord(sequence));
  const loads: (number | undefined)[] = [];
  const window = new DedupWindow((from) => (loads.push(from), stored), 64);
  expect(["costarring", "liquid", "macallums"].map((id) => window.find(id))).toEqual([
    stored[0]!.result,
    stored[1]!.result,
    null,
  ]);
  expect(loads).toEqual([undefined, 2, 0, 2]);
});

test("The window has exactly the newest records, whether they are saved or not, and across gaps", () => {
  const size = 3000;
  const [all, stored]: RequestRecord[][] = [[], []];
  const window = new DedupWindow(
    (from = 0) => stored!.slice(stored!.findIndex(({ sequence }) => sequence >= from)),
    size,
  );
  for (let i = 1, sequence = 1; i <= 9000; i++, sequence += i % 2500 === 0 ? i / 2 : 1) {
    all!.push(putRecord(sequence));
    window.add(all!.at(-1)!);
    if (i % 700 === 0) stored!.push(...window.takeUnsaved());
    if (i % 499 !== 0) continue;
    const sample = all!.filter(
      (each, n) => n % 37 === 0 || Math.abs(sequence - size - each.sequence) < 3,
    );
    expect(sample.map(({ requestId }) => window.find(requestId))).toEqual(
      sample.map((each) => (each.sequence > sequence - size ? each.result : null)),
    );
  }
});

test("A window whose stored record is missing fails instead of applying the retry", () => {
  const stored = Array.from({ length: 50 }, (_, i) => putRecord(i + 1));
  const window = new DedupWindow((from) => (from === undefined ? stored : []), 64);
  expect(() => window.find("request 1")).toThrow("the record of write 1");
});

test("A window is loaded again after a failed read, and skips a gap of any length", () => {
  let fails = true;
  const window = new DedupWindow(function* () {
    yield putRecord(1);
    if (fails) throw new Error("cannot be read");
    yield putRecord(2);
  }, dedupWindowSize);
  expect(() => window.find("request 2")).toThrow("cannot be read");
  fails = false;
  expect(window.find("request 2")).not.toBeNull();
  window.add(putRecord(2 ** 40));
  expect(window.find("request 2")).toBeNull();
});

test("Retries find their results in the rows of a full window, and read each row about once", () => {
  const put = (n: number) =>
    ({
      type: "put",
      requestId: `request ${n}`,
      floor: n - 1,
      key: "a",
      value: new Uint8Array(1),
      contentType: null,
    }) as const;
  const putsFrom = (from: number, length: number) =>
    Array.from({ length }, (_, i) => put(from + i));
  const count = 40_000;
  const first = new StoredMachine();
  for (let from = 1; from <= count; from += 500) {
    first.apply(putsFrom(from, 500));
    if (from < count - 2000) first.settle();
  }
  const oldest = count - dedupWindowSize + 1;
  const retried = [oldest, 8000, 8001, 8191, 8192, 20_000, 38_000, 38_001, 38_500, count];
  const expectResults = (machine: StoredMachine): void =>
    expect(machine.apply([oldest - 1, ...retried].map(put))).toMatchObject([
      { type: "expired" },
      ...retried.map((revision) => ({ revision })),
    ]);
  expectResults(first);
  first.settle();
  const restarted = new StoredMachine(first.sql);
  expectResults(restarted);

  const { machine } = restarted.applier;
  const exec = vi.spyOn(restarted.sql, "exec");
  expect(machine.findPrevious(`request ${count + 1}`)).toBeNull();
  expect(machine.findPrevious(`request ${count - 500}`)).not.toBeNull();
  expect(exec).not.toHaveBeenCalled();
  for (const { requestId } of putsFrom(30_000, 256))
    expect(machine.findPrevious(requestId)).not.toBeNull();
  expect(exec).toHaveBeenCalledTimes(2);
  expect(machine.state.revision).toBe(count);
});
