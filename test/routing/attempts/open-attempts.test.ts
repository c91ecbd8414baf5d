import { expect, test } from "vitest";
import { Deadline, pause } from "../../../src/base/deadline.ts";
import { ifCompleted } from "../../../src/routing/attempt.ts";
import { OpenAttempts } from "../../../src/routing/attempts/open-attempts.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

test.each([
  ["otherRestore", 400, "pieceBegun"],
  ["olderMembers", 400, "pieceBegun"],
  ["otherRestore", 600, "otherRestore"],
])(
  "[W5] The refusal %s waits for an open attempt of %i ms, for half of the time",
  async (type, ms, expected) => {
    const { value: first } = await inVirtualTime(() => {
      const open = new OpenAttempts({ deadline: new Deadline(1000), noteResult() {} });
      open.add(
        pause(ms).then(() => ({ result: { type: "pieceBegun" } })),
        ifCompleted,
      );
      return open.race(Promise.resolve({ result: { type } }));
    });
    expect(first.result.type).toBe(expected);
  },
);
