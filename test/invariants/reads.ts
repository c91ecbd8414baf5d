import type { RequestId } from "../../src/raft/io.ts";
import type { Progress } from "../../src/raft/leader/progress.ts";
import type { Message } from "../../src/raft/messages.ts";
import type { Raft } from "../../src/raft/raft.ts";
import { check } from "./check.ts";
import type { CommitInvariants } from "./commits.ts";
import type { LeaderContacts } from "./leader-contacts.ts";
import type { Incarnation, Step } from "./incarnation.ts";
import type { Configuration } from "../../src/raft/types.ts";

interface Open {
  /** The highest commit index of the group when the read began, and the logical time. */
  readonly floor: number;
  readonly moment: number;
}

/** Invariants of linearizable reads that a core releases. */
export class ReadInvariants {
  readonly #commits: CommitInvariants;
  readonly #following: LeaderContacts;
  readonly #open = new WeakMap<Raft, Map<RequestId, Open>>();
  /** The newest round to which each follower has responded in the term of its leader. */
  readonly #rounds = new WeakMap<Progress, number>();
  /** The highest commit index when the current event began; null outside of events. */
  #floor: number | null = null;

  constructor(commits: CommitInvariants, following: LeaderContacts) {
    this.#commits = commits;
    this.#following = following;
  }

  /**
   * Begins an event. Returns a function that runs its work, perhaps later. A read within the event
   * was requested before it began, so later commits do not count for it.
   */
  began(): (work: () => void) => void {
    const floor = this.#commits.committed.length;
    return (work) => {
      this.#floor = floor;
      try {
        work();
      } finally {
        this.#floor = null;
      }
    };
  }

  stepped({ replica, input, output, before }: Step): void {
    if (input.type === "receive") this.#confirmsOwnRounds(replica, input.message);
    const open = this.#openAt(replica);
    if (input.type === "read") {
      const floor = this.#floor ?? this.#commits.committed.length;
      open.set(input.id, { floor, moment: this.#following.now });
    }
    for (const { id, index } of output.reads) {
      this.#isSafe(id, index, open.get(id)!, replica, before.configuration);
      open.delete(id);
    }
    for (const { id } of output.failed) open.delete(id);
  }

  /** Each term numbers its rounds anew, so a response to a request of an earlier one confirms none. */
  #confirmsOwnRounds({ id, raft }: Incarnation, message: Message): void {
    const progress = raft.followers.get(message.from);
    if (progress === undefined || message.type !== "appendEntriesResponse") return;
    const isOwn = message.term === raft.term && message.result.type !== "stale";
    const round = Math.max(this.#rounds.get(progress) ?? 0, isOwn ? message.round : 0);
    this.#rounds.set(progress, round);
    check(progress.confirmedRound <= round, "linearizable reads", () => {
      return `${id} counts round ${progress.confirmedRound} as confirmed by ${message.from}`;
    });
  }

  /**
   * A read includes all entries committed before it began, and a quorum has followed the leader
   * since then (thesis, 6.4).
   */
  #isSafe(
    id: RequestId,
    index: number,
    { floor, moment }: Open,
    replica: Incarnation,
    before: Configuration,
  ): void {
    const { appliedIndex, log, term } = replica.raft;
    const isSafe = (ok: boolean, what: string): void =>
      check(ok, "linearizable reads", () => `${replica.id} reads #${id} at ${index}: ${what}`);
    isSafe(index >= floor, `${floor} was committed before`);
    isSafe(index <= log.commitIndex, `only ${log.commitIndex} is committed`);
    isSafe(index <= appliedIndex, `only ${appliedIndex} is applied`);
    isSafe(log.termAt(log.commitIndex) === term, "nothing of its own term is committed");
    // The voters may have changed in the same step.
    const isConfirmed = [before, log.configuration].some((configuration) =>
      this.#following.isQuorumSince(replica, configuration, moment),
    );
    isSafe(isConfirmed, "no quorum has followed since it began");
  }

  #openAt({ raft }: Incarnation): Map<RequestId, Open> {
    let open = this.#open.get(raft);
    if (open === undefined) {
      open = new Map();
      this.#open.set(raft, open);
    }
    return open;
  }
}
