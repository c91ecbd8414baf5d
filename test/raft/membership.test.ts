import { describe, expect, test } from "vitest";
import { describeConfiguration } from "../../src/raft/describe.ts";
import {
  type MembershipChange,
  beginMembershipChange,
  isRemoved,
  isMember,
  isVoter,
  leaveJoint,
  membersOf,
  promote,
} from "../../src/raft/membership.ts";
import { Random } from "../../src/raft/random.ts";
import { isQuorum, reachedByQuorum, voteOutcome } from "../../src/raft/quorum.ts";
import { foundedBy } from "../support/raft/members.ts";
import type { Configuration } from "../../src/raft/types.ts";

const add = (replaces: string | null = null): MembershipChange => ({
  type: "add",
  region: "new",
  replaces,
});
const remove = (id: string): MembershipChange => ({ type: "remove", id });

/** Begins several changes in a row, all of which must be valid. */
const after = (configuration: Configuration, ...changes: MembershipChange[]): Configuration =>
  changes.reduce(
    (now, change) => beginMembershipChange(now, change) as Configuration,
    configuration,
  );

const text = (result: Configuration | string): string =>
  typeof result === "string" ? result : describeConfiguration(result);

const three = foundedBy(["1", "2", "3"]);
const seven = foundedBy(["1", "2", "3", "4", "5", "6", "7"]);

describe("a change begins", () => {
  test.each<[string, Configuration, MembershipChange, string]>([
    ["adds a member", three, add(), "1 2 3 +4"],
    ["adds a member in place of another", three, add("2"), "1 2 3 +4/2"],
    ["adds a second member", after(three, add()), add(), "1 2 3 +4 +5"],
    ["removes voters", three, remove("3"), "1 2 (1 2 3)"],
    ["removes a learner, whose number is not reused", after(three, add()), remove("4"), "1 2 3"],
    ["removes one of two learners", after(three, add(), add("1")), remove("4"), "1 2 3 +5/1"],
    [
      "removes a voter while there is a learner",
      after(three, add()),
      remove("1"),
      "2 3 (1 2 3) +4",
    ],
    ["removes the second last voter", foundedBy(["1", "2"]), remove("1"), "2 (1 2)"],
    ["cannot remove the last voter", foundedBy(["1"]), remove("1"), "last_voter"],
    ["cannot remove an unknown replica", three, remove("9"), "no_such_member"],
    ["cannot replace an unknown replica", three, add("9"), "no_such_member"],
    ["cannot replace a learner", after(three, add()), add("4"), "no_such_member"],
    ["cannot replace a voter twice", after(three, add("2")), add("2"), "already_replaced"],
    [
      "cannot remove a voter that is being replaced",
      after(three, add("2")),
      remove("2"),
      "already_replaced",
    ],
    ["cannot add an eighth voter", seven, add(), "too_many"],
    ["replaces one of seven voters", seven, add("7"), "1 2 3 4 5 6 7 +8/7"],
    [
      "counts learners toward the limit of voters",
      after(foundedBy("123456".split("")), add()),
      add(),
      "too_many",
    ],
    ["cannot add a fourth learner", after(three, add("1"), add("2"), add("3")), add(), "too_many"],
  ])("[M2] [M4] %s", (_, configuration, change, result) => {
    expect(text(beginMembershipChange(configuration, change))).toBe(result);
  });

  test("[M2] ids are never reused", () => {
    const gone = after(three, add(), remove("4"), add());
    expect(text(gone)).toBe("1 2 3 +5");
  });
});

describe("a change continues", () => {
  test.each<[string, Configuration, string, string]>([
    ["as an additional voter", after(three, add()), "1 2 3 4 (1 2 3)", "1 2 3 4"],
    ["in place of another voter", after(three, add("2")), "1 3 4 (1 2 3)", "1 3 4"],
    ["while other learners wait", after(three, add("2"), add()), "1 3 4 (1 2 3) +5", "1 3 4 +5"],
  ])("[M6] a learner is promoted: %s", (_, configuration, joint, end) => {
    const promoted = promote(configuration, configuration.learners[0]!);
    expect(text(promoted)).toBe(joint);
    expect(text(leaveJoint(promoted))).toBe(end);
  });
});

describe("roles of members", () => {
  const joint = after(after(three, add()), remove("1"));

  test("[M4] voters", () => {
    expect(["1", "2", "3", "4", "9"].filter((id) => isVoter(joint, id))).toEqual(["1", "2", "3"]);
    expect(["1", "4", "9"].filter((id) => isMember(joint, id))).toEqual(["1", "4"]);
    expect(membersOf(joint).map(({ id }) => id)).toEqual(["2", "3", "1", "4"]);
  });

  test("[M9] removed members", () => {
    const end = leaveJoint(joint);
    const left = (id: string): boolean => isRemoved(end, id);
    expect(["1", "2", "4", "5", "n1"].filter(left)).toEqual(["1"]);
    expect(isRemoved(joint, "1")).toBe(false);
  });
});

describe("a quorum of a joint configuration", () => {
  const joint: Configuration = { ...foundedBy(["3", "4", "5"]), outgoing: three.voters };

  test.each([
    ["1 2", false],
    ["4 5", false],
    ["3", false],
    ["3 1", false],
    ["3 4", false],
    ["3 1 4", true],
    ["1 2 4 5", true],
    ["1 4 5", false],
    ["1 2 3 4 5", true],
  ])("[M4] %s: %s", (ids, is) => {
    expect(isQuorum(joint, (id) => ids.split(" ").includes(id))).toBe(is);
  });

  test.each([
    ["1+ 2+", "pending"],
    ["3+", "pending"],
    ["3+ 1+ 4+", "won"],
    ["1+ 2+ 4- 5-", "lost"],
    ["4+ 5+ 1- 2-", "lost"],
    ["1+ 2+ 3- 4+", "pending"],
    ["1+ 2+ 3- 4+ 5+", "won"],
    ["3-", "pending"],
    ["3- 1-", "lost"],
    ["9+ 8+", "pending"],
  ])("[M4] [E12] the votes %s are %s", (votes, outcome) => {
    const given = new Map(votes.split(" ").map((vote) => [vote[0]!, vote.endsWith("+")]));
    expect(voteOutcome(joint, given)).toBe(outcome);
  });

  test("[M4] [C1] reaches the lower of both values, as counted one by one", () => {
    const random = new Random(7);
    for (let round = 0; round < 500; round++) {
      const reached = new Map(["1", "2", "3", "4", "5"].map((id) => [id, random.between(0, 9)]));
      const both = [9, 8, 7, 6, 5, 4, 3, 2, 1, 0].find((value) =>
        isQuorum(joint, (id) => reached.get(id)! >= value),
      );
      expect(reachedByQuorum(joint, (id) => reached.get(id)!)).toBe(both);
    }
  });

  test("[M2] a learner does not count", () => {
    const configuration = after(three, add());
    expect(isQuorum(configuration, (id) => id === "1" || id === "4")).toBe(false);
    expect(reachedByQuorum(configuration, (id) => (id === "2" || id === "3" ? 0 : 9))).toBe(0);
  });
});
