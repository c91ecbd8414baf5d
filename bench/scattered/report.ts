/** Measures rows with several seeds, and compares the worst result of each figure with its goal. */
import { table } from "../markdown.ts";
import type { Figure, Row } from "./rows.ts";
import type { Run } from "./scenario.ts";

export const defaultIsolates = 1000;

export interface ReportOptions {
  /** Null for the slowdown of each row. */
  readonly slowdown: number | null;
  /** Null for the isolates of each row. */
  readonly isolates: number | null;
  readonly seconds: number | undefined;
  /** Null for the seeds of each row. */
  readonly seeds: number | null;
}

interface MeasuredRow {
  readonly row: Row;
  readonly slowdown: number;
  readonly figures: readonly Figure[];
}

function isMet({ value, goal }: Figure): boolean {
  if (goal === null) return true;
  const [kind, bound] = goal;
  return { "at least": value >= bound, "at most": value <= bound, below: value < bound }[kind];
}

function worstOf(figures: readonly Figure[]): Figure {
  const first = figures[0]!;
  const worst = first.goal?.[0] === "at least" ? Math.min : Math.max;
  return { ...first, value: worst(...figures.map(({ value }) => value)) };
}

const worstOfEach = (runs: readonly (readonly Figure[])[]): Figure[] =>
  runs[0]!.map((_, i) => worstOf(runs.map((figures) => figures[i]!)));

const show = (value: number, unit: Figure["unit"]): string =>
  unit === "$"
    ? `$${value.toFixed(2)}`
    : `${Number(value.toFixed(2)).toLocaleString("en-US")} ${unit}`.trim();

const showFigures = (figures: readonly Figure[]): string =>
  figures.map(({ name, value, unit }) => `${name}: ${show(value, unit)}`).join("; ");

async function measureRow(row: Row, run: Run, options: ReportOptions): Promise<MeasuredRow> {
  const slowdown = options.slowdown ?? row.slowdown;
  const isolates = options.isolates ?? row.isolates ?? defaultIsolates;
  const bySeed = await Promise.all(
    Array.from({ length: options.seeds ?? row.seeds ?? 1 }, (_, i) =>
      row.measure(run, { slowdown, isolates, seed: i + 1 }, options.seconds),
    ),
  );
  const figures = worstOfEach(bySeed);
  const cells = [
    showFigures(figures),
    figures
      .flatMap(({ goal, unit }) => (goal === null ? [] : `${goal[0]} ${show(goal[1], unit)}`))
      .join("; "),
    figures.every(isMet) ? "goal met" : "GOAL MISSED",
  ];
  console.log(`${row.id} (${row.title}): ${cells.join(" | ")}`);
  return { row, slowdown, figures };
}

/** The manual has no goals. */
const cellsOf = ({ row, slowdown, figures }: MeasuredRow): string[] => [
  row.title,
  `${slowdown} ms`,
  showFigures(figures),
];

/** Returns a table in Markdown, and prints each row as soon as it is measured. */
export async function measureRows(
  rows: readonly Row[],
  run: Run,
  options: ReportOptions,
): Promise<string> {
  const measured = await Promise.all(rows.map((row) => measureRow(row, run, options)));
  return table(["Load", "CPU time of a call", "Result"], measured.map(cellsOf));
}
