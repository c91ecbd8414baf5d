import { expect, test } from "vitest";
import { isSameHistory, respondAsRemoved } from "../../../src/replica/object/removal.ts";
import { asIndex, asTerm } from "../../../src/raft/types.ts";
import { foundedBy } from "../../support/raft/members.ts";

const asks = (from: string) =>
  ({
    type: "preVoteRequest",
    from,
    to: "1",
    term: asTerm(5),
    last: { term: asTerm(1), index: asIndex(3) },
  }) as const;
const left = { members: ["2", "3", "4"].map((id) => ({ id, region: "local" })), nextId: 5 };

test("[M9] a removed replica informs those that were removed before it", () => {
  const earlier = { ...left, members: left.members.slice(1) };
  expect(respondAsRemoved(earlier, [asks("2")])).toMatchObject([
    { term: 4, granted: false, left: earlier },
  ]);
});

test("[M9] a removed replica refers others to the remaining members, or they would never contact any", () => {
  expect(respondAsRemoved(left, [asks("3")])).toMatchObject([
    { term: 4, granted: false, others: left.members },
  ]);
});

test.each([
  [1, ["4", "5"], true],
  [2, ["3", "4"], true],
  [2, ["4", "5"], false],
  [2, ["1", "3"], false],
])(
  "in epoch %i, members %j can continue the history of members 2 and 3: %s",
  (epoch, ids, isSame) => {
    const own = { ...foundedBy(["2", "3"]), epoch, nextId: 4 };
    expect(isSameHistory(own, foundedBy(ids).voters)).toBe(isSame);
  },
);
