import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { KeyCaller } from "../../../src/protocol/top.ts";
import { TopCounts } from "../../../src/replica/object/top-counts.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"], now: 1_800_000_000_000 }));
afterEach(() => void vi.useRealTimers());

const get = (key: string) => ({ type: "get", key });
const put = (key: string, requestId = key) => ({ type: "put", key, requestId });

/** Counts one request at a replica of the members 1, 2 and 3. */
function count(
  top: TopCounts,
  request: object,
  result: object = { type: "any" },
  { caller = "app", earlier = [] as string[], object = "one" } = {},
): void {
  const batch = { requests: [request], callers: [[caller, null, false, earlier]] };
  const served = { results: [result], servedBy: { role: "leader" } };
  top.count(object, batch as never, served as never, (id) => ["1", "2", "3"].includes(id));
}

/** Returns the counts of the keys, such as `{ reads: { a: 1 } }`. */
function keysOf(top: TopCounts, object = "one"): object {
  const lists = Object.entries(top.read(object).at(-1) ?? {}).filter(([, list]) => list.total > 0);
  return Object.fromEntries(
    lists.map(([kind, { keys }]) => [kind, Object.fromEntries(keys.map((k) => [k.name, k.count]))]),
  );
}

test("Only the first member that gets a read counts it", () => {
  const top = new TopCounts();
  count(top, get("first"));
  count(top, get("copy"), undefined, { earlier: ["2"] });
  count(top, get("referred"), undefined, { earlier: ["9"] });
  expect(keysOf(top)).toEqual({ reads: { first: 1, referred: 1 } });
});

test("A write counts once at the leader, however often it is sent", () => {
  const top = new TopCounts();
  for (const type of ["notLeader", "dropped"]) count(top, put("a"), { type });
  for (const _ of [1, 2]) count(top, put("a"), { type: "mismatch" }, { earlier: ["2"] });
  expect(keysOf(top)).toEqual({ conflicts: { a: 1 } });
});

test("A transaction counts for each operation, or for its failed condition", () => {
  const top = new TopCounts();
  const transaction = {
    if: [{ key: "x" }, { key: "y" }],
    else: [put("e")],
    then: [get("a"), put("b"), put("c")],
  };
  count(top, { ...transaction, requestId: "1" }, { type: "transaction", failed: [] });
  count(top, { ...transaction, requestId: "2" }, { type: "transaction", failed: [1] });
  count(top, { if: [], then: [get("a"), get("d")] }, { type: "transaction", failed: [] });
  expect(keysOf(top)).toEqual({
    reads: { a: 2, d: 1 },
    writes: { b: 1, c: 1, e: 1 },
    conflicts: { y: 1 },
  });
});

test("The deletion of a prefix counts for each deleted key", () => {
  const top = new TopCounts();
  count(top, { range: { from: "user/" }, requestId: "1" }, { type: "rangeDeleted", deleted: 40 });
  const transaction = { if: [], then: [{ range: { from: "cart/" } }], requestId: "2" };
  count(top, transaction, { type: "transaction", failed: [], results: [{ deleted: 7 }] });
  expect(keysOf(top)).toEqual({ writes: { "user/…": 40, "cart/…": 7 } });
});

test("A caller's key is that of most of its requests, and otherwise a recent one", () => {
  const keyAfter = (keys: string): string | undefined => {
    const top = new TopCounts();
    for (const key of keys) count(top, get(key));
    return top.read("one")[0]!.reads.callers[0]!.key;
  };
  expect(keyAfter("baaaacd")).toBe("a");
  expect(keyAfter("abcdefg")).toBe("g");
});

test("A key keeps four callers, and among them one that begins late between thousands of others", () => {
  const top = new TopCounts();
  for (let n = 0; n < 300; n++) count(top, get("hot"), undefined, { caller: `early${n % 3}` });
  for (let n = 0; n < 4000; n++)
    count(top, get("hot"), undefined, { caller: n % 2 === 0 ? "late" : `${n}` });
  const { callers } = top.read("one")[0]!.reads.keys[0] as unknown as { callers: KeyCaller[] };
  expect(callers).toHaveLength(4);
  expect(callers.find(({ name }) => name === "late")!.count).toBeGreaterThan(1800);
});

test("The replay of a conflict is no write", () => {
  const top = new TopCounts();
  count(top, put("a"), { type: "replayed", result: { type: "mismatch" } });
  expect(keysOf(top)).toEqual({ conflicts: { a: 1 } });
});

test("50,000 callers and keys need little memory, and do not hide one with 4 % of the requests", () => {
  const top = new TopCounts();
  for (let n = 0; n < 50_000; n++) {
    const caller = n % 25 === 0 ? "heavy" : `${n}`;
    count(top, get(caller.padEnd(200, "x")), undefined, { caller });
  }
  const { callers, keys } = top.read("one").at(-1)!.reads;
  for (const list of [callers, keys]) {
    expect(list.length).toBeLessThanOrEqual(64);
    expect(list.toSorted((a, b) => b.count - a.count)[0]!.name).toMatch(/^heavy(x{95}…)?$/);
  }
});

test("An isolate keeps the counts of hundreds of small replicas, and first forgets the idlest", () => {
  const top = new TopCounts();
  for (let n = 0; n < 2000; n++)
    for (const object of ["busy", `${n}`]) count(top, get("a"), undefined, { object });
  expect(keysOf(top, "busy")).toEqual({ reads: { a: 2000 } });
  expect(keysOf(top, "1500")).toEqual({ reads: { a: 1 } });
  expect(keysOf(top, "500")).toEqual({});
});

test("Counts stay for five to ten minutes", () => {
  const top = new TopCounts();
  const totalsAfter = (minutes: number): number[] => {
    vi.advanceTimersByTime(minutes * 60_000);
    count(top, get("a"));
    return top.read("one").map(({ reads }) => reads.total);
  };
  expect([0, 4, 2, 5, 10].map(totalsAfter)).toEqual([[1], [2], [2, 1], [1, 1], [1]]);
});

test.each([{ type: "touch" }, { type: "increment", by: 1 }])(
  "Operations %o that pad the retry of an import count for no key",
  (operation) => {
    const top = new TopCounts();
    const then = [{ ...operation, key: "" }, put("a")];
    count(top, { type: "transaction", requestId: "r", if: [], then, else: [] });
    expect(keysOf(top)).toEqual({ writes: { a: 1 } });
  },
);
