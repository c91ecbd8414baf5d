import { cpus } from "node:os";
import type { Figures } from "./load/measure.ts";
import { table } from "./markdown.ts";
import { median } from "./median.ts";
import type { SubjectName } from "./stores.ts";

/** Figures of each round, by store and load. */
export type MeasuredSubjects = ReadonlyMap<SubjectName, ReadonlyMap<string, readonly Figures[]>>;

/** Medians of all rounds. */
type Results = ReadonlyMap<SubjectName, ReadonlyMap<string, Figures>>;

export interface Conditions {
  readonly rounds: number;
  readonly seconds: number;
}

/** The numbers of connections in the tables. */
const shownCounts = [1, 64];
const at = (what: string, count: number): string =>
  `${what}, ${count} ${count === 1 ? "connection" : "connections"}`;

/** Returns the tables of rates and latencies. */
export function reportOf(measured: MeasuredSubjects, conditions: Conditions): string {
  const results: Results = new Map(
    [...measured].map(([name, byLoad]) => [
      name,
      new Map([...byLoad].map(([load, all]) => [load, middle(all)])),
    ]),
  );
  return describe(results, conditions);
}

const middle = (all: readonly Figures[]): Figures => {
  const of = (figure: keyof Figures): number => median(all.map((each) => each[figure]));
  return Object.fromEntries(
    Object.keys(all[0]!).map((figure) => [figure, of(figure as keyof Figures)]),
  ) as unknown as Figures;
};

export function describeConditions({ rounds, seconds }: Conditions): string {
  const { model } = cpus()[0]!;
  return `${cpus().length} cores (${model.trim()}); ${rounds === 1 ? "one round" : `medians of ${rounds} rounds`}, ${seconds} s per load.`;
}

function describe(results: Results, conditions: Conditions): string {
  return `${describeConditions(conditions)}

**Requests per second**, by connections:

${byConnections(results, ({ perSecond }) => perSecond.toFixed(0))}
**Latency**, p50/p99 in ms:

${byConnections(results, ({ p50Ms, p99Ms }) => `${p50Ms.toFixed(1)}/${p99Ms.toFixed(1)}`)}`;
}

const byConnections = (results: Results, cellOf: (figures: Figures) => string): string => {
  const shown = ["puts", "gets"].flatMap((what) =>
    shownCounts.map((count) => ({ head: `${what}, ${count}`, load: at(what, count) })),
  );
  return table(
    ["", ...shown.map(({ head }) => head)],
    [...results].map(([name, loads]) =>
      [name as string].concat(shown.map(({ load }) => cellOf(loads.get(load)!))),
    ),
  );
};
