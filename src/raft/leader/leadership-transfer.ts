/**
 * Transfers the leadership: waits until the target's log is complete, then sends TimeoutNow
 * (thesis, 3.10; docs/internals/raft-rules.md, T1 to T5). Also checks periodically whether a voter in a
 * preferred region should lead.
 *
 * At most one transfer is in progress. The leader drops proposals meanwhile, so that the target can
 * catch up. A transfer therefore ends after `electionMinMs`; otherwise a target that is down would
 * block all writes.
 */

import type { Context } from "../context.ts";
import { includesMember, memberRegion } from "../membership.ts";
import type { Progress } from "./progress.ts";
import type { SendBarrier } from "./send-barrier.ts";
import type { NodeId } from "../types.ts";

interface Transferee {
  readonly node: NodeId;
  /** The time at which the transfer is given up. */
  readonly deadlineMs: number;
  /** True if the follower has been told to campaign. */
  isTimeoutNowSent: boolean;
}

/** The leadership transfer in progress, and the times at which the next ones may begin. */
export class LeadershipTransfer {
  readonly #context: Context;
  readonly #followers: ReadonlyMap<NodeId, Progress>;
  readonly #barrier: SendBarrier;
  #transferee: Transferee | null = null;
  /** The time of the next check for a voter in a preferred region. */
  #preferenceCheckMs: number;
  /** The earliest time of the next `transferToBest`. */
  #nextTransferMs: number;
  #hasCheckedPreference = false;

  constructor(context: Context, followers: ReadonlyMap<NodeId, Progress>, barrier: SendBarrier) {
    this.#barrier = barrier;
    this.#context = context;
    this.#followers = followers;
    this.#preferenceCheckMs = context.nowMs + context.config.peerTimeoutMs;
    this.#nextTransferMs = context.nowMs;
  }

  /** The target of the current transfer; null if there is none. */
  get transferee(): NodeId | null {
    return this.#transferee?.node ?? null;
  }

  /**
   * Begins a transfer, by default to the eligible voter in the best region. It ends after an
   * election timeout. Repeated requests for the same target do not extend it, because no proposals
   * are accepted meanwhile.
   */
  begin(to: NodeId | null = this.#bestTransferee): void {
    if (to === null || to === this.transferee || !this.#isEligible(to)) return;
    const { nowMs, config } = this.#context;
    this.#transferee = {
      node: to,
      deadlineMs: nowMs + config.electionMinMs,
      isTimeoutNowSent: false,
    };
    this.maybeSendTimeoutNow();
  }

  /**
   * Transfers the leadership to any eligible voter. Tries at most once in `peerTimeoutMs`, because
   * every attempt interrupts proposals.
   */
  transferToBest(): void {
    const { nowMs, config } = this.#context;
    if (this.#transferee !== null || nowMs < this.#nextTransferMs) return;
    this.begin();
    // No voter is eligible until it has responded, as after a restart.
    if (this.transferee !== null) this.#nextTransferMs = nowMs + config.peerTimeoutMs;
  }

  checkDeadlines(): void {
    const { nowMs } = this.#context;
    if (this.#transferee !== null && nowMs >= this.#transferee.deadlineMs) this.#transferee = null;
    if (this.#transferee === null && nowMs >= this.#preferenceCheckMs) this.#checkPreference();
  }

  /** TimeoutNow may have been lost. It is sent again after the node's next response. */
  reportUnreachable(node: NodeId): void {
    if (this.#transferee?.node === node) this.#transferee.isTimeoutNowSent = false;
  }

  /** Sends TimeoutNow once the target has the whole log. */
  maybeSendTimeoutNow(): void {
    const transferee = this.#transferee;
    if (transferee === null || transferee.isTimeoutNowSent) return;
    const { config, log, term } = this.#context;
    const { node } = transferee;
    if ((this.#followers.get(node)?.matchIndex ?? 0) < log.last.index) return;
    transferee.isTimeoutNowSent = true;
    const { last } = log;
    this.#barrier.send({ type: "timeoutNowRequest", from: config.id, to: node, term, last });
  }

  /** Restarts the interval until the next preference check. */
  postponePreferenceCheck(): void {
    this.#preferenceCheckMs = this.#context.nowMs + this.#context.config.peerTimeoutMs;
    this.#hasCheckedPreference = false;
  }

  /**
   * True if no voter is preferred, or a transfer to it has been tried. A degraded voter gets the time to recover and a
   * further check, since a quiescent leader would never yield to it.
   *
   * @param idleMs the time since the last activity.
   */
  isPreferenceSettled(idleMs: number): boolean {
    if (this.#hasCheckedPreference || idleMs > 2 * this.#context.config.peerTimeoutMs) return true;
    return !this.#transferees.some((node) => this.#isPreferred(node));
  }

  #checkPreference(): void {
    this.postponePreferenceCheck();
    const preferred = this.#transferees.filter((node) => this.#isPreferred(node));
    const healthy = preferred.find((node) => this.#isHealthy(node));
    this.#hasCheckedPreference =
      healthy !== undefined || !this.#context.degradedPeers.some((node) => this.#isPreferred(node));
    if (healthy !== undefined) this.begin(healthy);
  }

  /** True if a voter is in a better region than this leader. */
  #isPreferred(node: NodeId): boolean {
    return this.#rankOf(node) < this.#rankOf(this.#context.config.id);
  }

  #isHealthy(node: NodeId): boolean {
    return !this.#context.degradedPeers.includes(node);
  }

  get #bestTransferee(): NodeId | null {
    const transferees = this.#transferees;
    return transferees.find((node) => this.#isHealthy(node)) ?? transferees[0] ?? null;
  }

  /** The eligible voters that have all committed entries, the best region first. */
  get #transferees(): NodeId[] {
    const { commitIndex } = this.#context.log;
    return [...this.#followers]
      .filter(([node, { matchIndex }]) => this.#isEligible(node) && matchIndex >= commitIndex)
      .map(([node]) => node)
      .sort((a, b) => this.#rankOf(a) - this.#rankOf(b));
  }

  /**
   * Excludes followers that could not take over in time, voters that are being removed, and
   * diverged replicas, which may not campaign.
   */
  #isEligible(node: NodeId): boolean {
    const { voters } = this.#context.log.configuration;
    const follower = this.#followers.get(node);
    return (
      includesMember(voters, node) &&
      follower?.state === "replicate" &&
      follower.divergedIndex === null
    );
  }

  #rankOf(node: NodeId): number {
    const { config, log } = this.#context;
    return config.leaderPreferences.get(memberRegion(log.configuration, node) ?? "") ?? Infinity;
  }
}
