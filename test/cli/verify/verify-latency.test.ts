/** Which requests count in which row of the latencies of `quorumkv verify`. */
import { expect, test } from "vitest";
import { latenciesOf } from "../../../src/cli/verify/latency.ts";
import type { Timing } from "../../../src/cli/verify/recording.ts";

const put = (startMs: number, ms: number | null, isolate?: string): Timing => ({
  kind: "put",
  startMs,
  ms,
  isolate,
  isFirstOfClient: false,
});

const rowsOf = (...timings: Timing[]) => Object.fromEntries(latenciesOf(timings));

test("The first request of an isolate counts in no other row, whatever its kind", () => {
  const cas: Timing = { ...put(1, 700, "b"), kind: "cas" };
  expect(rowsOf(put(0, 600, "a"), cas, put(800, 90, "a"), put(900, 80, "b"))).toMatchObject({
    put: { median: 80, p99: 90, samples: 2 },
    first_of_isolate: { median: 600, p99: 700, samples: 2 },
  });
});

test("The first request of an isolate is the one that was sent first, even if it ends later", () => {
  expect(rowsOf(put(5, 90, "a"), put(0, 600, "a"))).toMatchObject({
    put: { median: 90, samples: 1 },
    first_of_isolate: { median: 600, samples: 1 },
  });
});

test("If the first request of an isolate fails, the second one does not take its place", () => {
  expect(rowsOf(put(0, null, "a"), put(700, 90, "a"))).toMatchObject({
    put: { median: 90, samples: 1 },
    first_of_isolate: { median: null, samples: 0 },
  });
});

test("A request that opens a connection counts only as the first of an isolate", () => {
  const opening = (timing: Timing): Timing => ({ ...timing, isFirstOfClient: true });
  expect(rowsOf(...[put(0, 600, "a"), put(1, 300, "a"), put(2, 300)].map(opening))).toMatchObject({
    put: { samples: 0 },
    first_of_isolate: { median: 600, samples: 1 },
  });
});
