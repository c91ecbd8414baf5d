/** The replica that can tell a client the result of a write first. */
import { describe, expect, test } from "vitest";
import {
  findFastestFollower,
  writeMsViaLeader,
} from "../../../src/routing/known/fastest-follower.ts";
import { type Region, roundTripMs } from "../../../src/base/regions.ts";

const voters = (...regions: readonly string[]) =>
  regions.map((region, i) => ({ id: String(i + 1), region }));

describe("A client asks", () => {
  const american = voters("enam", "wnam", "weur");

  test.each<[Region, string]>([
    ["wnam", "2"],
    ["weur", "3"],
    ["eeur", "3"],
    ["me", "3"],
    ["apac-ne", "2"],
    ["oc", "2"],
  ])("in %s the follower %s, which is on the way or nearer than the leader", (from, follower) => {
    expect(findFastestFollower(american, "1", from)).toBe(follower);
  });

  test.each<Region>(["enam", "sam"])("in %s only the leader, which is nearest", (from) => {
    expect(findFastestFollower(american, "1", from)).toBeNull();
  });

  test("only the leader in a group of five, where a follower has to wait for another one", () => {
    const group = voters("enam", "wnam", "weur", "apac-ne", "eeur");
    expect(findFastestFollower(group, "1", "weur")).toBeNull();
    expect(findFastestFollower(group, "1", "apac-ne")).toBeNull();
  });
});

test.each([
  ["the client's region is unknown", voters("enam", "wnam", "weur"), "1", null],
  ["the leader's region is unknown", voters("enam", "wnam", "weur"), "9", "weur"],
  ["all replicas are in one place", voters("local", "local", "local"), "1", "weur"],
  ["there is one replica", voters("enam"), "1", "weur"],
] as const)("No follower is asked if %s", (_, group, leader, from) => {
  expect(findFastestFollower(group, leader, from)).toBeNull();
});

test("expects a write to wait for a far follower while the near one is starting", () => {
  const group = voters("apac-se", "apac-se", "enam");
  const writeMs = (ready: string[]) =>
    writeMsViaLeader(group, "1", "apac-se", (id) => ready.includes(id));

  expect(writeMs(["3"]) - writeMs(["2", "3"])).toBe(
    roundTripMs("apac-se", "enam") - roundTripMs("apac-se", "apac-se"),
  );
  expect(writeMs([])).toBe(writeMs(["2", "3"]));
});
