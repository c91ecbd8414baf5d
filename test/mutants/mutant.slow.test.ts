/** Mutants: each must still find its place in the source, and be valid code. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { expect, test } from "vitest";
import { structureMutants } from "./structure-mutants.ts";
import { mutate } from "./mutant.ts";
import { mutants as simulatorMutants } from "./mutants.ts";
import { testedMutants } from "./tested-mutants.ts";

const mutants = [...simulatorMutants, ...testedMutants, ...structureMutants];

test.each(mutants)("Mutant $name still has its place in the code", (mutant) => {
  const { file, source } = mutate(mutant);
  expect(source).not.toBe(readFileSync(join(import.meta.dirname, "../..", file), "utf8"));
  expect(() => transformSync(source, { loader: "ts" })).not.toThrow();
});

test("There are no two mutants of one name", () => {
  expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
});
