import { describe, expect, test } from "vitest";
import type { Violation } from "./floors/group.ts";
import type { Scenario } from "./floors/scenario.ts";
import { searchFloors } from "./floors/search.ts";

const timeout = 120_000;
const small = { owner: "client", window: 1, others: 2, maxTime: 2 } as const;

const twice = "the write is applied twice";
const createsAgain = "a deleted write creates its namespace again";

describe(
  "[O1] [O2] [O3] [O4] [O5] the rules for floors are safe with any clocks",
  { timeout },
  () => {
    test.for<Partial<Scenario>>([
      {},
      { window: 2, others: 3, maxTime: 1 },
      { owner: "edge", window: 2, others: 3 },
      { hasLateEdges: true, keepsClientFloor: true },
    ])("in %j", (scenario) => {
      const { violation, trace, actions } = searchFloors({ ...small, ...scenario });
      expect({ violation, trace }).toEqual({ violation: null, trace: [] });
      const expected = [
        /late call has floor 0 and time 1: .* proposes floor [1-9] with tick 1, which is applied/,
        /late call .* time 1: .* finds the record/,
        /late call .* time 1: .* which expires/,
        /is behind the time floor/,
        /leader of 0.7 .* refuses floor -1/,
        /time 1: .* the ambiguous write creates the namespace/,
        /reports not_applied/,
      ];
      expect(
        expected.filter((each) => !actions.values().some((action) => each.test(action))),
      ).toEqual([]);
    });
  },
);

describe("a broken rule for floors has a counterexample", { timeout }, () => {
  test.for<[Partial<Scenario>, Violation]>([
    [{ mistake: "no-tick" }, twice],
    [{ mistake: "tick-behind-floor" }, twice],
    [{ mistake: "mark-at-floor" }, twice],
    [{ mistake: "present-state-without-mark" }, twice],
    [{ mistake: "floor-at-proposal" }, "the write is applied in a deleted namespace"],
    [{ mistake: "old-leader-accepts" }, twice],
    [{ mistake: "old-edge-ignores-time" }, twice],
    [{ mistake: "edge-drops-time" }, twice],
    [{ mistake: "time-only-in-retry" }, twice],
    [{ mistake: "ambiguous-edge-changes-time", owner: "edge" }, twice],
    [{ mistake: "ambiguous-client-changes-time" }, twice],
    [{ mistake: "ambiguous-edge-raises-floor", owner: "edge" }, twice],
    [{ mistake: "lost-guess-forgotten" }, "the write is applied despite not_applied"],
    [{ mistake: "deletion-resets-time" }, createsAgain],
    [{ mistake: "creates-despite-expiry" }, createsAgain],
    [{ mistake: "creates-at-old-leader" }, createsAgain],
  ])("%j: %s", ([scenario, violation]) => {
    const result = searchFloors({ ...small, ...scenario });
    expect(result.violation, result.trace.join("\n")).toBe(violation);
  });

  test("an edge adds its own time floor to a write that the client retries", () => {
    expect(searchFloors({ ...small, mistake: "edge-adds-time" })).toMatchObject({
      violation: twice,
      trace: [
        "the client sends floor 0",
        "the edge takes floor 0 and time 1",
        "the client gets no response",
        "the client retries with floor 0",
        "the edge sends floor 0: a leader at sequence 0 proposes floor 0 with no tick, which is applied",
        "another client writes without a tick",
        "a late call has floor 0 and time 1: a leader at sequence 1 proposes floor 1 with tick 1, which is applied",
      ],
    });
  });

  test("an edge chooses the floor after its client has retried, also without time floors", () => {
    expect(searchFloors({ ...small, maxTime: 0, hasLateEdges: true }).violation).toBe(createsAgain);
  });
});
