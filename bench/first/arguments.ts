/** The command line of `npm run bench -- first`. */
import { parseArgs } from "node:util";
import { type Region, regions } from "../../src/edge/group/regions.ts";
import { refusalsFor } from "../refusals.ts";
import { type Case, cases } from "./cases.ts";
import type { Plan } from "./measure.ts";

const usage = `Usage: npm run bench -- first [CASE…] [options]

Without cases, runs all of them. Only a run without arguments updates the manual.

  --from REGIONS  the regions of the clients, separated by commas (default: apac,enam)
  --samples N     the requests of each case from each region (default: 5)
  --seed N        the seed (default: 1)
  --trace         also prints the Worker's calls for each median request

Cases; the plain Durable Object always runs:
${Object.entries(cases)
  .map(([name, { about, isLater }]) => `  ${name.padEnd(16)}${isLater ? "later " : ""}${about}`)
  .join("\n")}`;

const { refuse, wholeNumber } = refusalsFor(usage);

export interface Arguments extends Plan {
  readonly selected: readonly Case[];
  readonly isTraced: boolean;
}

/** Ends the process after `--help` or a wrong argument. */
export function readArguments(args: string[]): Arguments {
  const { values, positionals } = parse(args);
  if (values.help) {
    console.log(usage);
    process.exit(0);
  }
  return {
    selected: positionals.length === 0 ? Object.values(cases) : positionals.map(toCase),
    clients: [...new Set(values.from.split(",").map(toRegion))],
    samples: wholeNumber("samples", values.samples),
    seed: wholeNumber("seed", values.seed),
    isTraced: values.trace,
  };
}

function parse(args: string[]) {
  const options = {
    from: { type: "string", default: "apac,enam" },
    samples: { type: "string", default: "5" },
    seed: { type: "string", default: "1" },
    trace: { type: "boolean", default: false },
    help: { type: "boolean" },
  } as const;
  try {
    return parseArgs({ args, options, allowPositionals: true });
  } catch (error) {
    return refuse((error as Error).message);
  }
}

const toCase = (name: string): Case =>
  Object.hasOwn(cases, name) ? cases[name]! : refuse(`There is no case "${name}".`);

const toRegion = (name: string): Region =>
  regions.find((region) => region === name) ??
  refuse(`--from has no region "${name}". The regions are ${regions.join(", ")}.`);
