import { describe, expect, test } from "vitest";
import type { Scenario } from "./scenario.ts";
import { search } from "./search.ts";
import type { Violation } from "./state.ts";

const timeout = 120_000;
const small = { replicas: 3, terms: 2, entries: 2 } as const;

describe("[E1] [D8] [D9] [Q10] [Q11] the rules are safe", { timeout }, () => {
  test.for<Scenario>([
    { ...small, reads: "rounds" },
    { ...small, reads: "edge" },
    { ...small, reads: "sleeping" },
    { ...small, terms: 1, entries: 4, reads: "rounds" },
    { ...small, terms: 1, entries: 4, reads: "edge" },
  ])("in %j", (scenario) => {
    const { violation, trace, actions } = search(scenario);
    expect({ violation, trace }).toEqual({ violation: null, trace: [] });
    expect(actions).toContain("writes 1/2 quietly");
    expect(actions).toContain("accepts log 11 in term 1, and commits it");
    expect(actions).toContain("sends 1/2 before storing it in an old instance");
    expect(actions).toContain(`restarts, and continues term ${scenario.terms}`);
  });

  test("with five replicas, which continue terms but never write quietly", () => {
    const { violation, trace, actions } = search({ ...small, replicas: 5 });
    expect({ violation, trace }).toEqual({ violation: null, trace: [] });
    expect(actions).toContain("restarts, and continues term 2");
    expect(actions).not.toContain("writes 1/2 quietly");
  });
});

describe("a broken rule has a counterexample", { timeout }, () => {
  const twoLeaders = "a term has two leaders";
  const sameId = "two entries have the same index and term";
  const noMajority = "no majority has what clients have seen";
  const leaderLacks = "a later leader lacks what clients have seen";
  const oldRead = "a read returns less than clients had seen";

  test.for<[Partial<Scenario>, Violation]>([
    [{ mistake: "continues-without-rest" }, sameId],
    [{ mistake: "sends-entry-at-rest" }, sameId],
    [{ mistake: "sends-round-at-rest", reads: "rounds" }, oldRead],
    [{ mistake: "follower-rests" }, twoLeaders],
    [{ mistake: "continues-in-newer-term" }, twoLeaders],
    [{ mistake: "continues-older-term" }, leaderLacks],
    [{ mistake: "continues-longer-log" }, noMajority],
    [{ mistake: "rounds-begin-again", reads: "rounds" }, oldRead],
    [{ mistake: "rests-uncommitted" }, noMajority],
    [{ mistake: "reads-ignore-quiet-entry", reads: "rounds" }, oldRead],
    [{ mistake: "reads-ignore-quiet-entry", reads: "edge" }, oldRead],
    [{ mistake: "sleeping-read-asks-one", reads: "sleeping" }, oldRead],
    [{ mistake: "quiet-entry-sent-first" }, noMajority],
    [{ mistake: "quiet-without-majority", replicas: 5 }, noMajority],
    [{ mistake: "votes-after-loss" }, leaderLacks],
  ])("%j: %s", ([scenario, violation]) => {
    const result = search({ ...small, ...scenario });
    expect(result.violation, result.trace.join("\n")).toBe(violation);
  });

  test("the trace is a shortest one", () => {
    expect(search({ ...small, mistake: "quiet-entry-sent-first" }).trace).toEqual([
      "A rests at 1/1",
      "A writes 1/2 quietly",
      "B accepts log 11 in term 1, and commits it",
    ]);
  });
});
