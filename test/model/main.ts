/** Searches one scenario: node test/model/main.ts --terms 3 --entries 3 --reads edge */
import { parseArgs } from "node:util";
import { type Scenario, mistakes, readKinds } from "./scenario.ts";
import { search } from "./search.ts";

const { values } = parseArgs({
  options: {
    replicas: { type: "string", default: "3" },
    terms: { type: "string", default: "2" },
    entries: { type: "string", default: "3" },
    reads: { type: "string" },
    mistake: { type: "string" },
  },
});
const scenario: Scenario = {
  replicas: Number(oneOf(values.replicas, ["2", "3", "4", "5"])),
  terms: Number(oneOf(values.terms, ["1", "2", "3", "4", "5"])),
  entries: Number(oneOf(values.entries, ["2", "3", "4", "5", "6"])),
  ...(values.reads !== undefined && { reads: oneOf(values.reads, readKinds) }),
  ...(values.mistake !== undefined && { mistake: oneOf(values.mistake, mistakes) }),
};
const { states, violation, trace } = search(scenario);
console.log([`${states} states: ${violation ?? "safe"}`, ...trace].join("\n  "));
process.exitCode = violation ? 1 : 0;

function oneOf<T extends string>(value: string, allowed: readonly T[]): T {
  const found = allowed.find((each) => each === value);
  if (found === undefined) throw new Error(`"${value}" is not one of ${allowed.join(", ")}`);
  return found;
}
