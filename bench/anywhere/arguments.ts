/** The command line of `npm run bench -- anywhere`. */
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import type { Outcome, RunOptions } from "../../test/world/anywhere/first-request.ts";
import {
  type Dimension,
  type Situation,
  situationOf,
  weights,
} from "../../test/world/anywhere/situation.ts";
import { refusalsFor } from "../refusals.ts";
import { previousRelease, releases } from "../releases.ts";

const defaultSeeds = "100001-102000";
const defaultTimeout = "2000";
const maxSeeds = 100_000;

const usage = `Usage: npm run bench -- anywhere [options]

Only a run without options updates the manual.

  --seeds LIST         such as 1-500,731 (default: ${defaultSeeds}; tune on others)
  --only NAME=A,B      runs only the situations with one of these values; can be repeated
  --set NAME=VALUE     replaces what the seeds have drawn; can be repeated
  --timeout MS         the client's timeout (default: ${defaultTimeout})
  --release VERSION    runs the recorded Worker of ${releases.join(" or ")}
  --save FILE          saves the results
  --against FILE       compares seed by seed with the saved results of another build
  --check              exits with 1 after a regression against ${previousRelease}, or against that file
  --details            also prints the results by dimension
  --trace              prints the calls of each situation
  --jobs N             the number of threads (default: 2)

Dimensions:
${Object.entries(weights)
  .map(([name, odds]) => `  ${name.padEnd(12)}${Object.keys(odds).join(", ")}`)
  .join("\n")}`;

const { refuse, wholeNumber } = refusalsFor(usage);

export interface Arguments {
  readonly situations: readonly Situation[];
  readonly options: RunOptions;
  readonly jobs: number;
  readonly savePath: string | undefined;
  /** The results of another build; null without a comparison. */
  readonly others: readonly Outcome[] | null;
  readonly isChecked: boolean;
  /** True for the default situations and timeout. The backstops of `--check` hold only for those. */
  readonly isDefaultSample: boolean;
  readonly showsDetails: boolean;
}

/** Ends the process after `--help` or a wrong argument. */
export function readArguments(args: string[]): Arguments {
  const values = parse(args);
  if (values.help) {
    console.log(usage);
    process.exit(0);
  }
  const { release } = values;
  if (release !== undefined && !releases.includes(release))
    refuse(`--release must be ${releases.join(" or ")}.`);
  const wanted = values.only.map(toChoice);
  const fixed = values.set
    .map(toChoice)
    .map(([name, all]) => (all.length === 1 ? [name, all[0]] : refuse("--set takes one value.")));
  const situations = toSeeds(values.seeds)
    .map((seed) => situationOf(seed, Object.fromEntries(fixed)))
    .filter((situation) => wanted.every(([name, all]) => all.includes(situation[name])));
  if (situations.length === 0) refuse("None of these seeds matches --only.");
  return {
    situations,
    options: { timeoutMs: wholeNumber("timeout", values.timeout), release, isTraced: values.trace },
    jobs: Math.min(wholeNumber("jobs", values.jobs), situations.length),
    savePath: values.save,
    others: values.against === undefined ? null : readSaved(values.against),
    isChecked: values.check,
    isDefaultSample:
      values.seeds === defaultSeeds &&
      values.timeout === defaultTimeout &&
      wanted.length + fixed.length === 0,
    showsDetails: values.details,
  };
}

function parse(args: string[]) {
  const text = { type: "string" } as const;
  const list = { type: "string", multiple: true, default: [] as string[] } as const;
  const flag = { type: "boolean", default: false } as const;
  const options = {
    seeds: { ...text, default: defaultSeeds },
    only: list,
    set: list,
    timeout: { ...text, default: defaultTimeout },
    release: text,
    save: text,
    against: text,
    check: flag,
    details: flag,
    trace: flag,
    jobs: { ...text, default: "2" },
    help: flag,
  };
  try {
    return parseArgs({ args, options }).values;
  } catch (error) {
    return refuse((error as Error).message);
  }
}

const toSeeds = (list: string): number[] =>
  list.split(",").flatMap((range) => {
    const [, first, last = first] = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(range) ?? [];
    const length = Number(last) - Number(first) + 1;
    return length > 0 && length <= maxSeeds
      ? Array.from({ length }, (_, i) => Number(first) + i)
      : refuse(`--seeds needs numbers, or rising ranges of at most ${maxSeeds} seeds.`);
  });

function toChoice(text: string): [Dimension, string[]] {
  const [name = "", list = ""] = text.split("=");
  if (!Object.hasOwn(weights, name)) refuse(`There is no dimension "${name}".`);
  const values = list.split(",");
  const wrong = values.find((value) => !Object.hasOwn(weights[name as Dimension], value));
  if (wrong !== undefined) refuse(`The dimension ${name} has no value "${wrong}".`);
  return [name as Dimension, values];
}

function readSaved(path: string): Outcome[] {
  try {
    const saved = JSON.parse(readFileSync(path, "utf8").trim()) as Outcome[];
    if (saved.every(({ situation }) => Number.isInteger(situation.seed))) return saved;
  } catch {
    // The message below covers a missing file and any other content.
  }
  return refuse(`--against needs a file that --save has written, which "${path}" is not.`);
}
