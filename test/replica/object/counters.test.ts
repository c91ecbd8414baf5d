import { expect, test } from "vitest";
import { createHistogram } from "../../../src/protocol/metrics.ts";
import { CountersOfIsolate } from "../../../src/replica/object/counters.ts";
import { createUsageCounts } from "../../../src/replica/object/metering.ts";
import { DriverHarness, append } from "../../support/replica/driver-harness.ts";

const once = (ms: number) => [ms, 1, ...createHistogram().slice(2)];

test("Reports of edges are added up, and a repeated one counts once", () => {
  const counters = new CountersOfIsolate().of("a");
  const report = { id: "1", requests: [["GET /keys 200 ok", once(2)]] } as const;
  for (const id of ["1", "2", "1"]) counters.addReport({ ...report, id });
  expect(counters.totals.requests).toEqual([["GET /keys 200 ok", [4, 2, ...once(0).slice(2)]]]);
});

test("All replicas of an isolate remember only a limited number of reports", () => {
  const isolate = new CountersOfIsolate(1000, 2);
  const countAfter = (object: string, id: string): number => {
    isolate.of(object).addReport({ id, requests: [["GET /keys 200 ok", once(1)]] });
    return isolate.of(object).totals.requests[0]![1][1]!;
  };
  expect([countAfter("a", "1"), countAfter("a", "1"), countAfter("b", "2")]).toEqual([1, 1, 1]);
  expect([countAfter("b", "3"), countAfter("b", "3"), countAfter("a", "1")]).toEqual([2, 2, 2]);
});

test("A report with other buckets, as of another release, is ignored", () => {
  const counters = new CountersOfIsolate().of("a");
  counters.addReport({ id: "1", requests: [["GET /keys 200 ok", [1, 1]]] });
  expect(counters.totals.requests).toEqual([]);
});

test("The number of kinds is limited, and known ones still count", () => {
  const counters = new CountersOfIsolate().of("a");
  const kinds = Array.from({ length: 600 }, (_, i) => [`kind ${i}`, once(1)] as const);
  counters.addReport({ id: "1", requests: kinds });
  counters.addReport({ id: "2", requests: kinds });
  const { requests } = counters.totals;
  expect(requests).toHaveLength(500);
  expect(requests[499]![1][1]).toBe(2);
});

test("Counters continue when an object restarts in its isolate", () => {
  const isolate = new CountersOfIsolate();
  for (const rowsRead of [3, 4]) {
    const usage = createUsageCounts();
    isolate.of("a").beginInstance(usage);
    // The instance continues to count in the same object.
    usage.rowsRead = rowsRead;
    isolate.of("a").driver.leaderChanges++;
  }
  expect(isolate.of("a").totals).toMatchObject({ leaderChanges: 2, usage: { rowsRead: 7 } });
  expect(isolate.of("b").totals).toMatchObject({ leaderChanges: 0, usage: { rowsRead: 0 } });
});

test("An isolate forgets the object that has started longest ago", () => {
  const isolate = new CountersOfIsolate(2);
  const [first, second] = ["a", "b"].map((name) => isolate.of(name));
  expect(isolate.of("a")).toBe(first);
  isolate.of("c");
  expect(isolate.of("a")).toBe(first);
  expect(isolate.of("b")).not.toBe(second);
});

test("A replica counts each new leader after the first", () => {
  const bench = new DriverHarness();
  const counts = ["2", "2", "3", "3", "2"].map((from, i) => {
    bench.driver.receiveRequest(from, [{ ...append({ term: 1 + i }), from }]);
    return bench.counters.leaderChanges;
  });
  expect(counts).toEqual([0, 0, 1, 1, 2]);
});
