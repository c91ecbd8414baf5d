import { expect, test } from "vitest";
import {
  describeOutage,
  findRegionOutages,
  isExplainedBy,
} from "../../src/protocol/region-outages.ts";
import type { AttentionReason, NamespaceStatus } from "../../src/protocol/store-status.ts";

/** @param states a letter for each of the regions A, B, …: `.` works, `s` is silent, `l` lags, `n` is a new learner. */
const namespace = (
  states: string,
  asleep = true,
  reasons: readonly AttentionReason[] = ["missing_copy"],
): NamespaceStatus =>
  ({
    asleep,
    attention: /[sln]/.test(states) ? reasons.map((reason) => ({ reason, detail: "" })) : [],
    replicas: states.split("").map((state, i) => ({
      region: "ABCDE"[i],
      role: state === "n" ? "learner" : "voter",
      reachable: state !== "s",
      lagging: "ln".includes(state) || undefined,
    })),
  }) as unknown as NamespaceStatus;

const times = (count: number, states: string, asleep = true): NamespaceStatus[] =>
  Array.from({ length: count }, () => namespace(states, asleep));

test.each([
  ["most replicas are silent", [...times(3, "..s"), ...times(2, "...")], "C"],
  ["two regions are silent", times(3, ".ss"), "BC"],
  ["only two replicas are silent", times(2, "..s"), ""],
  ["a few of many replicas are silent", [...times(3, "..s"), ...times(3, "...")], ""],
  ["replicas lag, and the others sleep", [...times(3, "..l"), ...times(50, "...")], "C"],
  ["replicas lag, and as many keep up", [...times(3, "..l"), ...times(3, "...", false)], ""],
  ["learners get their first copy", times(3, "...n"), ""],
  ["the leaders are cut off, and blame their followers", times(3, ".ll", false), ""],
])("Regions with an outage if %s", (_, statuses, expected) => {
  const regions = findRegionOutages(statuses).map(({ region }) => region);
  expect(regions.join("")).toBe(expected);
});

test("An outage explains only namespaces that have no other problem", () => {
  const outages = findRegionOutages(times(3, "..s"));
  const statuses = [
    namespace("..s"),
    namespace("..l", false, ["no_tolerance", "degraded_replica"]),
    namespace("..s", true, ["missing_copy", "old_backup"]),
    namespace("..s.l"),
    namespace("..."),
  ];
  expect(statuses.filter((each) => isExplainedBy(outages, each))).toEqual(statuses.slice(0, 2));
});

test("A region that only lags does not explain its silent replicas", () => {
  const outages = findRegionOutages([...times(3, "..l"), ...times(9, "..s"), ...times(50, "...")]);
  expect(outages.map(describeOutage)).toEqual([expect.stringContaining("3 of its 62 replicas")]);
  expect(isExplainedBy(outages, namespace("..s"))).toBe(false);
});
