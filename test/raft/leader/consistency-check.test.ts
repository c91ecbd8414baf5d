import { describe, expect, test } from "vitest";
import { DigestTally } from "../../../src/raft/leader/consistency-check.ts";
import { asIndex, type Verdict } from "../../../src/raft/types.ts";
import { foundedBy } from "../../support/raft/members.ts";
import { digest } from "../../support/raft/notation.ts";

/** The verdict after digests like `n1 8=1:abc`, with these `voters`. */
function verdictOf(voters: string, ...said: string[]): string | null {
  const digests = new DigestTally();
  for (const line of said) {
    const [node = "", text = ""] = line.split(" ");
    digests.add(node, digest(text));
  }
  return written(digests.verdict(foundedBy(voters.split(" "))));
}

const written = (verdict: Verdict | null): string | null =>
  verdict === null ? null : `${verdict.index}=${verdict.formula}:${verdict.hash ?? "none"}`;

const three = "n1 n2 n3";
const five = "n1 n2 n3 n4 n5";

describe("[A2] the verdict is the digest of a majority", () => {
  test.each([
    ["no voter has reported", three, [], null],
    ["one of three has reported", three, ["n1 8=1:a"], null],
    ["two of three agree", three, ["n1 8=1:a", "n3 8=1:a"], "8=1:a"],
    [
      "two of three agree, and the third differs",
      three,
      ["n1 8=1:b", "n2 8=1:a", "n3 8=1:a"],
      "8=1:a",
    ],
    ["two of three differ, and the third has not reported", three, ["n1 8=1:a", "n2 8=1:b"], null],
    ["two of five agree", five, ["n1 8=1:a", "n2 8=1:a"], null],
    ["two of five agree, and one differs", five, ["n1 8=1:a", "n2 8=1:a", "n3 8=1:b"], null],
    ["three of five agree", five, ["n1 8=1:a", "n2 8=1:a", "n5 8=1:a"], "8=1:a"],
    ["two agree, but one is no voter", "n1 n2 n4", ["n1 8=1:a", "n3 8=1:a"], null],
    ["there is only one voter", "n1", ["n1 8=1:a"], "8=1:a"],
    ["the digests have different indexes", three, ["n1 8=1:a", "n2 16=1:a", "n3 24=1:a"], null],
    [
      "a majority agrees at two indexes: the newest counts",
      three,
      ["n1 16=1:b", "n1 8=1:a", "n2 8=1:a", "n2 16=1:b"],
      "16=1:b",
    ],
    [
      "too few have reported the newest index",
      three,
      ["n1 8=1:a", "n1 16=1:b", "n2 8=1:a", "n3 8=1:a"],
      "8=1:a",
    ],
    ["a voter repeats its digest", three, ["n1 8=1:a", "n1 8=1:a"], null],
    ["a voter changes its digest", three, ["n1 8=1:a", "n2 8=1:b", "n2 8=1:a"], "8=1:a"],
  ])("if %s", (_, voters, said, verdict) => {
    expect(verdictOf(voters, ...said)).toBe(verdict);
  });
});

describe("[A2] no state is correct", () => {
  test.each([
    ["if all three differ", three, ["n1 8=1:a", "n2 8=1:b", "n3 8=1:c"], "8=1:none"],
    [
      "if two, two and one agree",
      five,
      ["n1 8=1:a", "n2 8=1:a", "n3 8=1:b", "n4 8=1:b", "n5 8=1:c"],
      "8=1:none",
    ],
    [
      "but not while a missing digest could not change that",
      five,
      ["n1 8=1:a", "n2 8=1:b", "n3 8=1:c", "n4 8=1:d"],
      null,
    ],
  ])("%s", (_, voters, said, verdict) => {
    expect(verdictOf(voters, ...said)).toBe(verdict);
  });
});

describe("[A2] a voter that reports its divergence does not count", () => {
  const without = (...said: string[]): DigestTally => {
    const digests = new DigestTally();
    for (const line of said) digests.add(line.split(" ")[0]!, digest(line.split(" ")[1]!));
    return digests;
  };
  const verdictFor = (digests: DigestTally): string | null =>
    written(digests.verdict(foundedBy(three.split(" "))));

  test("nor do its earlier digests, so that another diverged voter finds no majority", () => {
    const digests = without("n1 8=1:b", "n2 8=1:b");
    expect(digests.exclude("n1")).toBe(true);
    expect(digests.exclude("n1")).toBe(false);
    expect(verdictFor(digests)).toBeNull();
    digests.add("n3", digest("8=1:a"));
    expect(verdictFor(digests)).toBe("8=1:none");
  });

  test("until it has recovered", () => {
    const digests = without("n1 8=1:b", "n2 8=1:a");
    digests.exclude("n1");
    digests.admit("n1");
    expect(verdictFor(digests)).toBeNull();
    digests.add("n1", digest("8=1:a"));
    expect(verdictFor(digests)).toBe("8=1:a");
  });

  test.each([
    ["of two voters, one remains", "n1 n2", ["n1 8=1:a"], ["n2"]],
    ["of four voters, two remain and agree", "n1 n2 n3 n4", ["n1 8=1:a", "n2 8=1:a"], ["n3", "n4"]],
  ])(
    "but agreeing voters are not wrong because others have diverged: %s",
    (_, voters, said, diverged) => {
      const digests = without(...said);
      for (const node of diverged) digests.exclude(node);
      expect(written(digests.verdict(foundedBy(voters.split(" "))))).toBeNull();
    },
  );

  test("and the remaining ones suffice if they are a majority", () => {
    const digests = without("n1 8=1:b", "n2 8=1:a", "n3 8=1:a");
    digests.exclude("n1");
    expect(verdictFor(digests)).toBe("8=1:a");
  });
});

describe("[A3] hashes of different formulas are not compared", () => {
  test.each([
    ["the same hash does not agree", ["n1 8=1:a", "n2 8=2:a"], null],
    ["a majority with one formula counts", ["n1 8=2:a", "n2 8=1:b", "n3 8=2:a"], "8=2:a"],
    [
      "different hashes do not show that no state is correct",
      ["n1 8=1:a", "n2 8=2:b", "n3 8=2:c"],
      null,
    ],
  ])("%s", (_, said, verdict) => {
    expect(verdictOf(three, ...said)).toBe(verdict);
  });
});

describe("[A2] a joint configuration needs a majority of both sets", () => {
  const joint = {
    ...foundedBy(["n1", "n2", "n4"]),
    outgoing: foundedBy(["n1", "n2", "n3"]).voters,
  };

  test.each([
    ["one majority is not enough", ["n1 8=1:a", "n4 8=1:a"], null],
    ["both majorities are enough", ["n1 8=1:a", "n3 8=1:a", "n4 8=1:a"], "8=1:a"],
    [
      "and it never leads to the verdict that no state is correct",
      ["n1 8=1:a", "n2 8=1:b", "n3 8=1:a", "n4 8=1:b"],
      null,
    ],
  ])("%s", (_, said, verdict) => {
    const digests = new DigestTally();
    for (const line of said) digests.add(line.split(" ")[0]!, digest(line.split(" ")[1]!));
    expect(written(digests.verdict(joint))).toBe(verdict);
  });
});

test("[A2] a delayed response from before a change of state does not count", () => {
  const digests = new DigestTally();
  const diverged = asIndex(8);
  expect(digests.recordDigestResponse("n1", { digest: digest("8=1:b") })).toBe("news");
  expect(digests.recordDigestResponse("n1", { digest: digest("8=1:b") })).toBe("known");
  expect(
    digests.recordDigestResponse("n1", { digest: digest("8=1:b"), diverged, changes: 1 }),
  ).toBe("news");
  expect(digests.recordDigestResponse("n1", { digest: digest("16=1:b") })).toBe("late");
  // It has been repaired, and reports another digest.
  expect(digests.recordDigestResponse("n1", { digest: digest("16=1:a"), changes: 2 })).toBe("news");
  expect(
    digests.recordDigestResponse("n1", { digest: digest("16=1:b"), diverged, changes: 1 }),
  ).toBe("late");
  digests.add("n2", digest("16=1:b"));
  expect(written(digests.verdict(foundedBy(three.split(" "))))).toBeNull();
  digests.add("n3", digest("16=1:a"));
  expect(written(digests.verdict(foundedBy(three.split(" "))))).toBe("16=1:a");
  // Its earlier digests are dropped, although no verdict was sent.
  expect(digests.recordDigestResponse("n3", { changes: 2 })).toBe("news");
  expect(written(digests.verdict(foundedBy(three.split(" "))))).toBeNull();
});

test("reports whether a digest is new", () => {
  const digests = new DigestTally();
  expect(digests.add("n1", digest("8=1:a"))).toBe(true);
  expect(digests.add("n1", digest("8=1:a"))).toBe(false);
  expect(digests.add("n1", digest("8=2:a"))).toBe(true);
  expect(digests.add("n2", digest("8=1:a"))).toBe(true);
});

test("[A16] forgets a confirmable digest when its voter replaces its state", () => {
  const [digests, own] = [new DigestTally(), digest("8=1:a")];
  digests.recordDigestResponse("n2", { digest: own, confirmable: true });
  expect(digests.confirms(own, () => true)).toBe(true);
  digests.recordDigestResponse("n2", { changes: 1 });
  expect(digests.confirms(own, () => true)).toBe(false);
});

test("drops old indexes", () => {
  const digests = new DigestTally();
  for (let index = 1; index <= 100; index++) {
    digests.add("n1", { index: asIndex(index), formula: 1, hash: "a" });
  }
  // Its index was already too old when it arrived.
  expect(digests.add("n2", digest("5=1:a"))).toBe(false);
  expect(digests.add("n3", digest("5=1:a"))).toBe(false);
  expect(digests.verdict(foundedBy(three.split(" ")))).toBeNull();
  digests.add("n2", digest("99=1:a"));
  expect(written(digests.verdict(foundedBy(three.split(" "))))).toBe("99=1:a");
});
