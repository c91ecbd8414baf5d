/** test/model/floors searches all orders of attempts. This file has the rule for the time of a floor. */
import { expect, test } from "vitest";
import { withoutResponse } from "../../../src/routing/attempt.ts";
import { WriteSafety } from "../../../src/routing/attempts/write-safety.ts";

test.each([
  ["keeps the time of its floor while an attempt is open", null, 100],
  ["keeps the time of its floor after a lost attempt", "lost", 100],
  ["takes a new time if no attempt was sent", "notSent", 200],
] as const)("A write %s", (_, end, notBeforeMs) => {
  const draft = { type: "delete", key: "a", condition: null } as const;
  const safety = new WriteSafety({ draft, requestId: "write", mustExist: true });
  safety.begin({ sequence: 7, notBeforeMs: 100 });
  if (end !== null) safety.end(withoutResponse(end));
  const { command } = safety.begin({ sequence: 7, notBeforeMs: 200 });
  expect(command).toMatchObject({ timeFloor: { notBeforeMs } });
});
