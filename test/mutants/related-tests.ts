import { globSync } from "node:fs";
import { nodeTests } from "../../vitest.config.mts";
import { inRoot, sourcesIn } from "../support/imports.ts";

const imports = new Map(
  ["src", "test", "bench"]
    .flatMap(sourcesIn)
    .map((source) => [
      source.path,
      source.imports.filter(({ typeOnly }) => !typeOnly).map(({ target }) => target),
    ]),
);

const known = new Map<string, ReadonlyMap<string, number>>();

/** The number of imports that lead from a file to each one that it imports, directly or not. */
export function distancesFrom(start: string): ReadonlyMap<string, number> {
  if (known.has(start)) return known.get(start)!;
  const distances = new Map([[start, 0]]);
  known.set(start, distances);
  // The loop also visits the entries that it adds.
  for (const [path, distance] of distances) {
    for (const target of imports.get(path) ?? []) {
      if (!distances.has(target)) distances.set(target, distance + 1);
    }
  }
  return distances;
}

/** The files of the Vitest projects in Node. */
export function nodeTestFiles(): string[] {
  const { include, exclude } = nodeTests.test;
  const paths = globSync(include, { cwd: inRoot("."), exclude });
  return paths.map((path) => path.replaceAll("\\", "/")).toSorted();
}
