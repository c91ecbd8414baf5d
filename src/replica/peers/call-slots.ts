import type { NodeId } from "../../raft/types.ts";

/** A hanging peer gets one call with the full timeout, and a short one that notices its return sooner. */
const maxCallsPerHangingPeer = 2;

/** No hanging peer gets a second call while they have this many together. */
const maxCallsOfHangingPeers = 4;

/** The place of one call among those in flight. */
export interface CallSlot {
  /** True if the call must time out early, because another one to this peer has the full timeout. */
  readonly isShort: boolean;
  /** To be called once, when the call has ended. */
  readonly release: (hasTimedOut: boolean) => void;
}

/**
 * Limits the calls in flight. An object has six connections (developers.cloudflare.com/workers/platform/limits,
 * 2026), and further calls wait for one. If hanging peers occupied all of them, a leader would not reach
 * the others, and lose its quorum after each election.
 */
export class CallSlots {
  readonly #maxCallsPerPeer: number;
  readonly #inFlight = new Map<NodeId, number>();
  /** Peers with a call in flight that has the full timeout. */
  readonly #withFullTimeout = new Set<NodeId>();
  /** Peers that have not been heard since a call with the full timeout has timed out. */
  readonly #hanging = new Set<NodeId>();

  constructor(maxCallsPerPeer: number) {
    this.#maxCallsPerPeer = maxCallsPerPeer;
  }

  /** Returns null if the call must not be made. */
  take(peer: NodeId, isHeartbeat: boolean): CallSlot | null {
    if (this.#callsTo(peer) >= this.#limitOf(peer)) return null;
    const isShort = this.#withFullTimeout.has(peer) && (isHeartbeat || this.#hanging.has(peer));
    if (!isShort) this.#withFullTimeout.add(peer);
    this.#inFlight.set(peer, this.#callsTo(peer) + 1);
    const release = (hasTimedOut: boolean): void => {
      this.#inFlight.set(peer, this.#callsTo(peer) - 1);
      if (isShort) return;
      this.#withFullTimeout.delete(peer);
      if (hasTimedOut) this.#hanging.add(peer);
    };
    return { isShort, release };
  }

  /** To be called for each request and each response of a peer. */
  heard(peer: NodeId): void {
    this.#hanging.delete(peer);
  }

  #limitOf(peer: NodeId): number {
    if (!this.#hanging.has(peer)) return this.#maxCallsPerPeer;
    const calls = [...this.#hanging].reduce((sum, each) => sum + this.#callsTo(each), 0);
    return calls < maxCallsOfHangingPeers ? maxCallsPerHangingPeer : 1;
  }

  #callsTo(peer: NodeId): number {
    return this.#inFlight.get(peer) ?? 0;
  }
}
