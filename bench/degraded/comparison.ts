/** Runs a named case with the store and with plain objects, and shows both side by side. */
import { kindOf, type ScenarioCall, summarize } from "../../test/world/scenario-results.ts";
import type { ScenarioResult } from "../../test/world/scenario-run.ts";
import { table } from "../markdown.ts";
import { cases } from "./cases.ts";
import type { Threads } from "../threads.ts";
import type { Job } from "./job.ts";

/** Each list has a result for each seed. */
export interface Comparison {
  readonly name: string;
  readonly store: readonly ScenarioResult[];
  readonly plain: readonly ScenarioResult[];
}

export async function compare(
  threads: Threads<Job>,
  name: string,
  seeds: readonly number[],
): Promise<Comparison> {
  const run = (isPlain: boolean): Promise<ScenarioResult[]> =>
    Promise.all(
      seeds.map((seed) =>
        threads.run<ScenarioResult>({ scenario: { ...cases[name], seed }, isPlain }),
      ),
    );
  const [store, plain] = await Promise.all([run(false), run(true)]);
  return { name, store, plain };
}

const callsOf = (results: readonly ScenarioResult[]): ScenarioCall[] =>
  results.flatMap(({ calls }) => calls);

const percent = (share: number): string => String(Number((100 * share).toPrecision(3)));

const meanOf = (numbers: readonly number[]): string =>
  String(Math.round((10 * numbers.reduce((a, b) => a + b, 0)) / numbers.length) / 10);

const showMs = (ms: number): string => (Number.isNaN(ms) ? "–" : String(ms));

function rowOf({ name, store, plain }: Comparison): string[] {
  const both = (phase: "early" | "late") =>
    [store, plain].map((results) => summarize(callsOf(results), phase));
  const [early, late] = [both("early"), both("late")];
  return [
    `\`${name}\``,
    cases[name]!.about,
    String(late[0]!.count),
    late.map(({ failedShare }) => percent(failedShare)).join(" / "),
    early.map(({ failedShare }) => percent(failedShare)).join(" / "),
    late.map(({ getMs }) => showMs(getMs.p99)).join(" / "),
    late.map(({ writeMs }) => showMs(writeMs.p99)).join(" / "),
    meanOf(store.map(({ newTerms }) => newTerms)),
    meanOf(store.map(({ billedPerCall }) => billedPerCall)),
  ];
}

export const tableOfCases = (comparisons: readonly Comparison[]): string =>
  table(
    [
      "case",
      "conditions",
      "calls",
      "failed, %",
      "first 15 s, %",
      "p99 get",
      "p99 write",
      "new terms",
      "billed calls",
    ],
    comparisons.map(rowOf),
  );

/** Describes what the table leaves out: the result of each seed, and the kinds of the store's failures. */
export function detailsOf({ name, store, plain }: Comparison): string {
  const shares = (results: readonly ScenarioResult[]): string =>
    results.map(({ late }) => percent(late.failedShare)).join(" ");
  const failed = callsOf(store).filter(({ phase, code }) => phase === "late" && code !== "ok");
  const kinds = Map.groupBy(failed, (call) => `${kindOf(call)} from ${call.from}, ${call.code}`);
  const batchers = Math.max(...store.map((each) => each.batchers));
  const errors = store.flatMap((each) => each.errors);
  return [
    `${name}: ${shares(store)} % failed (plain: ${shares(plain)} %)`,
    ...[...kinds].map(([kind, calls]) => `${calls.length} × ${kind}`),
    ...(batchers > 0 ? [`up to ${batchers} batchers`] : []),
    ...(errors.length > 0 ? [`${errors.length} logged errors, first: ${errors[0]}`] : []),
  ].join("\n  ");
}
