import { loadRecordedCode } from "../../test/fixtures/recorded-code.ts";
import { table } from "../markdown.ts";
import { type Case, titleOf } from "./cases.ts";
import { measure, type Plan } from "./measure.ts";
import { type Comparison, regressionsIn } from "./verdict.ts";

/** Measures the cases with the present build and with a release, prints the times, and returns the regressions. */
export async function compareWith(
  release: string,
  selected: readonly Case[],
  plan: Plan,
): Promise<string[]> {
  const code = await loadRecordedCode(release);
  const comparisons: Comparison[] = [];
  const rows: string[][] = [];
  for (const each of selected) {
    const about = titleOf(each);
    const present = await measure(each, plan);
    const released = await measure(each, plan, code);
    const row = plan.clients.map((from) => ({
      about,
      from,
      ms: present.get(from)!.ms,
      releasedMs: released.get(from)!.ms,
    }));
    comparisons.push(...row);
    rows.push([about, ...row.map(({ ms, releasedMs }) => `${ms} / ${releasedMs}`)]);
  }
  console.log(table([`ms now / in ${release}`, ...plan.clients], rows));
  return regressionsIn(comparisons);
}
