import { Leader } from "../../src/raft/leader/leader.ts";
import { isQuorum } from "../../src/raft/quorum.ts";
import type { Raft } from "../../src/raft/raft.ts";
import type { NodeId } from "../../src/raft/types.ts";
import { check, containsOrCompacted } from "./check.ts";
import type { Incarnation, Step } from "./incarnation.ts";

const rousing = new Set([
  "propose",
  "read",
  "poke",
  "transfer",
  "change",
  "rebuild",
  "receive",
  "campaign",
  "start",
]);

/** Invariants of quiescent replicas: without a timer, no work may be pending. */
export class QuiescenceInvariants {
  readonly #replicas: ReadonlyMap<NodeId, Pick<Incarnation, "durable">>;
  /** The leaders that wait for the responses to a quiet write. */
  readonly #writing = new WeakSet<Raft>();

  constructor(replicas: ReadonlyMap<NodeId, Pick<Incarnation, "durable">>) {
    this.#replicas = replicas;
  }

  stepped({ replica, before, input, output }: Step): void {
    const { id, raft } = replica;
    const { isQuiescent, log, roleHandler } = raft;
    const isAlone = roleHandler instanceof Leader && roleHandler.followers.size === 0;
    const mayNotStand = raft.role === "follower" && !raft.isPromotable;
    const isTimeless = raft.isAsleep || isAlone || mayNotStand || raft.isRemoved;
    check((output.nextDeadlineMs === null) === isTimeless, "sleep", () => {
      return `${id} wants to be woken at ${output.nextDeadlineMs}, and ${isQuiescent ? "sleeps" : "does not sleep"}`;
    });
    const isWriting = this.#writing.has(raft);
    const mayWake =
      rousing.has(input.type) ||
      // The result of a quiet write can show that the group has work to do.
      (isWriting && ["unreachable", "persisted", "applied"].includes(input.type));
    check(
      !before.isAsleep || isQuiescent || mayWake,
      "sleep",
      () => `${id} wakes by ${input.type}`,
    );
    const isSilent = !isQuiescent || input.type === "receive" || output.sendNow.length === 0;
    check(isSilent, "sleep", () => `${id} sends messages while quiescent`);
    if (isQuiescent && roleHandler instanceof Leader && !roleHandler.isResting) {
      this.#writing.add(raft);
      return;
    }
    this.#writing.delete(raft);
    if (!isQuiescent) return;
    // The rest of the work needs no timer: a flush of the disk, and entries that the host is given.
    const isCommitted =
      log.commitIndex === log.last.index || (raft.awaitsDurability && raft.role === "follower");
    check(isCommitted, "sleep", () => `${id} is quiescent with entries not known to be committed`);
    if (raft.role === "leader") this.#leads(replica, !before.isAsleep || isWriting);
  }

  /** @param beginsRest false for a leader that may have continued its term, and then knows nothing of its followers. */
  #leads({ id, raft }: Incarnation, beginsRest: boolean): void {
    const { roleHandler, proposals, transferee, log, config, nowMs } = raft;
    if (!(roleHandler instanceof Leader)) throw new Error(`${id} leads without a leader`);
    const { readIndex, followers } = roleHandler;
    const open = proposals.size + readIndex.openRounds + readIndex.waitingReads;
    check(
      open === 0 && transferee === null,
      "sleep",
      () => `${id} sleeps with ${open} requests open`,
    );
    for (const [node, { matchIndex, lastHeardMs }] of followers) {
      const isGivenUp = nowMs - lastHeardMs >= config.peerTimeoutMs;
      const isThere = !beginsRest || isGivenUp || matchIndex === log.last.index;
      check(isThere, "sleep", () => `${id} is quiescent although ${node} has only ${matchIndex}`);
    }
    const isApplied = !beginsRest || raft.appliedIndex === log.last.index;
    check(isApplied, "sleep", () => `${id} rests with entries that are not applied`);
    const isHolder = (voter: NodeId): boolean => {
      const { durable } = this.#replicas.get(voter)!;
      // A replica in a newer term may have lost only uncommitted entries.
      return (
        voter === id ||
        durable.hardState.term > raft.term ||
        containsOrCompacted(durable.log, log.last)
      );
    };
    const isSafe = isQuorum(log.configuration, isHolder);
    check(isSafe, "sleep", () => `${id} is quiescent without a quorum that has its log`);
  }
}
