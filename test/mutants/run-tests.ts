/**
 * Runs the named test files on the mutant in the variable MUTATED, if there is one, and prints those that
 * fail. A process of its own, since a mutant may never end.
 */
import { parseArgs } from "node:util";
import { createVitest } from "vitest/node";
import { nodeTests } from "../../vitest.config.mts";
import { inRoot } from "../support/imports.ts";
import type { MutatedFile } from "./mutant.ts";

const mutated = JSON.parse(process.env["MUTATED"] ?? "null") as MutatedFile | null;
const mutatedSource = (id: string): string | undefined =>
  mutated !== null && id === inRoot(mutated.file) ? mutated.source : undefined;

/** `--named TEXT` runs only the tests with this text in their name, until one fails. */
const { values, positionals } = parseArgs({
  options: { named: { type: "string", default: "" } },
  allowPositionals: true,
});

const vitest = await createVitest(
  "test",
  {
    ...nodeTests.test,
    maxWorkers: 1,
    testTimeout: 30_000,
    watch: false,
    ...(values.named === "" ? {} : { testNamePattern: RegExp.escape(values.named), bail: 1 }),
    reporters: [{}],
  },
  {
    configFile: false,
    resolve: nodeTests.resolve,
    plugins: [
      {
        name: "mutant",
        enforce: "pre",
        transform: (_, id) => mutatedSource(id),
        configureVitest: ({ defineCacheKeyGenerator }) =>
          defineCacheKeyGenerator(({ id }) => mutatedSource(id)),
      },
    ],
  },
);
const files = await vitest.globTestSpecifications(positionals);
const { testModules } = await vitest.runTestSpecifications(files);
const failed = testModules.filter((module) => !module.ok());
process.stdout.write(`\n${JSON.stringify(failed.map((module) => module.relativeModuleId))}\n`);
await vitest.close();
// Threads with a mutant may still run.
process.exit(0);
