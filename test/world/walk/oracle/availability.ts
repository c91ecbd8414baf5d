/**
 * The rule of availability: a request succeeds if at most one region or link is dead or degraded, and no fault has begun or
 * ended for 15 s. Noise counts as one such fault. That holds in any isolate, and with any `timeout` of at least `sufficientMs`.
 */
import {
  type Call,
  type FaultPeriod,
  type History,
  isOk,
  isPut,
  mayBeApplied,
} from "../history.ts";
import { adaptationMs, minute } from "../time.ts";
import { describeError, isOutage, racesWith } from "./errors.ts";

/** A group has no timer while it sleeps, so only requests show it a fault. It may need so many, one after the other. */
export const requestsToNotice = 4;

/**
 * An erratic fault can hit every attempt of a request, and a mild one rightly leaves the leader in place. So many
 * of the requests beside one may fail. Failures that overlap count once, since requests can share a call.
 */
const maxUnlucky = (requests: number): number => 2 + requests / 10;

const timeoutOf = ({ name }: Call): number =>
  Number(/[?&]timeout=(\d+)/.exec(name)?.[1] ?? Infinity);

const hasToken = ({ token }: Call): boolean => token !== null;

/** True for a revocation, and for a change of the namespace itself. */
const writesRegistry = ({ name }: Call): boolean => / (PUT|DELETE) (\/v1\/tokens|\?|$)/.test(name);

/** The most calls of which no two overlap. The calls are in the order of their ends. */
function inSequence(calls: readonly Call[]): Call[] {
  const chosen: Call[] = [];
  for (const call of calls) if (call.began > (chosen.at(-1)?.ended ?? 0)) chosen.push(call);
  return chosen;
}

/** The faults that have begun before a time, and last until the end of their period. */
const lastingAt = (period: FaultPeriod | undefined, ms: number): FaultPeriod["strikes"] =>
  period?.strikes.filter(({ atMs, course }) => atMs <= ms && course !== "brief") ?? [];

export function checkAvailability(history: History, sufficientMs: number): void {
  const besideErratic = new Map<FaultPeriod, Call[]>();
  for (const call of history.calls) {
    if (call.isCancelled) continue;
    const period = history.faults.findLast(
      ({ fromMs, toMs }) => fromMs <= call.endedMs && call.beganMs <= toMs,
    );
    const strikes = lastingAt(period, call.endedMs);
    const excuse =
      excuseOfRequest(history, call, sufficientMs) ??
      (isAdapting(history, call) ? "a fault has just begun or ended" : null) ??
      (strikes.length > 0 ? excuseOfFaults(history, call, period!, sufficientMs) : null);
    if (excuse !== null) {
      history.count(`requests that may fail: ${excuse}`);
      continue;
    }
    const isErratic = strikes.some(({ course }) => course === "erratic");
    const beside = strikes.length === 0 ? "no" : isErratic ? "an erratic" : "a steady";
    history.count(`requests that must succeed beside ${beside} fault`);
    const site = /^(link|noise)/.exec(strikes[0]?.site ?? "")?.[0];
    if (site !== undefined) history.count(`requests that must succeed, among them: ${site}`);
    const exposed = isErratic ? [...(besideErratic.get(period!) ?? []), call] : null;
    if (exposed !== null) besideErratic.set(period!, exposed);
    if (!isOutage(call)) continue;
    if (
      exposed !== null &&
      inSequence(exposed.filter(isOutage)).length <= maxUnlucky(exposed.length)
    ) {
      history.count("requests that an erratic fault has failed");
      continue;
    }
    const faults = strikes.map(({ name }) => name).join(", ") || "no fault";
    history.find("availability", `${describeError(call)} (${faults})`);
  }
}

/** Returns the reason why a request may fail even without a fault. */
function excuseOfRequest(history: History, call: Call, sufficientMs: number): string | null {
  const { deletions, rebuilds, clusterChanges } = history;
  const { name } = call;
  if (timeoutOf(call) < sufficientMs) return "short timeout";
  if (name.includes("/replicas/")) return "named replica";
  if (racesWith(call, deletions) || (name.includes("/cluster/") && racesWith(call, clusterChanges)))
    return "race";
  // A deletion or a rebuild makes a namespace forget the last writes, which a retry needs.
  const hasForgotten = [...deletions, ...rebuilds].some(({ began }) => began < call.ended);
  return hasForgotten && name.includes("retry_floor=") ? "forgotten first attempt" : null;
}

function isAdapting({ faults }: History, { beganMs, endedMs }: Call): boolean {
  const isRecent = (ms: number): boolean => beganMs - adaptationMs < ms && ms <= endedMs;
  return faults.some(
    ({ strikes, toMs }) => isRecent(toMs) || strikes.some(({ atMs }) => isRecent(atMs)),
  );
}

/** Returns the reason why the store need not withstand the faults of a period until a time. */
export function excuseOfPeriod(
  history: History,
  period: FaultPeriod,
  untilMs: number,
): string | null {
  const sites = new Set(lastingAt(period, untilMs).map(({ site }) => site));
  if (sites.size > 1 || sites.has(null)) return "faults beyond one region or link";
  // These can put the leader or a majority into the region.
  const isChanged = [...history.clusterChanges, ...history.deletions].some(
    ({ beganMs, endedMs }) => beganMs <= untilMs && endedMs >= period.fromMs,
  );
  return isChanged ? "the group has changed during the fault" : null;
}

/**
 * An isolate uses a floor for up to a minute. If the fault takes the first attempt, no replica can tell whether that attempt came before
 * a deletion in that minute, so a retry must be refused. That refusal has an unknown outcome.
 */
function hasFloorBeforeDeletion({ deletions, calls }: History, call: Call): boolean {
  const isRefused =
    call.json?.code === "outcome_unknown" && call.json.detail.includes("has since been deleted");
  const hasNewFloor = ({ ended }: Call): boolean =>
    calls.some(
      (each) =>
        each.isolate === call.isolate &&
        isPut(each) &&
        isOk(each) &&
        each.began > ended &&
        each.ended < call.began,
    );
  const isRecent = ({ began, endedMs }: Call): boolean =>
    began < call.ended && call.beganMs < endedMs + minute;
  return (
    isRefused &&
    !writesRegistry(call) &&
    deletions.some((each) => mayBeApplied(each) && isRecent(each) && !hasNewFloor(each))
  );
}

function excuseOfFaults(
  history: History,
  call: Call,
  period: FaultPeriod,
  sufficientMs: number,
): string | null {
  const excuse = excuseOfPeriod(history, period, call.endedMs);
  if (excuse !== null) return excuse;
  if (hasFloorBeforeDeletion(history, call))
    return "a lost attempt with a floor from before a deletion";
  const sinceMs = period.strikes.findLast(({ atMs }) => atMs <= call.endedMs)!.atMs;
  const earlier = history.calls.filter(
    (each) =>
      each.beganMs >= sinceMs &&
      each.ended < call.began &&
      !each.isCancelled &&
      (each.status < 300 || isOutage(each)) &&
      timeoutOf(each) >= sufficientMs,
  );
  // The registry is a group of its own, and its reads do not show a slow disk.
  const kinds = [
    isPut,
    ...(hasToken(call) ? [hasToken] : []),
    ...(writesRegistry(call) || !history.hasNamespace(call) ? [writesRegistry] : []),
  ];
  return kinds.every((isOfKind) => inSequence(earlier.filter(isOfKind)).length >= requestsToNotice)
    ? null
    : "too few requests to notice the fault";
}
