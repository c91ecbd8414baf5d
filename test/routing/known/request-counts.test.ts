/** The counts of requests that an edge attaches to its calls. */
import { expect, test } from "vitest";
import { EdgeUnderTest } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

/** The call of the second read has the first report, and can be lost. */
test.each<[string, "arrives" | "is lost" | "never ends", readonly number[], string]>([
  ["once", "arrives", [0, 1500, 3000], "1500: #1 of 1, 3000: #2 of 1"],
  ["at most once a second", "arrives", [0, 500, 999, 1499, 1500], "500: #1 of 1, 1500: #2 of 3"],
  [
    "again if they are lost",
    "is lost",
    [0, 500, 1500, 2500],
    "500: #1 of 1, 1500: #1 of 1, 2500: #2 of 2",
  ],
  [
    "again after 6 s without a response",
    "never ends",
    [0, 500, 6499, 6500],
    "500: #1 of 1, 6500: #1 of 1",
  ],
])("Requests are reported %s", async (_, fate, times, expected) => {
  const edge = EdgeUnderTest.withLeader();
  const { group } = edge;
  if (fate === "is lost") group.script("1", "leads", "is dead", "leads");
  const reports: string[] = [];
  await inVirtualTime(async () => {
    const ids: string[] = [];
    const startMs = Date.now();
    for (const atMs of times) {
      await new Promise((resolve) => setTimeout(resolve, atMs - (Date.now() - startMs)));
      const isLeft = fate === "never ends" && atMs === times[1];
      if (isLeft) group.holdResponse();
      const reading = edge.get("a");
      await (isLeft ? new Promise((resolve) => setTimeout(resolve, 10)) : reading);
      for (const { id, requests } of group.counts.splice(0)) {
        if (!ids.includes(id)) ids.push(id);
        reports.push(`${atMs}: #${ids.indexOf(id) + 1} of ${requests[0]![1][1]}`);
      }
    }
  });
  expect(reports.join(", ")).toBe(expected);
});
