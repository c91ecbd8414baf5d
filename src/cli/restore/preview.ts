import type { Context } from "../context.ts";
import { formatKeys } from "../terminal/format.ts";
import { collectionsWrittenBy } from "../../structures/collection/inspect.ts";
import { type Plan, reasons, type Step } from "../../admin/history/plan.ts";
import { type Counts, type Effect, noCounts } from "../../admin/history/restore.ts";

/** The most keys that a terminal shows for each action, so that many of one kind do not hide the others. */
const maxShownKeys = 20;

/** Prints the steps of a plan. Returns their numbers, and the possible collections of the keys that it writes with `--only-missing` or `--end`. */
export async function showPlan(
  context: Context,
  plan: Plan,
  isDryRun: boolean,
): Promise<{ readonly planned: Counts; readonly collections: readonly string[] }> {
  const isShortened = context.io.stdout.isTerminal && !isDryRun && !context.json;
  const counts = noCounts();
  const collections = new Set<string>();
  let hidden = 0;
  let leased = 0;
  let extended = 0;
  for await (const step of plan.steps()) {
    counts[step.action]++;
    if (step.action !== "skip" && (plan.scope.onlyMissing || plan.scope.end !== undefined))
      for (const name of collectionsWrittenBy([step.name])) collections.add(name);
    if (step.reason === "leased") leased++;
    if (step.reason === "extended") extended++;
    if (isShortened && counts[step.action] > maxShownKeys) hidden++;
    else await printStep(context, step.action, step);
  }
  const result = { planned: counts, collections: [...collections] };
  if (context.json) return result;
  if (hidden > 0) await context.tell(`and ${hidden} more; --dry-run lists all keys`);
  if (leased > 0) {
    await context.tell(
      `skipping ${formatKeys(leased)} with a lease, which can be locks; --include-leased restores them too`,
    );
  }
  if (extended > 0) {
    await context.tell(
      `skipping ${formatKeys(extended)} whose expiration was only extended; --include-extended restores them too`,
    );
  }
  return result;
}

export function printStep(context: Context, action: Effect, { name, reason }: Step): Promise<void> {
  if (context.json) return context.printJson({ action, name, reason });
  const fields = [
    action,
    context.showKey(name),
    ...(reason === undefined ? [] : [reasons[reason]]),
  ];
  return context.print(fields.join("\t"));
}
