/** Retries: which attempts are one write, and the rules for retries across a restore or a deletion. */
import {
  type Answer,
  type Attempt,
  type Call,
  foundNoNamespace,
  type History,
  isOk,
  mayBeApplied,
  type SentWrite,
} from "../history.ts";
import type { Transaction } from "../model.ts";
import { show } from "../shown.ts";
import { minute } from "../time.ts";
import type { Timeline } from "./timeline.ts";

/** A write that takes effect at most once. */
export interface Write {
  readonly txn: Transaction;
  /** The first attempt, and the one that has got the answer or else the last. */
  readonly first: Call;
  readonly last: Call;
  readonly answer: Attempt["answer"];
}

/** The effect of an earlier write on the keys at some revision. "open" means that the oracle cannot tell. */
type Fate = "kept" | "lost" | "foreign" | "forgotten" | "open";

const gistOf = ({ branch, revision, results }: Answer): string =>
  show([
    branch,
    revision,
    results.map((each) => (typeof each === "object" ? each?.revision : each)),
  ]);

/** True if one of these requests may have taken effect between the start of a call and a later moment. */
function mayIntervene(
  history: History,
  calls: readonly Call[],
  first: Call,
  ended: number,
): boolean {
  const mayBeLate = (call: Call): boolean =>
    isOk(call)
      ? call.ended > first.began
      : call.endedMs + minute > first.beganMs || !history.isCalm(call.endedMs, first.beganMs);
  return calls.some((call) => mayBeApplied(call) && call.began < ended && mayBeLate(call));
}

/** Each execution of a lock has its own lease, and a response names only one of them. */
function forgetGrantedLeases({ then }: Transaction): void {
  for (const each of then)
    if (each.op === "put" && each.lifetime && "lease" in each.lifetime && each.lifetime.isGranted)
      each.lifetime.lease = "?";
}

/** Merges the attempts of a write. They must have the same answer, unless the manual allows a retry to be a new write. */
export function toWrites(history: History, { txn, attempts }: SentWrite): Write[] {
  const calls = attempts.map(({ call }) => call);
  const first = calls.reduce((a, b) => (b.began < a.began ? b : a));
  const restores = history.restores.map(({ call }) => call);
  const ended = Math.max(...calls.map((call) => call.ended));
  const isRestored = mayIntervene(history, restores, first, ended);
  for (const { name, json } of calls)
    if (json?.code === "retry_after_restore" && !isRestored)
      history.find("retry", `${name} reports a restore that has not happened`);

  const answers = new Map<string, Write>();
  const unknown: Write[] = [];
  for (const { call: last, answer } of attempts)
    if (answer === "unknown") unknown.push({ txn, first, last, answer });
    else if (answer !== "not_applied" && !answers.has(gistOf(answer)))
      answers.set(gistOf(answer), { txn, first, last, answer });
  // `checkRetries` checks these once the order of the writes is known.
  if (
    isRestored ||
    calls.some(foundNoNamespace) ||
    mayIntervene(history, history.deletions, first, ended)
  ) {
    if (unknown.length > 0) forgetGrantedLeases(txn);
    return [...answers.values(), ...unknown];
  }
  if (answers.size > 1)
    history.find(
      "retry",
      [...answers].map(([gist, { last }]) => `${last.name} ${gist}`).join(", "),
    );
  const [answered] = answers.values();
  return [answered ?? unknown.at(-1) ?? { txn, first, last: first, answer: "not_applied" }];
}

/** Follows the restores back from the keys at a revision, to a write at an earlier revision. */
function fateOf(timeline: Timeline, written: number, revision: number): Fate {
  const breaks = timeline.breaksIn(written, revision, true);
  if (breaks.some(({ cause }) => cause === "deletion")) return "forgotten";
  if (breaks.some(({ cause }) => cause !== "restore")) return "open";
  const restore = breaks.at(-1);
  if (restore === undefined) return written <= revision ? "kept" : "lost";
  if (restore.source === undefined) return "open";
  return restore.source === null ? "foreign" : fateOf(timeline, written, restore.source);
}

/** A retry is applied again only if its write is gone, and confirms only a write that is not gone. */
export function checkRetries(timeline: Timeline): void {
  const { history } = timeline;
  const executions = Map.groupBy(timeline.steps, ({ txn }) => txn);
  for (const { txn, attempts } of history.writes) {
    const revisions = (executions.get(txn) ?? []).map(({ revision }) => revision);
    if (revisions.length > 1) history.count("retries that were applied again");
    for (const [i, later] of revisions.entries())
      for (const earlier of revisions.slice(0, i))
        if (["kept", "foreign"].includes(fateOf(timeline, earlier, later - 1)))
          history.find(
            "retry",
            `${attempts[0]!.call.name} is applied at ${earlier}, and again at ${later}`,
          );
    for (const attempt of attempts) checkConfirmation(timeline, attempt);
  }
}

function checkConfirmation(timeline: Timeline, { call, answer }: Attempt): void {
  const known = timeline.knownBefore(call.began);
  if (typeof answer !== "object" || !answer.hasChanged || answer.revision! > known) return;
  const concurrent = timeline
    .breaksIn(known, Infinity)
    .filter(({ notBeforeMs }) => notBeforeMs <= call.endedMs);
  const fates = [known, ...concurrent.map(({ revision }) => revision)].map((revision) =>
    fateOf(timeline, answer.revision!, revision),
  );
  if (!fates.includes("kept") && !fates.includes("open"))
    timeline.history.find(
      "retry",
      `${call.name} confirms revision ${answer.revision}, which is ${fates[0]}`,
    );
  if (timeline.breaksIn(answer.revision!, known).length > 0)
    timeline.history.count("retries confirmed after a restore");
}
