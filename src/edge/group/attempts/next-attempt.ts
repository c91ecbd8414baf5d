/**
 * Decides when the next attempt of a request is sent while the present one has no response, and names the reason
 * (docs/internals/raft-rules.md, W2 and W3). The next attempt is one of these:
 *
 * - A _hedge_: the same request to the leader once more, directly or through a relay.
 * - The next target of the route, once the time for this target is over and hedges are of no use.
 *
 * The function has no I/O and no clock: schedule.ts collects its facts. Its rules can cost time and money, but never safety,
 * because write-safety.ts allows an attempt at any moment.
 */

/** The pause after each hedge of a request, as a share of `contactTimeoutMs`. A request gets no further hedges. */
const hedgePauses = [0.3, 0.3, 0.3, 0.3, 0.4, 0.4, 0.4];

/** The pause before a hedge that cannot be sent yet is considered again, in the same unit. */
const retryPause = 0.1;

/** So many hedges try different paths, so none of them waits for an earlier one. */
const firstHedges = 3;

/** The most open hedges after those. The leader checks of the request need connections too. */
const maxOpenHedges = 2;

export type Situation = JustSent | Unanswered;

interface JustSent {
  readonly stage: "sent";
  /** The time for which the route waits for this target, in ms. */
  readonly leftMs: number;
  /** The time until the attempt is late, in ms; null if nothing depends on that. */
  readonly untilLateMs: number | null;
  /** The time that voters may need to start, in ms. */
  readonly coldStartMs: number;
}

interface Unanswered {
  readonly stage: "unanswered";
  /** The time for which the route still waits for this target, in ms. */
  readonly leftMs: number;
  readonly contactTimeoutMs: number;
  /** True for a read whose replica is sending a large response. A second copy would only slow it. */
  readonly isArriving?: boolean;
  /** Null if the attempt gets no hedges. */
  readonly hedging: HedgeFacts | null;
}

export interface HedgeFacts {
  /** See `lateAfterMs`. */
  readonly isLate: boolean;
  /** True for a write to a namespace that is known to be deleted. */
  readonly isWriteToDeleted: boolean;
  /** True for a guess, until a replica has shown that there is a group. */
  readonly mayLackGroup: boolean;
  readonly leader: string | null;
  /** The other voters that have responded since the attempt was sent, nearest first. */
  readonly relays: readonly string[];
  /** True while a cold start of the leader, or of the followers of a write, explains the delay. */
  readonly mayBeStarting: boolean;
  /** Null unless a follower takes over when the time for this target is over. See `relayBeforeTakeover`. */
  readonly takeover: { readonly relay: string | null } | null;
  /** True once an attempt has had a refusal that a hedge would get too. */
  readonly isRefused: boolean;
  /** See `RequestProgress.hasTime`. */
  readonly hasTime: boolean;
  /** See `GroupLoad.hasHedgeBudget`. */
  readonly hasBudget: boolean;
  /** The hedges of the request: all so far, the open ones, and those of them that are late themselves. */
  readonly hedges: { readonly sent: number; readonly open: number; readonly late: number };
}

/** The reason why no attempt is sent now. */
export type WaitReason =
  | "gets no hedges"
  | "not late"
  | "response is arriving"
  | "cold start"
  | "deleted namespace"
  | "group unknown"
  | "leader unknown"
  | "no other voter responds"
  | "refused"
  | "takeover is next"
  | "all hedges sent"
  | "no time"
  | "too many open hedges"
  | "no budget"
  | "just hedged";

export interface Step {
  /** The hedge to send now. `via` is the leader itself for a direct call. */
  readonly hedge?: { readonly leader: string; readonly via: string };
  /** The number of late hedges to cancel first. */
  readonly cancels?: number;
  /** The time until the next step, in ms; null if the route chooses its next target now. */
  readonly waitMs: number | null;
  readonly reason: WaitReason;
}

export function timeNextAttempt(situation: Situation): Step {
  const { leftMs } = situation;
  if (situation.stage === "sent") {
    const { untilLateMs, coldStartMs } = situation;
    if (untilLateMs === null) return { waitMs: leftMs, reason: "gets no hedges" };
    const reason = coldStartMs > untilLateMs ? "cold start" : "not late";
    return { waitMs: Math.min(leftMs, Math.max(untilLateMs, coldStartMs)), reason };
  }
  const { hedging, contactTimeoutMs } = situation;
  const pauseMs = retryPause * contactTimeoutMs;
  if (situation.isArriving === true) return { waitMs: pauseMs, reason: "response is arriving" };
  const waitMs = leftMs > 0 ? Math.min(leftMs, pauseMs) : null;
  if (hedging === null) return { waitMs, reason: "gets no hedges" };
  const reason = reasonAgainstHedge(hedging);
  if (reason !== null) return { waitMs, reason };

  // One relayed hedge passes a lost call and a bad link, so that neither moves the leader. It must not delay the takeover.
  if (hedging.takeover !== null) {
    const { relay } = hedging.takeover;
    if (waitMs === null || relay === null || hedging.hedges.sent > 0)
      return { waitMs, reason: "takeover is next" };
    if (!hedging.hasBudget) return { waitMs, reason: "no budget" };
    return { hedge: { leader: hedging.leader!, via: relay }, waitMs, reason: "just hedged" };
  }
  // While hedges reach the leader's group, the route waits beyond its time: a search would only disturb the replacement of that leader.
  const { sent, open, late } = hedging.hedges;
  const excess = sent < firstHedges ? 0 : Math.max(0, open + 1 - maxOpenHedges);
  const cancels = Math.min(excess, late);
  if (cancels < excess) return { cancels, waitMs: pauseMs, reason: "too many open hedges" };
  if (!hedging.hasBudget) return { cancels, waitMs, reason: "no budget" };
  const leader = hedging.leader!;
  const paths = [leader, ...hedging.relays];
  const hedge = { leader, via: paths[sent % paths.length]! };
  return { hedge, cancels, waitMs: hedgePauses[sent]! * contactTimeoutMs, reason: "just hedged" };
}

function reasonAgainstHedge(facts: HedgeFacts): WaitReason | null {
  if (!facts.isLate) return "not late";
  // A lost hedge would make the write ambiguous, and it could then fail to create its namespace again.
  if (facts.isWriteToDeleted) return "deleted namespace";
  // Without a group, a hedge would turn a write that stores nothing into one that has to create the namespace.
  if (facts.mayLackGroup) return "group unknown";
  if (facts.leader === null) return "leader unknown";
  // All replicas are far or overloaded then.
  if (facts.relays.length === 0) return "no other voter responds";
  if (facts.mayBeStarting) return "cold start";
  if (facts.isRefused) return "refused";
  if (facts.hedges.sent === hedgePauses.length) return "all hedges sent";
  return facts.hasTime ? null : "no time";
}
