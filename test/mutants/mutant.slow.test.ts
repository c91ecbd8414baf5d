/** Mutants: each must still find its place in the source, and be valid code. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { expect, test } from "vitest";
import { mutate } from "./mutant.ts";
import { lists, allMutants as mutants } from "./mutants.ts";

/** The list of the innermost folder of a file that has one. */
const listOf = (file: string): string =>
  [...lists.keys()]
    .toSorted()
    .findLast((name) => file.startsWith(`src/${name.replaceAll("-", "/")}/`))!;

test.each(mutants)("Mutant $name still has its place in the code", (mutant) => {
  const { file, source } = mutate(mutant);
  expect(source).not.toBe(readFileSync(join(import.meta.dirname, "../..", file), "utf8"));
  expect(() => transformSync(source, { loader: "ts" })).not.toThrow();
  expect(lists.get(listOf(file))!.includes(mutant), `it belongs to ${listOf(file)}.ts`).toBe(true);
});

test("There are no two mutants of one name", () => {
  expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
});
