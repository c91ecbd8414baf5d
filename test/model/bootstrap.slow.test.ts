import { describe, expect, test } from "vitest";
import { searchBootstrap, type Violation } from "./bootstrap/search.ts";
import type { Mistake, Scenario } from "./bootstrap/state.ts";

const timeout = 120_000;
const three = ["1", "2", "3"];
const one = ["1"];
const placed = ["500"];

const small = { creators: [three], lostDisks: 1 };
const same = { creators: [three, three] };
const different = { creators: [three, one] };
const race = { ...different, lostDisks: 0, waitsForAll: true };
const onlyEntry = { earlier: { hasEntry: true, hasGroup: false } };
const earlierGroup = { earlier: { hasEntry: true, hasGroup: true } };

describe(
  "[B1] [B2] [B3] [B4] [B5] [M13] a group begins once, and no read misses it",
  { timeout },
  () => {
    // Each search must also take steps with these actions.
    test.for<[string, Partial<Scenario>, RegExp[]]>([
      [
        "creators with the same members",
        same,
        [/resumes the record at 1,2$/, /1 commits .* with 3/],
      ],
      ["creators with different members", { ...different, lostDisks: 0 }, [/reserves again/]],
      ["different members and a lost disk", { ...different, waitsForAll: true }, [/1 loses/]],
      ["two lost disks", { lostDisks: 2, waitsForAll: true }, [/commits/, /1 loses/]],
      ["a placed id", { creators: [placed] }, [/reader finds signpost with a referral/]],
      ["only an entry", onlyEntry, [/only an entry/, /records the storage of 1,2$/]],
      ["a group of an earlier release", { ...same, ...earlierGroup }, [/only an entry/]],
    ])("with %s", ([, scenario, expected]) => {
      const { violation, trace, actions } = searchBootstrap({ ...small, ...scenario });
      expect({ violation, trace }).toEqual({ violation: null, trace: [] });
      expect(
        expected.filter((each) => !actions.values().some((action) => each.test(action))),
      ).toEqual([]);
    });
  },
);

function expectViolation(scenario: Partial<Scenario>, expected: Violation): void {
  const { violation, trace } = searchBootstrap({ ...small, ...scenario });
  expect(violation, trace.join("\n")).toBe(expected);
}

describe("a broken rule for the bootstrap has a counterexample", { timeout }, () => {
  test.for<[string, Mistake, Violation, Partial<Scenario>]>([
    ["B1", "bootstrap-before-record", "second group", race],
    ["B2", "no-record-check", "second group", race],
    ["B3", "bootstrap-with-any-storage", "second group", { waitsForAll: true }],
    ["B3", "bootstrap-forgets-an-id", "second group", { waitsForAll: true }],
    ["B3", "resumes-without-intact-majority", "second group", same],
    ["M13", "accepts-any-storage", "second group", { waitsForAll: true }],
    ["B4", "entry-is-new", "second group", earlierGroup],
    ["B4", "majority-confirms-entry", "second group", earlierGroup],
    ["B5", "majority-without-registry", "wrong empty read", {}],
    ["B5", "read-ignores-entry", "wrong empty read", earlierGroup],
    ["B5", "read-ignores-referral", "wrong empty read", { creators: [placed], lostDisks: 0 }],
    ["B5", "read-without-signpost", "wrong empty read", { creators: [placed] }],
    ["B5", "early-evidence", "wrong empty read", { lostDisks: 0 }],
  ])("%s, %s: %s", ([, mistake, violation, scenario]) =>
    expectViolation({ ...scenario, mistake }, violation),
  );
});

describe("one lost disk defeats the rules for the bootstrap", { timeout }, () => {
  test("at a member that the record leaves out, while another member does not know its storage id", () =>
    expectViolation({ gap: "unrecorded-member" }, "second group"));

  test("at the only object with a referral", () =>
    expectViolation({ creators: [placed], gap: "only-referral" }, "wrong empty read"));

  test("in a group that the registry does not know", () =>
    expectViolation({ earlier: { hasEntry: false, hasGroup: true } }, "wrong empty read"));
});
