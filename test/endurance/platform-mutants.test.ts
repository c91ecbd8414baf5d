/** The tests of the simulated platform must notice known mistakes. */
import { expect, test } from "vitest";
import { mutate } from "../mutants/mutant.ts";
import { platformMutants } from "../mutants/platform-mutants.ts";
import { runOn } from "../mutants/run-on.ts";

test.each(platformMutants)("$name is caught", async (mutant) => {
  const failed = await runOn(mutate(mutant), ["test/mutants/run-tests.ts", mutant.caughtBy]);
  expect(failed).toEqual([mutant.caughtBy]);
});
