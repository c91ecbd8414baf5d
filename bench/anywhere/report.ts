/** The tables of `npm run bench -- anywhere`. */
import type { Outcome } from "../../test/world/anywhere/first-request.ts";
import { type Dimension, weights } from "../../test/world/anywhere/situation.ts";
import { table } from "../markdown.ts";
import {
  changesOf,
  classes,
  type Outcomes,
  pairsOf,
  percentOf,
  pricesOf,
  select,
} from "./verdict.ts";

/** A miss counts as slower than any response. */
function percentileOf(outcomes: Outcomes, share: number): string {
  const times = outcomes.flatMap(({ ms, isMissed }) => (isMissed ? [] : ms));
  return String(times.toSorted((a, b) => a - b)[Math.floor(share * outcomes.length)] ?? "–");
}

const head = ["first requests", "count", "missed, %", "plain object, %", "median, ms", "p95, ms"];

const rowOf = (title: string, outcomes: Outcomes): string[] => [
  title,
  String(outcomes.length),
  percentOf(outcomes, "isMissed").toFixed(1),
  percentOf(outcomes, "isPlainMissed").toFixed(1),
  percentileOf(outcomes, 0.5),
  percentileOf(outcomes, 0.95),
];

const tableOfClasses = (outcomes: Outcomes): string =>
  table(
    head,
    classes.map(({ title, has }) => rowOf(title, select(outcomes, has))),
  );

function kindOf({ situation: { tenant, operation, parallel } }: Outcome): string {
  if (parallel !== "1") return "2 to 10 calls at once";
  if (tenant !== "new") return "existing namespace";
  return operation === "get" || operation === "delete"
    ? "get or delete in a missing namespace"
    : "write that creates its namespace";
}

function faultOf({ situation, isPlainMissed }: Outcome): string {
  if (situation.fault === "none") return "no fault";
  return isPlainMissed ? "leader's region unreachable" : "another fault";
}

/** Each situation is in one row. The plain object serves all or none of a row, so its share does not depend on the odds of the draw. */
export function tableForUsers(outcomes: Outcomes): string {
  const groups = Map.groupBy(outcomes, (each) => `${kindOf(each)}, ${faultOf(each)}`);
  const titles = [
    "existing namespace",
    "get or delete in a missing namespace",
    "write that creates its namespace",
    "2 to 10 calls at once",
  ].flatMap((kind) =>
    ["no fault", "leader's region unreachable", "another fault"].map(
      (fault) => `${kind}, ${fault}`,
    ),
  );
  return table(
    head,
    titles.map((title) => rowOf(title, groups.get(title) ?? [])),
  );
}

export function tableOfDimensions(outcomes: Outcomes): string {
  const rows = Object.entries(weights).flatMap(([name, odds]) =>
    Object.keys(odds).map((value) =>
      rowOf(
        `${name}=${value}`,
        select(outcomes, (each) => each[name as Dimension] === value),
      ),
    ),
  );
  return table(head, rows);
}

export const seedsOf = (outcomes: Outcomes): string =>
  outcomes.map(({ situation }) => situation.seed).join() || "none";

export const summaryOf = (outcomes: Outcomes): string =>
  tableOfClasses(outcomes) +
  pricesOf(outcomes)
    .map(({ title, value }) => `${value.toFixed(2)} ${title}\n`)
    .join("");

/** Compares the situations that both builds have run. */
export function comparisonOf(outcomes: Outcomes, others: Outcomes, name: string): string {
  const pairs = pairsOf(outcomes, others);
  const differing = pairs.flatMap(([own, other]) => (own.isMissed === other.isMissed ? [] : own));
  const rows = changesOf(pairs).map(({ title, worse, better, maxExcess }) =>
    [title, worse.length, better.length, maxExcess].map(String),
  );
  return [
    `${name}, in ${pairs.length} of these situations:`,
    summaryOf(pairs.map(([, other]) => other)),
    table(["seeds", "worse now", "better now", "allowed difference"], rows),
    `Only this build misses: ${seedsOf(differing.filter(({ isMissed }) => isMissed))}`,
    `Only the other build misses: ${seedsOf(differing.filter(({ isMissed }) => !isMissed))}`,
  ].join("\n");
}
