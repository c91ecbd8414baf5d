/**
 * Waits for the attempts of one request, and sends their hedges and pings. Read the timelines in next-attempt.ts first.
 *
 * While an attempt has no response, a loop collects what the isolate knows, asks `timeNextAttempt` for a step, and performs it.
 * A wait can end early if there is news, such as the first response of a follower. The loop ends with the attempt, or when the route has to
 * choose another target.
 *
 * Two thresholds occur here. An attempt at the leader is _late_ when a commit and cold starts no longer explain the wait
 * (response-time.ts). A single call is _delayed_ at a fixed time, 250 ms after its round trip (calls/lateness.ts).
 */
import { isConfirmable } from "../../protocol/request-types.ts";
import { maxColdStartMs } from "../../protocol/cold-starts.ts";
import { systemNamespace } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import { canBeHedged } from "../calls/batchable.ts";
import { sendClientBatch } from "../calls/client-batch.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { nearestVoters } from "../calls/hedged-call.ts";
import { checksLateLeaders, dueMs, isLate, mayBeEvicted } from "../calls/lateness.ts";
import { announceNews, isStillOpen } from "../calls/news.ts";
import { emptyBatch, send } from "../calls/transport.ts";
import { isWrite, type RequestDraft } from "../../base/draft.ts";
import { perGroup } from "../known/known-group.ts";
import { Running } from "../known/running.ts";
import {
  mayTakeOverFrom,
  responseTimeOf,
  takeoverFactsOf,
  workingFollowers,
} from "./leader-facts.ts";
import {
  type HedgeFacts,
  hedgeLimits,
  type RouteFacts,
  type Situation,
  timeNextAttempt,
  timeRelay,
} from "./next-attempt.ts";
import type { RequestProgress } from "./progress.ts";
import type { ReplicaTarget, Target } from "./route.ts";

interface Hedge {
  readonly isDirect: boolean;
  /** The Unix time until which no other hedge replaces this one. */
  readonly keptUntilMs: number;
  readonly end: AbortController;
}

interface SentAttempt {
  /** Settles when the route need not wait any more. */
  readonly ended: Promise<unknown>;
  /** Is called after each wait that the attempt outlasts, so that its result still counts if the route moves on. */
  readonly leaveOpen: () => void;
  readonly sendHedge: (target: ReplicaTarget, signal: AbortSignal) => Promise<unknown>;
}

/** Beside the attempt and a direct ping, two relayed pings leave one of a request's five connections to a leader check (W4). */
const maxPingedRelays = 2;

type RouteStep = "takeover" | "nextTarget";

/**
 * The Unix time of the last ping on each path. Many requests of an isolate can wait for the same leader, so together they send
 * at most one ping a second on a path.
 */
const pingedOf = perGroup(() => new Map<string, number>());

/** The requests that try paths with their hedges, and the last hedge that has overtaken its attempt. */
const scoutingOf = perGroup(() => ({
  scouts: new Running(),
  proof: { replica: "", via: "", atMs: -Infinity },
}));

const leaderIn = (target: Target): string | null =>
  target.kind === "leader" || target.kind === "guess" ? target.replica : null;

export class AttemptSchedule {
  readonly #group: ReplicaGroupClient;
  readonly #progress: RequestProgress;
  readonly #draft: RequestDraft;
  /** In the order of `keptUntilMs`. */
  #open: Hedge[] = [];
  #sentCount = 0;
  #pausedUntilMs = 0;
  #isRefused = false;
  /** Ends the direct pings of the present attempt; null without one. */
  #directPing: AbortController | null = null;
  /** Ends the relayed pings of the present attempt; null without one. */
  #relayedPings: AbortController | null = null;
  /** A request relays one call before a takeover, and asks for one takeover. */
  #hasRelayed = false;
  #hasTakenOver = false;
  /** The followers that were to relay the pings of the present attempt; null if that attempt has a relay itself. */
  #pingedRelays: Set<string> | null = null;
  /** The target of the last attempt for which a hedge was due; null without one. */
  #lateTarget: Target | null = null;
  /** Null unless this request is a scout. */
  #endScouting: (() => void) | null = null;
  #lastHedgeMs = -Infinity;

  constructor(group: ReplicaGroupClient, progress: RequestProgress, draft: RequestDraft) {
    this.#group = group;
    this.#progress = progress;
    this.#draft = draft;
  }

  routeFactsOf(target: Target): RouteFacts {
    const [group, draft, { deadline, attemptMs }] = [this.#group, this.#draft, this.#progress];
    const asksAll =
      target.kind === "leader" &&
      !isWrite(draft) &&
      isConfirmable(draft) &&
      group.known.load.mayHedge;
    const askedAllMs = asksAll ? dueMs(group, target.replica, "delayed") : null;
    const needed = group.voters.filter(({ id }) => asksAll || id === leaderIn(target));
    const mayStart =
      target.kind === "empty" ||
      (checksLateLeaders(group) && needed.some(({ id }) => mayBeEvicted(group, id)));
    const { leftMs: endMs, wholeMs: timeoutMs } = deadline;
    return { target, endMs, timeoutMs, attemptMs, askedAllMs, mayStart };
  }

  /**
   * Waits for an attempt that has just been sent. Returns null if it ends in time. Otherwise returns the route's next step,
   * and the attempt stays open.
   */
  async follow(route: RouteFacts, attempt: SentAttempt): Promise<RouteStep | null> {
    try {
      const step = await this.#follow(route, attempt);
      // A relayed ping can only help an attempt that is still open.
      if (step === null) this.#relayedPings?.abort();
      return step;
    } finally {
      // If the leader hangs, so does its ping. Cancel it, because the next step, such as a creation, may need all connections.
      this.#directPing?.abort();
      this.#directPing = this.#relayedPings = null;
    }
  }

  async #follow(route: RouteFacts, attempt: SentAttempt): Promise<RouteStep | null> {
    const [group, { target }] = [this.#group, route];
    const leader = leaderIn(target);
    let sentMs = Date.now();
    this.#hasTakenOver ||= target.kind === "takeover";
    this.#pingedRelays =
      leader !== null && group.health.relayTo(leader) === null ? new Set() : null;
    // The request is creating a namespace, and now records it in the registry. If the namespace's replica in the region of the
    // registry's leader has not responded, that leader probably hangs too (`registryOf`). So take over without waiting a
    // second time.
    const isInLeftOutRegion =
      leader !== null && group.namespace === systemNamespace && group.health.isLeftOut(leader);
    if (isInLeftOutRegion && this.#mayTakeOver && mayTakeOverFrom(group, leader)) return "takeover";
    for (let isFirst = true; ; isFirst = false) {
      const situation = this.#situationOf(route, sentMs, isFirst);
      const { nowMs, response, hedging } = situation;
      const step = timeNextAttempt(situation);
      if (hedging !== null && nowMs >= response!.lateMs) this.#lateTarget = target;
      if (step.type === "wait") {
        const waitMs = Math.ceil(step.untilMs - nowMs);
        const waiting = isFirst
          ? isLate(attempt.ended, waitMs)
          : isStillOpen(group, attempt.ended, waitMs);
        if (!(await waiting)) return null;
        // If the clock was set back during the wait, move `sentMs` back too, so that the age of the attempt never shrinks.
        sentMs = Math.min(sentMs, Date.now() - nowMs);
        attempt.leaveOpen();
      } else if (step.type === "ping") this.#ping(leader!, step.via);
      else if (step.type === "hedge") this.#hedge(hedging!, step, attempt);
      else return step.type;
    }
  }

  /** Stops further hedges after a refusal that each copy would get too, for example because the write's floor is too old. */
  noteRefusal(): void {
    this.#isRefused = true;
  }

  /**
   * Records which attempt has returned the first result. If that attempt was late and still beat its hedges, the leader is
   * slow and no call was lost. When that keeps happening, the isolate stops sending hedges (W3). If a hedge was faster, the other late
   * requests take its path.
   */
  noteFirstResult(target: Target): void {
    const { known } = this.#group;
    if (target === this.#lateTarget) known.load.noteLateResult();
    if (target.kind !== "hedge") return;
    scoutingOf(known).proof = { ...target, atMs: Date.now() };
    announceNews(this.#group);
  }

  /**
   * Cancels the direct hedges when the request ends. Relayed hedges continue: their relay has its own timeout, and a response
   * shows the isolate a working path for later requests.
   */
  end(): void {
    this.#endScouting?.();
    for (const { end, isDirect } of this.#open) if (isDirect) end.abort();
  }

  get #mayTakeOver(): boolean {
    return this.#progress.isWrite && !this.#hasTakenOver;
  }

  #ping(leader: string, via: string | undefined): void {
    const group = this.#group;
    const { deadline } = this.#progress;
    const { signal } = (this.#directPing ??= new AbortController());
    this.#hasRelayed ||= via !== undefined;
    const isFurtherRelay = (this.#pingedRelays?.size ?? 0) > 0;
    if (via !== undefined) this.#pingedRelays?.add(via);
    const pinged = pingedOf(group.known);
    if (Math.abs(Date.now() - (pinged.get(via ?? leader) ?? -Infinity)) < maxColdStartMs) return;
    pinged.set(via ?? leader, Date.now());
    // Even the first relayed ping is also sent directly, because a direct response shows that later calls need no relay. Only a
    // relayed response rules the takeover out: a leader that responds to the edge may still be cut off from its followers.
    const direct = isFurtherRelay || send(group, emptyBatch(leader, deadline.until(signal)));
    const limit = deadline.until((this.#relayedPings ??= new AbortController()).signal);
    const relayed = via && sendClientBatch(group, leader, [], limit, { via });
    group.request.waitUntil(Promise.allSettled([direct, relayed]));
  }

  #hedge(
    { paths, provenPath }: HedgeFacts,
    { via, cancels }: { via: string; cancels: number },
    { sendHedge }: SentAttempt,
  ): void {
    const [group, replica] = [this.#group, paths[0]!];
    const { contactTimeoutMs } = group.settings;
    for (const { end } of this.#open.splice(0, cancels)) end.abort();
    if (provenPath === null) {
      group.known.load.noteHedge();
      this.#endScouting?.();
      const turn = new Deadline(hedgeLimits.scoutShare * contactTimeoutMs);
      this.#endScouting = scoutingOf(group.known).scouts.add(turn);
    }
    // The hedge shows the other requests as much as their ping would.
    if (via !== replica) pingedOf(group.known).set(via, Date.now());
    this.#lastHedgeMs = Date.now();
    const shares = hedgeLimits.minLifetimeShares(group.voters.length, this.#progress.isWrite);
    const firstMs = (shares[this.#sentCount] ?? 0) * contactTimeoutMs;
    const keptUntilMs = Date.now() + Math.max(firstMs, dueMs(group, via, "delayed"));
    const hedge = { keptUntilMs, end: new AbortController(), isDirect: via === replica };
    this.#pausedUntilMs = Date.now() + hedgeLimits.pauseShare * contactTimeoutMs;
    this.#sentCount++;
    this.#hasRelayed ||= !hedge.isDirect;
    this.#open = [...this.#open, hedge].sort((a, b) => a.keptUntilMs - b.keptUntilMs);
    const close = (): void => void (this.#open = this.#open.filter((each) => each !== hedge));
    sendHedge({ kind: "hedge", replica, via }, hedge.end.signal).then(close, close);
  }

  #situationOf(route: RouteFacts, sentMs: number, isFirst: boolean): Situation {
    const [group, { target }] = [this.#group, route];
    const leader = checksLateLeaders(group) ? leaderIn(target) : null;
    const isRead = !this.#progress.isWrite && target.kind !== "batcher";
    return {
      ...route,
      nowMs: Date.now() - sentMs,
      isArriving: !isFirst && isRead && group.health.isSending(target.replica, sentMs),
      response:
        leader === null ? null : responseTimeOf(group, group.known.leader.id ?? leader, sentMs),
      takeover: leader !== null && this.#mayTakeOver ? this.#takeoverFacts(leader, sentMs) : null,
      hedging: leader === null || isFirst ? null : this.#hedgeFacts(leader, sentMs),
      pinging: leader !== null && isRead && !isFirst ? this.#pingFacts(leader) : null,
    };
  }

  #pingFacts(leader: string): Situation["pinging"] {
    const [group, pinged] = [this.#group, this.#pingedRelays];
    const { known, health } = group;
    if (pinged === null || canBeHedged(this.#draft)) return null;
    if (known.leader.id !== leader || known.load.explainsDelays) return null;
    const relays = workingFollowers(group, leader).slice(0, maxPingedRelays);
    return {
      via: relays.find((id) => !pinged.has(id)) ?? null,
      hasNewRelay: health.relayTo(leader) !== null,
    };
  }

  #takeoverFacts(leader: string, sentMs: number): Situation["takeover"] {
    const group = this.#group;
    const { health, known, voters } = group;
    const facts = takeoverFactsOf(group, leader, sentMs, this.#progress.deadline);
    if (facts === null) return null;
    // Any other open call starts the leader as well as a ping would. `waitingMs` does not count writes, so 0 means that no
    // read or empty batch is waiting for the leader.
    const isOnlyCall = this.#directPing === null && health.waitingMs(leader) === 0;
    const needsPing = isOnlyCall && !voters.some(({ id }) => health.isInMemory(id));
    if (this.#hasRelayed || known.leader.id !== leader) return { ...facts, needsPing, relay: null };
    // Choose the follower that may relay first. For a follower that has not responded yet, that time is infinite.
    const [relay = null] = workingFollowers(group, leader)
      .map((via, i) => ({
        via,
        atMs: timeRelay(responseTimeOf(group, leader, sentMs, [via]), i === 0),
      }))
      .filter(({ atMs }) => atMs < Infinity)
      .sort((a, b) => a.atMs - b.atMs);
    return { ...facts, needsPing, relay };
  }

  #hedgeFacts(replica: string, sentMs: number): HedgeFacts | null {
    const [group, progress] = [this.#group, this.#progress];
    const { known, health, clientRegion } = group;
    // A hedge makes a write ambiguous, which matters if the namespace may not exist. Without a group, the write would then
    // have to create the namespace. After a deletion, a lost hedge could forbid it to create the namespace again (W2). So
    // neither case gets hedges.
    if (known.leader.presence !== "group" || (progress.isWrite && known.leader.isDeleted))
      return null;
    // The isolate may know no leader. A write was then sent to the likely leader, so its hedges go there too. A read can begin
    // at any voter, so its target says nothing about the leader, and it gets no hedge.
    const leader = known.leader.id ?? (progress.isWrite ? replica : null);
    if (leader === null || this.#isRefused || !progress.hasTime() || !canBeHedged(this.#draft))
      return null;
    const relays = nearestVoters(group, clientRegion).filter(
      (id) => id !== leader && health.hasRespondedSince(id, sentMs) && !health.isUnreachable(id),
    );
    // No follower has responded since the attempt was sent. Probably all replicas are far or overloaded, and a hedge would
    // only add load.
    if (relays.length === 0) return null;
    const { scouts, proof } = scoutingOf(known);
    const mayScout = this.#endScouting !== null || !scouts.exceeds(hedgeLimits.maxScouts - 1);
    const isProven = proof.replica === leader && proof.atMs > Math.max(sentMs, this.#lastHedgeMs);
    return {
      paths: [leader, ...relays],
      hasBudget: mayScout && known.load.hasHedgeBudget,
      provenPath: isProven && known.load.mayHedge ? proof.via : null,
      sent: this.#sentCount,
      pausedUntilMs: this.#pausedUntilMs - sentMs,
      keptUntilMs: this.#open.map(({ keptUntilMs }) => keptUntilMs - sentMs),
    };
  }
}
