/** Collections and queues under faults. `STRUCTURE_SEEDS=4-33` runs other seeds. */
import { expect, test } from "vitest";
import { runSeed } from "./seeded-run.ts";

const [first = 1, last = first] = (process.env["STRUCTURE_SEEDS"] ?? "1-3").split("-").map(Number);
const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i);

/** A run without one of these events has not tested a guard. */
const inEachRun = [
  "killed leader",
  "lost request",
  "lost response to a read",
  "lost response to a write",
  "compacted for a listener",
  "compacted for a collection",
  "overdue handler",
  "throwing handler",
  "refused duplicate",
  "refused late ack",
  "refused late fail",
  "job for a consumer with a fast clock",
  "job for a consumer with a slow clock",
  "job for a drain",
  "job for a listener after compacted",
  "job for a run",
  "cancelled job",
  "extended job",
  "retried letter",
  "failure without a retry",
  "job done",
  "dead letter",
  "put with a TTL",
  "two puts of one email",
  "read-only transaction",
];

test.each(seeds)("Records, indexes and jobs stay consistent with seed %d", async (seed) => {
  const { problems, events } = await runSeed(seed);
  expect(problems, problems[0]).toEqual([]);
  expect(inEachRun.filter((event) => !events[event])).toEqual([]);
});
