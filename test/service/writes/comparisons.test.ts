/** Conditions of transactions that compare a number of a key. */
import { expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";

/** The key "a" has the value 1 of revision 3, and was written three times since revision 1. */
const cases: readonly (readonly [object, boolean])[] = [
  [{ key: "a", version: 3 }, true],
  [{ key: "a", version: 2 }, false],
  [{ key: "a", version: { gt: 2, lt: 4 } }, true],
  [{ key: "a", version: { gt: 3 } }, false],
  [{ key: "a", version: { lt: 3, lte: 9 } }, false],
  [{ key: "a", revision: { gte: 3 } }, true],
  [{ key: "a", revision: { lt: 3 } }, false],
  [{ key: "a", create_revision: { lte: 1 } }, true],
  [{ key: "a", create_revision: { gt: 1 } }, false],
  [{ key: "a", value: { gte: 1, lte: 1 } }, true],
  [{ key: "a", value: { lt: 1 } }, false],
  [{ key: "a", value: { gt: Number.MAX_SAFE_INTEGER } }, false],
  [{ key: "debt", value: { lt: -9 } }, true],
  [{ key: "text", value: { lt: 99 } }, false],
  [{ key: "text", value: { gt: -99 } }, false],
  [{ key: "huge", value: { gt: 0 } }, false],
  [{ key: "missing", version: 0 }, true],
  [{ key: "missing", value: { lt: 1 } }, true],
  [{ key: "missing", revision: { gt: 0 } }, false],
];

test("Comparisons hold as documented, in reads and in writes", () =>
  inWorld({}, async (world) => {
    for (const [key, body] of Object.entries({ debt: "-10", text: "1.5", huge: "9".repeat(16) }))
      await world.succeed("enam", "PUT", `/keys/${key}`, { body });
    for (const op of ["get", "delete"]) {
      for (const [condition, holds] of cases) {
        const body = JSON.stringify({ if: [condition], then: [{ op, key: "other" }] });
        const { status } = await world.ask("enam", "POST", "/txn", { body });
        expect(status, body).toBe(holds ? 200 : 412);
      }
    }
  }));

test("Invalid comparisons are refused with the reason", () =>
  inWorld({}, async (world) => {
    const refused: readonly (readonly [object, string])[] = [
      [{ version: {} }, "at least one of lt, lte, gt and gte"],
      [{ version: { less: 1 } }, "unknown field less"],
      [{ value: { gt: 1.5 } }, "if.0.value.gt: must be of type int, not 1.5"],
      [{ value: { gt: "1" } }, "if.0.value"],
      [{ version: 1, revision: 1 }, "exactly one of"],
    ];
    for (const [condition, reason] of refused) {
      const body = JSON.stringify({ if: [{ key: "a", ...condition }], then: [] });
      const { status, text } = await world.ask("enam", "POST", "/txn", { body });
      expect([status, JSON.parse(text).detail]).toEqual([400, expect.stringContaining(reason)]);
    }
  }));
