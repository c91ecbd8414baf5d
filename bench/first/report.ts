import { table } from "../markdown.ts";
import { type Case, plainGet, plainPut } from "./cases.ts";
import type { Medians, Plan } from "./measure.ts";

/** Describes one case for the terminal, with its prices. */
export function detailsOf({ about }: Case, medians: Medians, hasCalls: boolean): string {
  const lines: string[] = [];
  for (const [from, { ms, sequentialCalls, dollars, calls }] of medians) {
    const price = `$${dollars.toFixed(2)} a million`;
    lines.push(`${about}, from ${from}: ${ms} ms, sequential calls: ${sequentialCalls}, ${price}`);
    if (!hasCalls) continue;
    for (const call of calls) lines.push(`  ${call.startMs}..${call.endMs} ms ${call.about}`);
  }
  return lines.join("\n");
}

/** @param results must include `plainGet` and `plainPut`. */
export function tableOf(results: ReadonlyMap<Case, Medians>, { clients, samples }: Plan): string {
  const head = clients.flatMap((from) => [`from \`${from}\`, ms`, "calls", "÷ plain"]);
  const rows = [...results].map(([{ about, isRead }, medians]) => {
    const plain = results.get(isRead ? plainGet : plainPut)!;
    const cells = [...medians].flatMap(([from, { ms, sequentialCalls }]) => [
      String(ms),
      String(sequentialCalls),
      (ms / plain.get(from)!.ms).toFixed(2),
    ]);
    return [about].concat(cells);
  });
  return `Simulated. Each time is the median of ${samples}.\n\n${table(["first request", ...head], rows)}`;
}
