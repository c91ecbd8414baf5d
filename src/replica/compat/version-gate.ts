/**
 * Tells whether a leader may propose commands that earlier releases do not know.
 *
 * An older replica receives no entry after such a command, so its version must be known before the first one
 * is proposed. Members show their versions only in responses. So once in each term, a leader that lacks a
 * version proposes a tick, which every release can apply, and waits briefly for the responses.
 */
import { type PeerVersion, peerVersions } from "../../protocol/peer.ts";
import type { Raft } from "../../raft/raft.ts";
import { membersOf } from "../../raft/membership.ts";
import { groupSpeaks } from "./peer-versions.ts";
import type { PeerTransport } from "../ports.ts";

export interface VersionGatePorts {
  readonly raft: Raft;
  readonly peers: Pick<PeerTransport, "versionOf">;
  /** Proposes an entry that replicas of all releases can apply. */
  readonly proposeTick: () => Promise<unknown>;
}

/**
 * The longest time to wait for members that have not responded to this leader, in ms: longer than
 * any round trip. Later they count as out of reach.
 */
const maxWaitMs = 400;

const pollIntervalMs = 20;

export class VersionGate {
  readonly #ports: VersionGatePorts;
  /** The search for the versions of all members, once in each term. */
  #search: { readonly term: number; readonly done: Promise<void> } | null = null;

  constructor(ports: VersionGatePorts) {
    this.#ports = ports;
  }

  /** Returns the newest peer version, up to this one, whose commands the leader may propose. */
  async usableUpTo(version: PeerVersion): Promise<PeerVersion> {
    const { raft, peers } = this.#ports;
    // The proposal fails if this replica does not lead.
    if (raft.role !== "leader") return version;
    if (this.#search?.term !== raft.term)
      this.#search = { term: raft.term, done: this.#learnVersions() };
    await this.#search.done;
    if (groupSpeaks(version, raft, peers)) return version;
    // Members show an upgrade only in responses, and a quiescent group sends no messages.
    void this.#ports.proposeTick();
    const isUsable = (each: PeerVersion): boolean =>
      each < version && groupSpeaks(each, raft, peers);
    return peerVersions.findLast(isUsable) ?? peerVersions[0];
  }

  async #learnVersions(): Promise<void> {
    if (this.#areAllKnown) return;
    // The entry reaches all members, and their responses show their versions.
    await this.#ports.proposeTick();
    for (let waitedMs = 0; waitedMs < maxWaitMs && !this.#areAllKnown; waitedMs += pollIntervalMs)
      await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
  }

  get #areAllKnown(): boolean {
    const { raft, peers } = this.#ports;
    return membersOf(raft.log.configuration).every(
      ({ id }) => id === raft.config.id || peers.versionOf(id, { mustBeFresh: true }) !== null,
    );
  }
}
