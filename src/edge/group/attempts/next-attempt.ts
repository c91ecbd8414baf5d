/**
 * The schedule of a request whose attempt has no response (docs/internals/raft-rules.md, W1 to W3, E24 and G10).
 *
 * - **A late write to a leader that may be evicted** is sent once more through a follower. Then a follower _takes over_: it
 *   campaigns, and executes the write. That needs a timeout of 1.5 s. Up to about 2.7 s, the leader first gets a _ping_, an empty
 *   batch, if no replica responds. With more time, the takeover waits longer instead.
 * - **Another late attempt at the leader** gets _hedges_: the same request again, directly and through followers. The followers get
 *   _leader checks_, which make them replace a leader that hangs.
 * - **Without either**, the route chooses its next target after `routeWaitMs`. The attempt stays open in each case.
 *
 * This file has no I/O and no clock. All times are in ms, and count from the moment at which the attempt was sent. Its rules can
 * cost time and money, but never safety, because write-safety.ts allows an attempt at any moment.
 */
import { maxColdStartMs, maxDelayMs } from "../../../protocol/cold-starts.ts";
import type { ResponseTime } from "./response-time.ts";
import type { Target } from "./route.ts";

/** Shares are of `contactTimeoutMs`. */
export const hedgeLimits = {
  total: 7,
  pauseShare: 0.3,
  /** The first hedges try different paths, so none of them waits for an earlier one. */
  first: 3,
  /** Each further hedge cancels late ones until only so many are open, since the leader checks need connections too. */
  maxOpen: 2,
  /** A cancelled hedge makes its write ambiguous, so the first two get this much time for a refusal. */
  minLifetimeShares: [1, 2],
};

/** A cold start, and then a flush and the way of the leader's entry to a follower. */
export const takeoverAfterMs = maxColdStartMs + 140;

/** The latest takeover. It allows for two cold starts in sequence: that of the relay, and that of the leader. */
const maxTakeoverMs = 2 * maxColdStartMs;

/** `fittingMs` is a cautious estimate. A takeover that begins this much later usually still ends before the timeout. */
const fittingSlackMs = 100;

/** While a large response arrives, the request checks at this interval whether it has stalled. */
const arrivalPollMs = 50;

/** Near the end of a request, half of the remaining time is too short for a response. The route then waits this long. */
const minRouteWaitMs = 250;

/** The nearest follower relays a write this much later than another one would: see `timeRelay`. */
const nearestRelayDelayMs = 250;

export interface RouteFacts {
  readonly target: Target;
  /** The end of the request. */
  readonly endMs: number;
  /** The whole timeout of the request. */
  readonly timeoutMs: number;
  /** Half of the time that the request had for its attempts, or twice `electionMaxMs` if that is less. */
  readonly attemptMs: number;
  /** For a read that the edge confirms, the time at which it has asked all voters (confirmed-read.ts); otherwise null. */
  readonly askedAllMs: number | null;
  /** True if the attempt may wait for a cold start: of its leader, of the voters of a read, or in the proof that there is no group. */
  readonly mayStart: boolean;
}

export interface Situation extends RouteFacts {
  readonly nowMs: number;
  /** True for a read whose replica is sending a large response. A second copy would only slow it. */
  readonly isArriving: boolean;
  /** Null unless the attempt goes to the leader, or to a guess. */
  readonly response: ResponseTime | null;
  /** Null unless a follower can take over: see `mayTakeOverFrom`. */
  readonly takeover: (TakeoverFacts & CallsBeforeTakeover) | null;
  /** Null while the attempt can get no hedge: see `AttemptSchedule.#hedgeFacts`. */
  readonly hedging: HedgeFacts | null;
}

export interface TakeoverFacts {
  /** See `CallFacts`. */
  readonly calledMs: number;
  /** A cautious estimate of the last time at which the election and the write fit into the client's timeout. */
  readonly fittingMs: number;
}

interface CallsBeforeTakeover {
  /** True if the leader has got no other call than the write, and no replica has responded. */
  readonly needsPing: boolean;
  /** The follower that relays one call, and its time; null after that call, and until a follower has started. */
  readonly relay: { readonly via: string; readonly atMs: number } | null;
}

export interface HedgeFacts {
  /** The leader, and then the followers that have responded since the attempt was sent, nearest first. */
  readonly paths: readonly string[];
  /** See `GroupLoad.hasHedgeBudget`. */
  readonly hasBudget: boolean;
  /** The number of the request's hedges so far. */
  readonly sent: number;
  /** The end of the pause after the last one. */
  readonly pausedUntilMs: number;
  /** For each open hedge, the time from which a new one may replace it, in rising order. */
  readonly keptUntilMs: readonly number[];
}

export type Step =
  /** The caller asks again at that time, and after any news (calls/news.ts). */
  | { readonly type: "wait"; readonly untilMs: number }
  /** The ping goes directly to the leader, and also through the follower `via`. */
  | { readonly type: "ping"; readonly via?: string }
  /** `cancels` is the number of open hedges that this one replaces. */
  | { readonly type: "hedge"; readonly via: string; readonly cancels: number }
  | { readonly type: "takeover" | "nextTarget" };

/** With a shorter timeout, a request cannot both wait for a whole cold start and try something else. */
const allowsColdStart = (timeoutMs: number): boolean => timeoutMs >= 1.5 * maxColdStartMs;

const waitUntil = (...times: number[]): Step => ({ type: "wait", untilMs: Math.min(...times) });

export function timeNextAttempt(situation: Situation): Step {
  const { nowMs, response, takeover, hedging } = situation;
  if (situation.isArriving) return waitUntil(nowMs + arrivalPollMs);
  if (takeover !== null) return stepBeforeTakeover(situation, takeover, response!);
  const leastMs = Math.min(response?.minWaitMs ?? 0, situation.attemptMs);
  const nextMs = Math.min(Math.max(routeWaitMs(situation), leastMs), situation.endMs);
  const orNextTarget = (untilMs = Infinity): Step =>
    nowMs < nextMs ? waitUntil(untilMs, nextMs) : { type: "nextTarget" };
  if (response === null) return orNextTarget();
  if (nowMs < response.minWaitMs) return orNextTarget(response.minWaitMs);
  // A search would wake the group of a leader that has just started.
  if (nowMs < response.lateMs)
    return response.lateMs < situation.endMs ? waitUntil(response.lateMs) : orNextTarget();
  if (hedging === null) return orNextTarget();

  // While hedges reach the leader's group, the route waits beyond its time: a search would only disturb the replacement of that leader.
  const { paths, hasBudget, sent, pausedUntilMs, keptUntilMs } = hedging;
  if (nowMs < pausedUntilMs) return waitUntil(pausedUntilMs);
  if (sent >= hedgeLimits.total || !hasBudget) return orNextTarget();
  const cancels =
    sent < hedgeLimits.first ? 0 : Math.max(0, keptUntilMs.length + 1 - hedgeLimits.maxOpen);
  if (cancels > 0 && nowMs < keptUntilMs[cancels - 1]!) return waitUntil(keptUntilMs[cancels - 1]!);
  return { type: "hedge", via: paths[sent % paths.length]!, cancels };
}

/** The time for which a route waits for an attempt that gets no hedge and no takeover. */
export function routeWaitMs({
  target,
  endMs,
  timeoutMs,
  attemptMs,
  askedAllMs,
  mayStart,
}: RouteFacts): number {
  if (target.kind === "named") return Infinity;
  if (target.kind === "batcher") return target.waitMs;
  const startedMs = (askedAllMs ?? 0) + maxColdStartMs;
  if (target.kind === "takeover") return startedMs;
  // However many replicas hang, some time remains for the next one.
  const halfMs = Math.min(attemptMs, Math.max(minRouteWaitMs, endMs / 2));
  const waitMs =
    askedAllMs !== null || target.kind === "empty" ? Math.min(halfMs, startedMs) : halfMs;
  // A search cannot help while objects start. It would take their connections, and wake the group.
  return mayStart && allowsColdStart(timeoutMs) ? Math.max(waitMs, startedMs) : waitMs;
}

/** A response to the relayed call rules the takeover out, so a lost call or a bad link moves no leader, unless time is too short for that call. */
function stepBeforeTakeover(
  { nowMs, hedging }: Situation,
  takeover: NonNullable<Situation["takeover"]>,
  response: ResponseTime,
): Step {
  const { needsPing, relay } = takeover;
  const dueMs = timeTakeover(takeover, response);
  if (nowMs >= dueMs) return { type: "takeover" };
  if (nowMs < response.minWaitMs) return waitUntil(response.minWaitMs);
  // If the write is lost, nothing starts the leader. The relayed call would do that only after the start of its follower.
  if (needsPing && !allowsTwoStarts(takeover)) return { type: "ping" };
  if (relay === null || nowMs < relay.atMs) return waitUntil(dueMs, relay?.atMs ?? Infinity);
  // A write that can get no hedge now is replaced by a ping.
  const { via } = relay;
  return hedging?.hasBudget === true ? { type: "hedge", via, cancels: 0 } : { type: "ping", via };
}

/**
 * Returns the time at which a follower may relay a late write. If the link from the edge to the leader is bad, the follower that is
 * nearest to the edge may use the same link. So that follower waits, and a farther one gets the first chance.
 */
export const timeRelay = ({ lateMs }: ResponseTime, isNearest: boolean): number =>
  lateMs + (isNearest ? nearestRelayDelayMs : 0);

const allowsTwoStarts = ({ fittingMs }: TakeoverFacts): boolean => fittingMs >= maxTakeoverMs;

function timeTakeover(
  facts: TakeoverFacts,
  { minWaitMs, lateMs, fastestStartMs }: ResponseTime,
): number {
  // Usually 1,140 ms from the first call. That call may have been lost, so the write also gets the time of a follower's start.
  const plainMs =
    takeoverAfterMs + Math.max(facts.calledMs, Math.min(0, fastestStartMs - maxColdStartMs));
  // Later: the relayed call leaves when the write is late, and the leader may start only for that call.
  if (allowsTwoStarts(facts))
    return Math.max(plainMs, Math.min(lateMs + fastestStartMs + maxDelayMs, maxTakeoverMs));
  // Sooner: as late as the election fits. If the write is not late by then, the usual takeover serves the client's retry.
  const hurriedMs = Math.max(facts.fittingMs, lateMs, earliestMs(facts));
  return Math.max(minWaitMs, fits(facts, hurriedMs) ? Math.min(hurriedMs, plainMs) : plainMs);
}

/** The leader gets at least half a cold start. */
const earliestMs = ({ calledMs }: TakeoverFacts): number =>
  calledMs + takeoverAfterMs - maxColdStartMs / 2;

/** An election usually takes this much less than `fittingMs` allows. */
const fits = ({ fittingMs }: TakeoverFacts, atMs: number): boolean =>
  atMs <= fittingMs + fittingSlackMs;

/**
 * False if even the earliest takeover would miss the timeout, or if that timeout is so short that each slow start would move the
 * leader. The write then gets hedges and leader checks.
 */
export const hasTimeForTakeover = (facts: TakeoverFacts, timeoutMs: number): boolean =>
  allowsColdStart(timeoutMs) && fits(facts, earliestMs(facts));

/**
 * The time from which the followers get leader checks. These belong to a call, which many requests can share, so late-calls.ts asks
 * for their time. Before a takeover, they would wake the group, and a follower takes over only in a sleeping one.
 */
export const timeLeaderChecks = ({ lateMs }: ResponseTime, expectsTakeover: boolean): number =>
  Math.max(lateMs, expectsTakeover ? maxTakeoverMs + maxDelayMs : 0);
