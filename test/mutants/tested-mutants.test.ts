/** Each of these mutants must fail the test that it names. */
import { availableParallelism } from "node:os";
import { test, vi } from "vitest";
import { mutate } from "./mutant.ts";
import { allMutants, mutantsNamed } from "./mutants.ts";
import { runTests, verdictOf } from "./run-tests.ts";

vi.setConfig({ maxConcurrency: availableParallelism(), testTimeout: 1_200_000 });

const selected = process.env["MUTANTS"]?.split(",").flatMap(mutantsNamed) ?? allMutants;
const wanted = selected.filter(({ caughtBy }) => caughtBy !== undefined);
// The longest jobs begin first, so that no processor is left idle at the end.
const byFile = [...Map.groupBy(wanted, ({ caughtBy }) => caughtBy!)].toSorted(
  ([, a], [, b]) => b.length - a.length,
);

test.concurrent.for(byFile)("%s catches its mutants", async ([file, mutants], { expect }) => {
  const jobs = mutants.map((mutant) => ({
    sources: [mutate(mutant)],
    selections: [{ file, named: [mutant.named ?? ""] }],
  }));
  // The control comes last, so it also fails if a mutant has stayed in a cache.
  const control = {
    sources: [],
    selections: [{ file, named: mutants.map(({ named }) => named ?? "") }],
  };
  const runs = await runTests([...jobs, control], { bails: true, maxCpuMs: 600_000 });
  const verdicts = runs.map(verdictOf);
  expect(verdicts.pop(), "the unchanged code").toEqual({ type: "survived" });
  const missed = mutants
    .map(({ name }, i) => ({ name, ...verdicts[i]! }))
    .filter(({ type }) => type !== "caught");
  expect(missed).toEqual([]);
});
