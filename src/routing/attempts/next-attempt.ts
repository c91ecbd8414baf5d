/**
 * Decides what a request does while its attempt has no response: wait, send a copy, or have the leader replaced.
 *
 * The edge cannot see whether the leader is starting, the call is lost, or the leader hangs. These timelines show how it finds out.
 * In each, a put with a timeout of 5 s goes to a sleeping group whose three replicas are evicted. A cold start takes 400 ms.
 * A round trip takes 20 ms from the edge to the leader, and 40 ms to a follower, so a write without cold starts takes 60 ms.
 * test/routing/attempts/next-attempt.test.ts asserts the times of the decisions.
 *
 * **A healthy cold start**
 *
 *        0  The edge sends the write to the leader, and calls the followers so that they start too.
 *      370  The leader's minimum time ends. No replica has responded, so all may be starting, and the edge keeps waiting.
 *      440  The followers respond. The leader should start as fast, so the write will be _late_ at 400 + 60 + a margin of 100 = 560.
 *      460  The leader responds. The write was sent once.
 *
 * **A lost call**
 *
 *        0  The write is lost, so only the followers start. They respond at 440.
 *      560  The write is late. The edge sends a _hedge_, a copy of the write, which a follower relays. Only now does the leader start.
 *     1080  The hedge returns the result, after the cold start and three round trips. The leader stays.
 *
 * **A hanging leader**
 *
 *        0  The write gets no response. The followers respond at 440.
 *      560  The write is late, and the edge sends the hedge.
 *     1210  The hedge has had time for a cold start too: 560 + 400 + a margin of 250. The edge asks for a _takeover_:
 *           a follower campaigns, and executes the write if it wins.
 *
 * Other situations differ as follows (docs/internals/edge-rules.md, W1 to W3; raft-rules.md, E24; replica-rules.md, G10):
 *
 * - **A shorter timeout.** Below about 2.7 s, there is no time for two cold starts in sequence. If no replica has responded at 370, the
 *   leader gets a _ping_, an empty batch that starts it, and the takeover comes by 1140. Below 1.5 s, there is no takeover.
 * - **No takeover is possible**, as for a read, or if the leader is in memory. A late attempt gets up to seven hedges, 150 ms apart,
 *   directly and through followers. The followers get _leader checks_, which make them replace a leader that hangs.
 * - **No hedge is possible either.** A late read, such as that of an export, gets pings through two followers, and is repeated if one
 *   of them finds a relay. Otherwise, as for a large write, the route chooses its next target after `routeWaitMs`.
 *
 * The first attempt stays open in each case, and can still return the result.
 *
 * This file has no I/O and no clock. All times are in ms, and count from the moment at which the attempt was sent. Its rules can
 * cost time and money, but never safety, because write-safety.ts allows an attempt at any moment.
 */
import { maxColdStartMs, maxDelayMs } from "../../protocol/cold-starts.ts";
import type { ResponseTime } from "./response-time.ts";
import type { Target } from "./route.ts";

/** The limits on the hedges of one request. A share is a multiple of `contactTimeoutMs`, which is 500 ms by default. */
export const hedgeLimits = {
  total: 7,
  pauseShare: 0.3,
  /**
   * So many late requests of an isolate try the paths at once, as _scouts_. Their first three hedges fit into the isolate's budget. The
   * others follow on the first path that works.
   */
  maxScouts: 4,
  /** A scout keeps its turn for this long after each hedge, so a cancelled one soon loses it. */
  scoutShare: 1,
  /** The first hedges try different paths, so none of them waits for an earlier one. */
  first: 3,
  /**
   * A request has few connections, and its leader checks need some. So from the fourth hedge on, a new one cancels older ones
   * until only this many are open, itself included.
   */
  maxOpen: 2,
  /**
   * If a hedge is cancelled, the edge never learns whether it was applied, and cannot report `not_applied`. So the first hedges
   * stay open until a response can arrive. With three voters, the third takes the farthest relay. That is the only path if the link
   * between the two near regions is cut, and needs three long round trips: to the relay, to the leader, and for the commit. With
   * more voters, the leader checks need the connection of the third hedge. A read has no refusal to wait for, so its fourth hedge can leave earlier.
   */
  minLifetimeShares: (voters: number, isWrite: boolean): number[] =>
    voters > 3 ? [1, 2] : [1, isWrite ? 1.5 : 1, 1.5],
};

/**
 * The usual time of a takeover. A healthy leader may need a whole cold start, and then 140 ms to flush its entry and send it
 * to a follower.
 */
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
  /** Null unless the attempt is a direct read that can never get a hedge. */
  readonly pinging: PingFacts | null;
}

interface PingFacts {
  /** The next follower that should relay a ping; null without one. */
  readonly via: string | null;
  /** True if the isolate has found a relay since the attempt was sent. */
  readonly hasNewRelay: boolean;
}

export interface TakeoverFacts {
  /** When the leader got its first unanswered call: 0, or for example -300 if a read was sent 300 ms before the write. */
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
  /** True if the request may try further paths: see `GroupLoad.hasHedgeBudget` and `maxScouts`. */
  readonly hasBudget: boolean;
  /** The path on which the hedge of another request has just overtaken its attempt; null without one. It needs no budget. */
  readonly provenPath: string | null;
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

/** True if the timeout is at least 1.5 s, which leaves time to try something else after waiting for a whole cold start. */
const allowsColdStart = (timeoutMs: number): boolean => timeoutMs >= 1.5 * maxColdStartMs;

const waitUntil = (...times: number[]): Step => ({ type: "wait", untilMs: Math.min(...times) });

/** Returns what the request does at `nowMs`. After a wait, a ping or a hedge, the caller asks again with fresh facts. */
export function timeNextAttempt(situation: Situation): Step {
  const { nowMs, response, takeover, hedging, pinging } = situation;
  if (situation.isArriving) return waitUntil(nowMs + arrivalPollMs);
  if (takeover !== null) return stepBeforeTakeover(situation, takeover, response!);
  const leastMs = Math.min(response?.minWaitMs ?? 0, situation.attemptMs);
  const nextMs = Math.min(Math.max(routeWaitMs(situation), leastMs), situation.endMs);
  const orNextTarget = (untilMs = Infinity): Step =>
    nowMs < nextMs ? waitUntil(untilMs, nextMs) : { type: "nextTarget" };
  if (response === null) return orNextTarget();
  if (nowMs < response.minWaitMs) return orNextTarget(response.minWaitMs);
  // Cold starts still explain the wait. The route's next step would be a search for the leader, which wakes a sleeping group.
  // So wait until the attempt is late, even beyond `nextMs`, unless the request would end first.
  if (nowMs < response.lateMs)
    return response.lateMs < situation.endMs ? waitUntil(response.lateMs) : orNextTarget();
  if (pinging?.hasNewRelay) return { type: "nextTarget" };
  if (pinging?.via) return { type: "ping", via: pinging.via };
  if (hedging === null) return orNextTarget();

  // The attempt is late, but followers respond, and leader checks make them replace a leader that hangs. A search would only
  // disturb that. So the route waits beyond `nextMs` for as long as hedges can be sent.
  const { paths, hasBudget, provenPath, sent, pausedUntilMs, keptUntilMs } = hedging;
  if (nowMs < pausedUntilMs) return waitUntil(pausedUntilMs);
  const via = provenPath ?? (hasBudget ? paths[sent % paths.length]! : null);
  if (sent >= hedgeLimits.total || via === null) return orNextTarget();
  const cancels =
    sent < hedgeLimits.first ? 0 : Math.max(0, keptUntilMs.length + 1 - hedgeLimits.maxOpen);
  if (cancels > 0 && nowMs < keptUntilMs[cancels - 1]!) return waitUntil(keptUntilMs[cancels - 1]!);
  return { type: "hedge", via, cancels };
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
  // The next target may hang too. So an attempt gets only half of the remaining time, such as 400 of 800 ms.
  const halfMs = Math.min(attemptMs, Math.max(minRouteWaitMs, endMs / 2));
  const waitMs =
    askedAllMs !== null || target.kind === "empty" ? Math.min(halfMs, startedMs) : halfMs;
  // If the replicas are still starting, a search finds nothing sooner, uses up connections and wakes the group. So an attempt
  // that may need a cold start gets the whole 1,000 ms for it.
  return mayStart && allowsColdStart(timeoutMs) ? Math.max(waitMs, startedMs) : waitMs;
}

/**
 * Returns the next step for a write to a leader that may be evicted. That leader may be healthy, and only the call lost or the
 * link bad. So if there is time, the edge first calls it through a follower. A response to that call rules the takeover out.
 */
function stepBeforeTakeover(
  { nowMs, hedging }: Situation,
  takeover: NonNullable<Situation["takeover"]>,
  response: ResponseTime,
): Step {
  const { needsPing, relay } = takeover;
  const dueMs = timeTakeover(takeover, response);
  if (nowMs >= dueMs) return { type: "takeover" };
  if (nowMs < response.minWaitMs) return waitUntil(response.minWaitMs);
  // No replica has responded, and time is short. If the write was lost, the leader is not even starting, and a relayed call
  // would reach it only after the follower's own cold start. So a ping starts the leader now.
  if (needsPing && !allowsTwoStarts(takeover)) return { type: "ping" };
  if (relay === null || nowMs < relay.atMs) return waitUntil(dueMs, relay?.atMs ?? Infinity);
  // Some writes cannot be copied, for example because they are large or the isolate has used up its budget of hedges. The
  // follower then relays a ping, which also shows whether the leader is alive.
  const { via } = relay;
  return hedging?.hasBudget === true ? { type: "hedge", via, cancels: 0 } : { type: "ping", via };
}

/**
 * Returns the time at which a follower may relay a late write. If the link from the edge to the leader is bad, the follower that is
 * nearest to the edge may use the same link. So that follower waits, and a farther one gets the first chance.
 */
export const timeRelay = ({ lateMs }: ResponseTime, isNearest: boolean): number =>
  lateMs + (isNearest ? nearestRelayDelayMs : 0);

/** True if a takeover still fits after the cold starts of a relay and of the leader, one after the other. */
const allowsTwoStarts = ({ fittingMs }: TakeoverFacts): boolean => fittingMs >= maxTakeoverMs;

/** Returns the time at which the edge asks a follower to take over. */
function timeTakeover(
  facts: TakeoverFacts,
  { minWaitMs, lateMs, fastestStartMs }: ResponseTime,
): number {
  // Usually the leader gets 1,140 ms from its first call: if a read called it 300 ms before the write, the takeover is at 840.
  // But that read may have been lost. So the write itself gets at least the cold start of the fastest follower, up to 1,000
  // ms, plus 140 ms.
  const plainMs =
    takeoverAfterMs + Math.max(facts.calledMs, Math.min(0, fastestStartMs - maxColdStartMs));
  // With time to spare, postpone the takeover. If the write was lost, the leader's cold start begins only when the relayed
  // copy arrives. For example, a write that is late at 900 after cold starts of 700 ms gets its takeover at 900 + 700 + 250 =
  // 1850.
  if (allowsTwoStarts(facts))
    return Math.max(plainMs, Math.min(lateMs + fastestStartMs + maxDelayMs, maxTakeoverMs));
  // With a short timeout, an election at 1140 may end after the client has given up. So take over at the last moment that
  // fits, such as 800. If the write is not even late by then, hurrying cannot save it: keep the usual time, so that the
  // client's retry finds a new leader.
  const hurriedMs = Math.max(facts.fittingMs, lateMs, earliestMs(facts));
  return Math.max(minWaitMs, fits(facts, hurriedMs) ? Math.min(hurriedMs, plainMs) : plainMs);
}

/** However short the timeout is, the leader gets 640 ms from its first call, which allows for a cold start of 500 ms. */
const earliestMs = ({ calledMs }: TakeoverFacts): number =>
  calledMs + takeoverAfterMs - maxColdStartMs / 2;

/** True if a takeover at `atMs` can probably elect a leader and commit the write before the timeout. */
const fits = ({ fittingMs }: TakeoverFacts, atMs: number): boolean =>
  atMs <= fittingMs + fittingSlackMs;

/**
 * False if even the earliest takeover would miss the timeout, or if that timeout is so short that each slow start would move the
 * leader. The write then gets hedges and leader checks.
 */
export const hasTimeForTakeover = (facts: TakeoverFacts, timeoutMs: number): boolean =>
  allowsColdStart(timeoutMs) && fits(facts, earliestMs(facts));

/**
 * The time from which the followers get leader checks. late-calls.ts sends them, once for all requests that share a call.
 *
 * Usually they begin when the call is late. But they can wake the group, and a follower takes over only in a sleeping group. So if a
 * takeover is expected, they wait until 2250, when even the latest takeover has reached its follower.
 */
export const timeLeaderChecks = ({ lateMs }: ResponseTime, expectsTakeover: boolean): number =>
  Math.max(lateMs, expectsTakeover ? maxTakeoverMs + maxDelayMs : 0);
