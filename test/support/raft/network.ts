import type { Message } from "../../../src/raft/messages.ts";
import type { NodeId } from "../../../src/raft/types.ts";

/**
 * The messages in transit, in the order of sending. It delivers nothing by itself, and loses
 * messages only across a partition.
 */
export class Network {
  #inFlight: Message[] = [];
  #groups: readonly (readonly NodeId[])[] = [];
  #muted: NodeId | null = null;

  get inFlight(): readonly Message[] {
    return this.#inFlight;
  }

  send(message: Message): void {
    if (!this.isCut(message.from, message.to)) this.#inFlight.push(message);
  }

  /** Removes and returns the messages that `wanted` selects. */
  take(wanted: (message: Message) => boolean): Message[] {
    const taken = this.#inFlight.filter(wanted);
    this.#inFlight = this.#inFlight.filter((message) => !taken.includes(message));
    return taken;
  }

  /**
   * Restricts new messages to the members of a common group; a replica may be in several. Messages
   * in transit still arrive. Without groups everything passes.
   */
  partition(groups: readonly (readonly NodeId[])[]): void {
    this.#groups = groups;
  }

  /** Loses all new messages from this replica, which still receives those of the others. */
  mute(node: NodeId | null): void {
    this.#muted = node;
  }

  isCut(from: NodeId, to: NodeId): boolean {
    if (from === this.#muted) return true;
    if (this.#groups.length === 0) return false;
    return !this.#groups.some((group) => group.includes(from) && group.includes(to));
  }
}
