/**
 * Hands a write to the nearest follower if a sleeping leader has had no response after a cold start. That follower _takes over_: it
 * campaigns, and executes the write (docs/internals/raft-rules.md, G10). So the write waits where the election ends.
 *
 * One lost call, or a bad link, must not move a leader. So another follower first relays one call to it: a hedge of the write
 * (attempts/next-attempt.ts), or an empty batch if the write gets none. The leader's response rules the takeover out.
 */
import { maxColdStartMs } from "../../../protocol/cold-starts.ts";
import { systemNamespace } from "../../../protocol/limits.ts";
import type { RequestProgress } from "../attempts/progress.ts";
import type { ReplicaTarget } from "../attempts/route.ts";
import { sendClientBatch } from "../calls/client-batch.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { nearestVoters } from "../calls/hedged-call.ts";
import { mayTakeOverFrom, relayBeforeTakeover } from "../discovery/late-calls.ts";

/** After this time, the entry of a leader that has only been starting has reached the followers, in ms. */
const takeoverAfterMs = maxColdStartMs + 140;

export class Takeover {
  readonly #group: ReplicaGroupClient;
  readonly #progress: RequestProgress;
  #hasAsked = false;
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

  /** To be called while a write without hedges is late. */
  askThroughRelay(leader: string): void {
    const group = this.#group;
    if (this.#hasAsked || group.known.leader.id !== leader || !this.#appliesTo(leader)) return;
    const via = relayBeforeTakeover(group, leader);
    if (via === null) return;
    this.#hasAsked = true;
    const asking = sendClientBatch(group, leader, [], this.#progress.deadline, { via });
    group.request.waitUntil(asking.catch(() => null));
  }

  /** Returns the follower that takes over after a failed attempt at a replica; null if the route must search. */
  targetAfter(leader: string, wasLate: boolean): ReplicaTarget | null {
    const replica = nearestVoters(this.#group, this.#group.clientRegion).find(
      (id) => id !== leader,
    );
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
}
