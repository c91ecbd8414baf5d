/** Compares the answers of writes with the model. */
import type { Answer } from "../history.ts";
import { dependsOn, type Effect, execute, type Row, type Rows } from "../model.ts";
import { matches, show } from "../shown.ts";
import { expiredIn, isSurelyAlive } from "./expiry.ts";
import type { Write } from "./retries.ts";
import type { Step, Timeline } from "./timeline.ts";
import { keepUnsure, statesOf } from "./unsure.ts";

/** The effect of a write for each choice of the unsure locks. */
export function effectsOf(
  timeline: Timeline,
  rows: Rows,
  { txn, first, last, answer }: Write,
  revision: number,
): Effect[] {
  const most = Math.min(
    typeof answer === "object" ? last.endedMs : Infinity,
    timeline.seenMs(revision),
  );
  return statesOf(rows, txn).map((state) =>
    keepUnsure(rows, execute(state, txn, revision, { least: first.beganMs, most })),
  );
}

export function explains({ branch, results }: Effect, answer: Answer): boolean {
  const isSame = (result: Answer["results"][number], i: number): boolean =>
    typeof result === "object"
      ? matches(results[i] as Row | null, result)
      : (result ?? results[i]) === results[i];
  return branch === answer.branch && answer.results.every(isSame);
}

/** Checks a write that has changed keys against real time, and the expiry of what it has used. */
export function checkApplied(
  timeline: Timeline,
  { txn, first, last }: Write,
  before: Step,
  revision: number,
): void {
  const { history } = timeline;
  if (revision <= timeline.knownBefore(first.began))
    history.find("linearizability", `${last.name} has got the old revision ${revision}`);
  const expired = expiredIn(timeline, before, (key) => dependsOn(txn, key), first.beganMs);
  if (expired !== undefined)
    history.find("expiry", `${last.name} has found the expired key ${expired}`);
}

/** Checks the writes that have changed nothing, as if they were reads. */
export function checkUnchanged(timeline: Timeline, write: Write): void {
  const { history } = timeline;
  const { answer, txn, first, last } = write;
  if (typeof answer !== "object" || answer.hasChanged) return;
  if (answer.branch === "lease_not_found") {
    const named = [...txn.then, ...(txn.else ?? [])].flatMap((each) =>
      "lease" in each
        ? each.lease
        : "lifetime" in each && each.lifetime && "lease" in each.lifetime
          ? each.lifetime.lease
          : [],
    );
    if (named.every((lease) => isSurelyAlive(timeline, lease, first, last)))
      history.find("lease", `${last.name} does not find its lease`);
    return;
  }
  const least = timeline.knownBefore(first.began);
  const steps = timeline.stepsBetween(
    Math.max(least, answer.revision ?? 0),
    answer.revision ?? last.bookmark!,
  );
  const fits = (step: Step): boolean => {
    if (step.rows === null || [...step.rows.values()].some(({ guesses }) => guesses)) return true;
    const effects = effectsOf(timeline, step.rows, write, step.revision + 1);
    const expired = expiredIn(timeline, step, (key) => dependsOn(txn, key), first.beganMs);
    return (
      expired === undefined &&
      effects.some((each) => each.changed.length === 0 && explains(each, answer))
    );
  };
  if (!steps.some(fits))
    history.find(
      "write",
      `${last.name} answers ${show(answer)}, after revision ${least} was known`,
    );
}
