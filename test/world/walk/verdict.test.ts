import { expect, test } from "vitest";
import { checkedPutsName, judge } from "./verdict.ts";

const walk = (findings: string[], puts = 5) => ({ findings, counts: { [checkedPutsName]: puts } });
const hedges = (count: number): string[] => Array<string>(count).fill("hedges: a put has two");
const late = walk(["availability: a put fails", "slow: a get is late"]);

test("A run passes with as many unavailable walks as it allows", () => {
  expect(judge([walk([]), late, late], 2)).toMatchObject({
    unsafe: 0,
    unavailable: 2,
    passes: true,
  });
  expect(judge([walk([]), late, late], 1).passes).toBe(false);
  expect(judge([late], 0).passes).toBe(false);
});

test.each([
  "write: is lost",
  "stuck: no progress",
  "crash: has hung",
  "error: slow: a disk",
  "error: hedges: none",
])("The finding %j fails a run, also together with lesser findings", (finding) =>
  expect(judge([walk([...late.findings, ...hedges(1), finding])], 4)).toMatchObject({
    unsafe: 1,
    unavailable: 0,
    hasFailedForGood: true,
    passes: false,
  }),
);

test.each([
  [5, 1],
  [50, 1],
  [350, 7],
  [500, 10],
])("Of %i puts, %i may have a needless hedge", (puts, most) => {
  const run = (count: number) => [walk(hedges(count), puts - 1), walk([], 1)];
  expect(judge(run(most), 0)).toMatchObject({ unavailable: 0, passes: true });
  expect(judge(run(most + 1), 4)).toMatchObject({ hasFailedForGood: false, passes: false });
});

test("A walk with a hedge and a late request counts for both limits", () =>
  expect(judge([walk([...hedges(1), ...late.findings])], 0)).toMatchObject({
    unavailable: 1,
    puts: { hedged: 1 },
    passes: false,
  }));
