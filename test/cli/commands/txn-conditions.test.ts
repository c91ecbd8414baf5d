import { expect, test } from "vitest";
import { CliUnderTest } from "../cli-under-test.ts";

test.each([
  [{ version: 1 }, 0],
  [{ version: 2 }, 4],
  [{ value: { gt: 4, lte: 5 } }, 0],
  [{ value: { lt: 5 } }, 4],
])("txn with the condition %j has the exit code %i", async (condition, code) => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "5"]);
  const body = { if: [{ key: "a", ...condition }], then: [{ op: "delete", key: "a" }] };
  expect((await cli.run(["txn", JSON.stringify(body)])).code).toBe(code);
});
