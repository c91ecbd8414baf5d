/** Checks that a read shows one revision, which its consistency level allows. */
import { type Call, isOk, type Read } from "../history.ts";
import type { Row } from "../model.ts";
import { matches, show } from "../shown.ts";
import { minute, second } from "../time.ts";
import { expiredIn } from "./expiry.ts";
import { checkCompacted, checkHistoryHad } from "./retention.ts";
import type { Step, Timeline } from "./timeline.ts";

export function checkRead(timeline: Timeline, read: Read): void {
  const { history } = timeline;
  const { call, level, past, result } = read;
  if (result === null) return checkRefusal(timeline, read);
  const { rows: shown } = result;
  // A read at a time leaves out what had expired by then. The end of a lease shows only while the lease is stored.
  const timeMs = past !== null && "atMs" in past ? past.atMs : null;
  const mayBeHidden = ({ expiry, lease, guesses }: Row): boolean =>
    timeMs !== null &&
    (lease !== null || guesses !== undefined || (expiry?.least ?? Infinity) <= timeMs);
  const mustBeHidden = ({ expiry, guesses }: Row): boolean =>
    timeMs !== null && guesses === undefined && (expiry?.most ?? Infinity) < timeMs;
  const isShown = ({ rows }: Step): boolean => {
    if (rows === null) return true;
    const stored = [...rows.keys()].filter(read.covers);
    const required = stored.filter(
      (key) => !rows.get(key)!.isUnsure && !mayBeHidden(rows.get(key)!),
    );
    const allowed = stored.filter((key) => !mustBeHidden(rows.get(key)!));
    if (typeof shown === "number") return required.length <= shown && shown <= allowed.length;
    return (
      required.every((key) => shown.has(key)) &&
      [...shown].every(([key, row]) => allowed.includes(key) && matches(rows.get(key), row))
    );
  };
  const stated = past !== null && "revision" in past ? past.revision : result.revision;
  if (stated !== (result.revision ?? stated))
    history.find("read", `${call.name} shows revision ${result.revision}`);
  if (stated !== null && stated > call.bookmark!)
    history.find("session", `${call.name} has a bookmark before its state`);
  let steps = timeline.stepsBetween(stated ?? 0, stated ?? call.bookmark!).filter(isShown);
  if (steps.length === 0)
    return history.find(
      "read",
      `${call.name} shows ${show(shown)}, but revision ${stated ?? call.bookmark} has ${show(new Map([...(timeline.stepAt(stated ?? call.bookmark!).rows ?? [])].filter(([key]) => read.covers(key))))}`,
    );
  if (steps.every(({ rows }) => rows !== null)) history.count("reads compared with a state");
  const require = (kind: string, isRight: (step: Step) => boolean, details: string): void => {
    const left = steps.filter(isRight);
    if (left.length > 0) steps = left;
    else
      history.find(
        kind,
        `${call.name} shows revision ${steps.at(-1)!.revision} (${call.headers.get("KV-Served-By")}, cache ${call.headers.get("KV-Cache")}): ${details}`,
      );
  };
  for (const deletion of history.deletions)
    if (deletion.isolate === call.isolate && deletion.ended < call.began && isOk(deletion))
      require("next owner", ({ revision, rows }) =>
        rows === null ||
        revision > timeline.knownBefore(deletion.began), `${deletion.name} has deleted it`);
  if (past !== null) checkHistoryHad(timeline, read, steps.at(-1)!.revision);
  if (past !== null && "revision" in past) return;
  const atMs = past?.atMs ?? Infinity;
  const requireRevision = (kind: string, wanted: number): void => {
    const least = timeline.stepAt(Math.min(wanted, timeline.knownBeforeMs(atMs))).revision;
    require(kind, ({ revision }) => revision >= least, `${least} is missing`);
  };
  require("time", ({ notBeforeMs }) => notBeforeMs <= atMs, "it was written later");
  const isLinearizable =
    level === "linearizable" ||
    (past === null && call.headers.get("KV-Consistency") === "linearizable");
  if (isLinearizable) requireRevision("linearizability", timeline.knownBefore(call.began));
  if (level === "bounded")
    requireRevision("bound", timeline.knownBeforeMs(call.beganMs - read.boundMs));
  if (read.bookmark !== null) requireRevision("session", read.bookmark);
  if (past !== null) return;
  const stalenessMs = Number(call.headers.get("KV-Staleness-Ms") ?? Infinity);
  if (level === "bounded" && stalenessMs > read.boundMs)
    history.find("bound", `${call.name} has the age ${stalenessMs}`);
  requireRevision("staleness", timeline.knownBeforeMs(call.beganMs - stalenessMs));
  if (read.bookmark !== null)
    require("session", ({ revision }) =>
      timeline.breaksIn(read.bookmark!, revision).length === 0, "its bookmark is of replaced data");
  const isCached = level === "bounded" && !read.bypassesCache;
  if (isCached) requireRevision("own write", ownRevisionFor(timeline, read));
  // Weaker reads can show an expired value for 2 s, or for longer if no leader responds.
  const isStrict = isLinearizable || isCached;
  const hasWaited = ({ beganMs, endedMs }: Call): boolean =>
    endedMs - beganMs >= 1500 && beganMs <= call.endedMs && endedMs > call.beganMs - 10 * second;
  const isExcused = (): boolean =>
    !history.isCalm(call.beganMs - 15 * minute, call.endedMs) ||
    history.reads.some((each) => hasWaited(each.call));
  if (!isStrict && isExcused()) return;
  const byMs = call.beganMs - (isStrict ? 0 : 2 * second);
  // A backup has the expired values removed when it begins. A concurrent write can add one, which a restore skips.
  const newest = read.isBackup === true ? timeline.knownBefore(call.began) : Infinity;
  const expiredKey = (step: Step): string | undefined =>
    expiredIn(
      timeline,
      step,
      (key) => read.covers(key) && step.rows!.get(key)!.revision <= newest,
      byMs,
    );
  require("expiry", (step) =>
    expiredKey(step) === undefined, `${expiredKey(steps.at(-1)!)} has expired`);
}

/** The newest revision that the isolate of a read has acknowledged, and that affects the read. */
function ownRevisionFor(timeline: Timeline, { call, covers }: Read): number {
  const { writes, restores, deletions } = timeline.history;
  const isOwn = (other: Call): boolean =>
    other.isolate === call.isolate && other.ended < call.began && isOk(other);
  return Math.max(
    0,
    ...writes
      .flatMap(({ attempts }) => attempts)
      .flatMap(({ call: last, answer }) =>
        typeof answer === "object" &&
        answer.hasChanged &&
        isOwn(last) &&
        timeline.stepAt(answer.revision!).changed.some(covers)
          ? answer.revision!
          : [],
      ),
    ...restores.flatMap((each) => (isOwn(each.call) ? (each.call.json.revision as number) : [])),
    ...deletions.filter(isOwn).map(({ began }) => timeline.knownBefore(began) + 1),
  );
}

function checkRefusal(timeline: Timeline, read: Read): void {
  const { history } = timeline;
  const { call, bookmark } = read;
  const { code } = call.json ?? {};
  if (code === "future_revision")
    history.find("read", `${call.name} does not find a revision that was seen`);
  if (
    code === "bad_bookmark" &&
    !timeline.breaksIn(bookmark!, Infinity, true).some((step) => step.notBeforeMs <= call.endedMs)
  )
    history.find("session", `${call.name} refuses the valid bookmark ${bookmark}`);
  if (code === "compacted") checkCompacted(timeline, read);
}
