/**
 * Hands a write to the nearest follower if a sleeping leader has had no response after a cold start. That follower _takes over_: it
 * campaigns, and executes the write (docs/internals/raft-rules.md, G10). So the write waits where the election ends.
 *
 * One lost call must not move a leader. So another follower, the _witness_, probes a late leader first. If the leader responds,
 * the isolate knows that it is in memory, and the write gets hedges instead.
 */
import { maxColdStartMs } from "../../../protocol/cold-starts.ts";
import { systemNamespace } from "../../../protocol/limits.ts";
import type { RequestProgress } from "../attempts/progress.ts";
import type { ReplicaTarget } from "../attempts/route.ts";
import { sendClientBatch } from "../calls/client-batch.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { nearestVoters } from "../calls/hedged-call.ts";
import { mayBeEvicted } from "../calls/lateness.ts";
import { mayTakeOverFrom } from "../discovery/late-calls.ts";

/** After this time, the entry of a leader that has only been starting has reached the followers, in ms. */
const takeoverAfterMs = maxColdStartMs + 140;

/** A healthy write ends within this time after the response of a follower that has started as fast as the leader, in ms. */
const headStartMs = 150;

export class Takeover {
  readonly #group: ReplicaGroupClient;
  readonly #progress: RequestProgress;
  #hasWitness = false;
  #isUsed = false;

  constructor(group: ReplicaGroupClient, progress: RequestProgress) {
    this.#group = group;
    this.#progress = progress;
  }

  /** Returns the time for which the route waits for a target, in ms; null if no takeover decides that. */
  waitMsFor({ replica, takeOver }: ReplicaTarget): number | null {
    if (takeOver === true) return maxColdStartMs;
    if (!this.#appliesTo(replica)) return null;
    return this.#isInLateRegion(replica)
      ? 0
      : Math.min(takeoverAfterMs, 1.2 * this.#progress.attemptMs);
  }

  /** To be called while an attempt at a replica is late. */
  askWitness(leader: string): void {
    const group = this.#group;
    if (this.#hasWitness || group.known.leader.id !== leader || !this.#appliesTo(leader)) return;
    const followers = this.#followersOf(leader);
    // A follower that has called its leader does not take over.
    const [first, witness = first] = followers;
    const hasHeadStart = (id: string): boolean =>
      !mayBeEvicted(group, id) && Date.now() - group.health.startedMs(id) >= headStartMs;
    if (witness === undefined || !followers.some(hasHeadStart)) return;
    this.#hasWitness = true;
    const limit = this.#progress.deadline.within(takeoverAfterMs);
    const flags = { findLeader: true, probeLeader: true };
    group.request.waitUntil(sendClientBatch(group, witness, [], limit, flags).catch(() => null));
  }

  /** Returns the follower that takes over after a failed attempt at a replica; null if the route must search. */
  targetAfter(leader: string, wasLate: boolean): ReplicaTarget | null {
    const [replica] = this.#followersOf(leader);
    const isOverdue = wasLate || this.#isInLateRegion(leader);
    const isDue = isOverdue && this.#group.known.leader.id === leader && this.#appliesTo(leader);
    if (!isDue || replica === undefined) return null;
    this.#isUsed = true;
    return { replica, takeOver: true };
  }

  #appliesTo(leader: string): boolean {
    return this.#progress.isWrite && !this.#isUsed && mayTakeOverFrom(this.#group, leader);
  }

  /** True for a replica of the registry in a region where a new namespace has already waited in vain (`registryOf`). */
  #isInLateRegion(id: string): boolean {
    return this.#group.namespace === systemNamespace && this.#group.health.isUnreachable(id);
  }

  #followersOf(leader: string): string[] {
    return nearestVoters(this.#group, this.#group.clientRegion).filter((id) => id !== leader);
  }
}
