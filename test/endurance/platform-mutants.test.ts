/** The tests of the simulated platform must notice known mistakes. */
import { availableParallelism } from "node:os";
import { test, vi } from "vitest";
import { layerMutants } from "../mutants/layer-mutants.ts";
import { mutate } from "../mutants/mutant.ts";
import { runTests, verdictOf } from "../mutants/run-tests.ts";
import { testedMutants } from "../mutants/tested-mutants.ts";

vi.setConfig({ maxConcurrency: availableParallelism(), testTimeout: 1_200_000 });

/** MUTANTS=NAME,… runs only these mutants. The name `layer` stands for all mutants of collections and queues. */
const names = process.env["MUTANTS"]?.split(",");
const wanted = [
  ...testedMutants.filter(({ name }) => names?.includes(name) ?? true),
  ...layerMutants.filter(({ name }) => names?.includes(name) || names?.includes("layer")),
];
// The longest jobs begin first, so that no processor is left idle at the end.
const byFile = [...Map.groupBy(wanted, ({ caughtBy }) => caughtBy)].toSorted(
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
