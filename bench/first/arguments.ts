/** The command line of `npm run bench -- first`. */
import { parseArgs } from "node:util";
import { type Region, regions } from "../../src/base/regions.ts";
import { refusalsFor } from "../refusals.ts";
import { previousRelease, releases } from "../releases.ts";
import { type Case, cases } from "./cases.ts";
import type { Plan } from "./measure.ts";

const checkedCases = ["", "auto-", "chosen-", "scoped-"].flatMap((kind) => [
  `${kind}get`,
  `${kind}put`,
]);

const usage = `Usage: npm run bench -- first [CASE…] [options]

Without cases, runs all of them. Only a run without arguments updates the manual.

  --from REGIONS  the regions of the clients, separated by commas (default: apac,enam)
  --samples N     the requests of each case from each region (default: 5)
  --seed N        the seed (default: 1)
  --trace         also prints the Worker's calls for each median request
  --check         exits with 1 if a case is slower than in a release. By default, it
                  compares the first gets and puts from every region
  --against V     the release for --check: ${releases.join(" or ")} (default: ${previousRelease})

Cases; without --check, the plain Durable Object runs too:
${Object.entries(cases)
  .map(([name, { about, isLater }]) => `  ${name.padEnd(16)}${isLater ? "later " : ""}${about}`)
  .join("\n")}`;

const { refuse, wholeNumber } = refusalsFor(usage);

export interface Arguments extends Plan {
  readonly selected: readonly Case[];
  readonly isTraced: boolean;
  /** Null without `--check`. */
  readonly comparedRelease: string | null;
}

/** Ends the process after `--help` or a wrong argument. */
export function readArguments(args: string[]): Arguments {
  const { values, positionals } = parse(args);
  if (values.help) {
    console.log(usage);
    process.exit(0);
  }
  const { check, against = previousRelease, from = check ? regions.join() : "apac,enam" } = values;
  if (!releases.includes(against)) refuse(`--against must be ${releases.join(" or ")}.`);
  if (!check && values.against !== undefined) refuse("--against needs --check.");
  if (check && values.trace) refuse("--trace does not work with --check.");
  const defaultCases = check ? checkedCases : Object.keys(cases);
  return {
    selected: (positionals.length === 0 ? defaultCases : positionals).map(toCase),
    clients: [...new Set(from.split(",").map(toRegion))],
    comparedRelease: check ? against : null,
    samples: wholeNumber("samples", values.samples),
    seed: wholeNumber("seed", values.seed),
    isTraced: values.trace,
  };
}

function parse(args: string[]) {
  const options = {
    from: { type: "string" },
    check: { type: "boolean", default: false },
    against: { type: "string" },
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
