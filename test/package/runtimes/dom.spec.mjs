import { expect, test } from "vitest";
import { runChecks } from "./checks.mjs";

test("the checks pass with a simulated DOM", async () => {
  expect(typeof document).toBe("object");
  expect(await runChecks(JSON.parse(process.env.STORE))).toBe("passed");
});
