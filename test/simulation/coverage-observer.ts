import { isContact } from "../../src/raft/follower/leader-contact.ts";
import { isJoint, isVoter } from "../../src/raft/membership.ts";
import type { Input } from "../../src/raft/io.ts";
import type { Message } from "../../src/raft/messages.ts";
import { unpackChunk } from "../../src/replica/storage/snapshots/chunk.ts";
import type { StateBeforeStep, Incarnation, Step } from "../invariants/incarnation.ts";
import type { Simulation } from "./simulation.ts";

/** Counts the coverage events of a simulation. It changes nothing, so a run is the same without it. */
export class CoverageObserver {
  readonly #simulation: Simulation;
  /** The last leader. */
  #lastLeader = "";
  /** The replica that received TimeoutNow since the last election. */
  #toldToStand = "";
  /** The leader that began the current joint configuration. */
  #jointBy = "";
  /** The leader that was lost while the group was quiescent. */
  #lostAsleep = "";
  /** The number of committed entries after the last step. */
  #committed = 0;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
  }

  /** A replica has lost its memory or does not respond. */
  lost(id: string, life: Incarnation | null): void {
    if (life?.raft.role !== "leader" || !life.raft.isQuiescent) return;
    this.#lostAsleep = id;
    this.#simulation.coverage.record("quiescent leader lost");
  }

  sent(message: Message): void {
    const { coverage } = this.#simulation;
    if (message.type === "preVoteRequest" && isContact(message))
      coverage.record("probable leader contacted");
    if (message.type === "preVoteResponse" && !message.granted) coverage.record("pre-vote refused");
    if (message.type === "preVoteResponse" && message.left !== undefined) {
      coverage.record("replica told of its removal");
    }
    if (message.type === "requestVoteResponse" && !message.granted) coverage.record("vote refused");
    if (message.type === "appendEntriesResponse" && message.result.type === "conflict") {
      coverage.record("log conflict");
    }
    if (message.type === "installSnapshotRequest" && unpackChunk(message.data).restore !== null) {
      coverage.record("restore in a snapshot");
    }
    if (message.type === "installSnapshotResponse") {
      if (message.result.type === "restart") coverage.record("snapshot restarted");
      if (message.result.type === "stored") coverage.record("chunk stored");
    }
  }

  stepped({ replica, input, output, before }: Step): void {
    const { coverage, invariants } = this.#simulation;
    const { role, term } = replica.raft;
    const committed = invariants.commits.committed.length;
    if (role === "follower" && before.role === "follower" && committed > this.#committed)
      coverage.record("write committed by a follower first");
    this.#committed = committed;
    if (role === "leader" && before.role !== "leader") {
      coverage.record("leader elected");
      if (this.#lastLeader === replica.id) coverage.record("leader restarted and elected again");
      if (this.#toldToStand === replica.id) coverage.record("leadership transferred");
      if (this.#lostAsleep === replica.id) coverage.record("quiescent leader lost and re-elected");
      else if (this.#lostAsleep !== "") coverage.record("quiescent leader lost and replaced");
      this.#lostAsleep = "";
      this.#lastLeader = replica.id;
      this.#toldToStand = "";
    }
    if (input.type === "receive" && input.message.type === "requestVoteRequest") {
      if (!isVoter(before.configuration, replica.id))
        coverage.record("vote requested from a learner");
    }
    if (input.type === "receive" && input.message.type === "timeoutNowRequest") {
      coverage.record("TimeoutNow received");
      this.#toldToStand = replica.id;
    }
    this.#countSleep(replica, before, input);
    this.#countQuietWrites(replica, before, input);
    const [sent] = output.sendNow;
    if (input.type === "time" && sent?.type === "appendEntriesRequest" && sent.entries.length > 0)
      coverage.record("entries sent later to a follower");
    const isTimeout = input.type === "unreachable" && input.isDown !== true;
    if (isTimeout && before.role === "follower" && role === "preCandidate")
      coverage.record("campaign against a hanging leader");
    const isDeposed = before.role === "leader" && role !== "leader";
    if (isDeposed && term === before.term) coverage.record("leader steps down without a quorum");
    const { persist } = output;
    if ((persist?.truncateFrom ?? null) !== null) coverage.record("log truncated");
    if ((persist?.compactTo ?? null) !== null) coverage.record("log compacted");
    if ((persist?.install ?? null) !== null) {
      coverage.record("snapshot installed");
      if (persist!.chunk!.place > 1) coverage.record("snapshot of many chunks");
      if (before.commitIndex > 0) coverage.record("snapshot replaces an older state");
    }
    if (replica.raft.audit.hasDiverged && !before.hasDiverged) {
      if (before.role === "leader") coverage.record("leader detects its divergence");
      else coverage.record("follower detects its divergence");
    }
    if ((persist?.repair ?? null) !== null) {
      coverage.record("state repaired, log kept");
      if (persist!.repair!.index < before.appliedIndex)
        coverage.record("state repaired from an older snapshot");
    }
    if (input.type === "compact" && persist?.compactTo?.index !== input.index) {
      coverage.record("log kept for a follower");
    }
    this.#countMembers(replica, input, before);
    for (const { reason } of output.failed) {
      if (reason === "dropped") coverage.record("proposal dropped");
      if (reason === "unknown") coverage.record("write left to another leader");
    }
    if (role === "leader" && before.role !== "leader" && this.#simulation.openWrites > 0) {
      coverage.record("leader elected with writes pending");
    }
    if (input.type === "read" && role === "leader") {
      const { log } = replica.raft;
      if (log.termAt(log.commitIndex) !== term)
        coverage.record("read before the leader's first commit");
      if (replica.isReplaced) coverage.record("read begun by a zombie leader");
      if (input.canPiggyback === true) coverage.record("read waits for an entry");
    }
    if (input.type === "round" && output.sendNow.length > 0) {
      coverage.record("read waited for an entry that did not come");
    }
  }

  #countMembers({ id, raft }: Incarnation, input: Step["input"], before: Step["before"]): void {
    const { coverage, initialMembers } = this.#simulation;
    const { configuration } = raft.log;
    if (configuration === before.configuration) return;
    const [was, is] = [isJoint(before.configuration), isJoint(configuration)];
    const leads = raft.role === "leader";
    if (leads && is && before.configuration.learners.length > configuration.learners.length) {
      coverage.record("learner promoted");
    }
    if (leads && was && !is) {
      coverage.record("joint configuration committed");
      if (this.#jointBy !== id) coverage.record("membership change finished by another leader");
      if (!isVoter(configuration, id)) coverage.record("leader without a vote");
      if (initialMembers.every((founder) => !isVoter(configuration, founder))) {
        coverage.record("all founders replaced");
      }
    }
    if (leads && is) this.#jointBy = id;
    if (input.type !== "receive") return;
    const { type } = input.message;
    if (type === "installSnapshotRequest") coverage.record("configuration from a snapshot");
    const isCut =
      type === "appendEntriesRequest" && configuration.nextId < before.configuration.nextId;
    if (isCut) coverage.record("configuration truncated");
  }

  #countQuietWrites({ raft }: Incarnation, before: StateBeforeStep, input: Input): void {
    const { coverage } = this.#simulation;
    if (raft.role !== "leader" || !before.isAsleep) return;
    if (input.type === "unreachable" && !raft.isQuiescent)
      coverage.record("quiet write wakes its group");
    if (input.type !== "propose" || !raft.isQuiescent) return;
    const hasRestarted = [...raft.followers.values()].every(({ matchIndex }) => matchIndex === 0);
    coverage.record(hasRestarted ? "quiet write by a restarted leader" : "quiet write");
  }

  #countSleep({ raft }: Incarnation, before: StateBeforeStep, input: Input): void {
    const { coverage } = this.#simulation;
    if (before.isAsleep === raft.isQuiescent) {
      const isLate = input.type === "receive" && input.message.type === "appendEntriesRequest";
      if (isLate && raft.isQuiescent && !input.message.sleep)
        coverage.record("late heartbeat ignored while quiescent");
      return;
    }
    const leads = before.role === "leader";
    if (raft.isQuiescent) coverage.record(leads ? "group quiescent" : "follower quiescent");
    else if (input.type === "receive")
      coverage.record(leads ? "leader woken by a message" : "follower woken");
    else coverage.record(leads ? "group woken by a request" : "follower woken by a request");
  }
}
