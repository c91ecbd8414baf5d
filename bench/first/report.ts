import { table } from "../markdown.ts";
import { type Case, cases, plainCases, titleOf } from "./cases.ts";
import type { Medians, Plan } from "./measure.ts";

/** Describes one case for the terminal, with its prices. */
export function detailsOf(given: Case, medians: Medians, hasCalls: boolean): string {
  const lines: string[] = [];
  for (const [from, { ms, sequentialCalls, dollars, calls }] of medians) {
    const price = `$${dollars.toFixed(2)} a million`;
    lines.push(
      `${titleOf(given)}, from ${from}: ${ms} ms, sequential calls: ${sequentialCalls}, ${price}`,
    );
    if (!hasCalls) continue;
    for (const call of calls) lines.push(`  ${call.startMs}..${call.endMs} ms ${call.about}`);
  }
  return lines.join("\n");
}

const published = new Set([
  ...plainCases,
  ...[
    "auto-get",
    "auto-put",
    "update",
    "scoped-get",
    "scoped-put",
    "chosen-get",
    "chosen-put",
    "batchers",
    "new-put",
    "new-insert",
    "later-get",
    "later-put",
  ].map((name) => cases[name]!),
]);

/** Returns the manual's tables, which have only the times and calls of the main cases. */
export function tablesForManual(results: ReadonlyMap<Case, Medians>, plan: Plan): string {
  const head = plan.clients.flatMap((from) => [`From \`${from}\`, ms`, "Calls"]);
  const rowsOf = (isLater?: true): string[][] =>
    [...published]
      .filter((each) => each.isLater === isLater)
      .map((each) =>
        [each.about].concat(
          [...results.get(each)!.values()].flatMap(({ ms, sequentialCalls }) => [
            String(ms),
            String(sequentialCalls),
          ]),
        ),
      );
  const first = table(["First request", ...head], rowsOf());
  const later = table(["Later request", ...head], rowsOf(true));
  return `Each time is the median of ${plan.samples}.\n\n${first}\n${later}`;
}

/** @param results must include `plainCases`. */
export function tablesOf(results: ReadonlyMap<Case, Medians>, plan: Plan): string {
  const tables = `${tableOf(results, plan)}\n${tableOf(results, plan, true)}`;
  return `Simulated. Each time is the median of ${plan.samples}.\n\n${tables}`;
}

function tableOf(results: ReadonlyMap<Case, Medians>, { clients }: Plan, isLater?: true): string {
  const head = clients.flatMap((from) => [`from \`${from}\`, ms`, "calls", "÷ plain"]);
  const shown = [...results].filter(([each]) => each.isLater === isLater);
  const rows = shown.map(([{ about, isRead }, medians]) => {
    const plain = results.get(
      plainCases.find((each) => each.isRead === isRead && each.isLater === isLater)!,
    )!;
    const cells = [...medians].flatMap(([from, { ms, sequentialCalls }]) => [
      String(ms),
      String(sequentialCalls),
      (ms / plain.get(from)!.ms).toFixed(2),
    ]);
    return [about].concat(cells);
  });
  return table([isLater ? "later request" : "first request", ...head], rows);
}
