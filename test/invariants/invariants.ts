import type { Message } from "../../src/raft/messages.ts";
import { Leader } from "../../src/raft/leader/leader.ts";
import { votersOf } from "../../src/raft/membership.ts";
import { maxReadRounds } from "../../src/raft/leader/read-index.ts";
import type { Raft } from "../../src/raft/raft.ts";
import type { Configuration, EntryId, NodeId } from "../../src/raft/types.ts";
import { check } from "./check.ts";
import { CommitInvariants } from "./commits.ts";
import { DivergenceInvariants } from "./divergence.ts";
import { ElectionInvariants } from "./elections.ts";
import { LeaderContacts } from "./leader-contacts.ts";
import { beforeStep, type Incarnation, type Step } from "./incarnation.ts";
import { LogInvariants } from "./logs.ts";
import { MatchInvariants } from "./matches.ts";
import { MembershipInvariants } from "./membership.ts";
import { ReadInvariants } from "./reads.ts";
import { RestInvariants } from "./rests.ts";
import { QuiescenceInvariants } from "./quiescence.ts";

/** The possible roles after one step, by the role before it. */
const turns: Readonly<Record<string, readonly string[]>> = {
  follower: ["follower", "preCandidate"],
  preCandidate: ["preCandidate", "candidate", "follower"],
  candidate: ["candidate", "leader", "follower", "preCandidate"],
  leader: ["leader", "follower"],
};

/**
 * Checks every step and every message of a group, and remembers facts that replicas may lose in a
 * crash. The invariants are the five of the paper (figure 3) and those of its proof and of other
 * implementations (the TLA+ specifications of Raft, etcd and CCF). Each throws a Violation with its
 * name.
 */
export class Invariants {
  readonly elections: ElectionInvariants;
  readonly logs: LogInvariants;
  readonly members: MembershipInvariants;
  readonly commits: CommitInvariants;
  readonly following = new LeaderContacts();
  readonly reads: ReadInvariants;
  readonly #matches: MatchInvariants;
  readonly #divergence = new DivergenceInvariants();
  readonly #sleep: QuiescenceInvariants;
  readonly #rests: RestInvariants;
  readonly #started = new WeakSet<Raft>();

  /**
   * @param founding the first configuration of the group.
   * @param replicas the newest incarnation of each replica; may grow.
   */
  constructor(
    founding: Configuration,
    replicas: ReadonlyMap<NodeId, Pick<Incarnation, "id" | "durable">>,
  ) {
    this.members = new MembershipInvariants(founding);
    this.elections = new ElectionInvariants(replicas);
    this.logs = new LogInvariants(replicas);
    this.commits = new CommitInvariants(this.members, replicas);
    this.reads = new ReadInvariants(this.commits, this.following);
    this.#matches = new MatchInvariants(replicas);
    this.#sleep = new QuiescenceInvariants(replicas);
    this.#rests = new RestInvariants(replicas);
  }

  /** Checks the state with which an incarnation begins, at the latest with its first step. */
  started(replica: Incarnation, state = beforeStep(replica.raft)): void {
    if (this.#started.has(replica.raft)) return;
    this.#started.add(replica.raft);
    this.commits.started(replica, state);
    if (state.role !== "leader") return;
    this.elections.continues(replica, state.term);
    this.#rests.continues(replica, state);
  }

  /** Must be called for every sent message. */
  sent(message: Message): void {
    this.following.sent(message);
    this.elections.sent(message);
    this.logs.sent(message);
    this.commits.sent(message);
    this.#rests.sent(message);
  }

  /** Must be called after every step. */
  stepped(step: Step): void {
    const { replica, before, input, output } = step;
    const { id, raft } = replica;
    this.started(replica, before);
    this.#rests.stepped(step);
    this.logs.stepped(step);
    this.commits.stepped(step);
    const { log } = raft;
    const isCut = (output.persist?.compactTo ?? null) !== null;
    const isNews = log.commitIndex > before.commitIndex || isCut;
    if (isNews) this.members.knows(replica);
    this.following.stepped(step);
    this.reads.stepped(step);
    this.#divergence.stepped(step);
    this.#sleep.stepped(step);
    if (raft.role === "leader") {
      if (before.role !== "leader" || before.term !== raft.term) {
        this.elections.leads(replica);
        this.logs.leads(replica);
        this.commits.leads(replica);
      }
      this.#matches.knows(replica);
      this.#serves(replica);
    }
    const { leader, term, proposals } = raft;
    const isLeader = leader === null || leader === this.elections.leaderOf(term);
    check(isLeader, "known leader", () => `${id} considers ${leader} the leader of term ${term}`);
    check(proposals.size > 0 || proposals.bytes === 0, "proposals", () => {
      return `${id} counts ${proposals.bytes} bytes of no proposals`;
    });
    // A single replica may go through all roles in one step.
    const isTold =
      input.type === "receive" &&
      input.message.type === "timeoutNowRequest" &&
      isEnd(raft.log.last, input.message.last);
    const mayStand = isTold && before.role === "follower" && raft.role === "candidate";
    const isAlone = votersOf(raft.log.configuration).length === 1;
    const mayTurn = isAlone || mayStand || turns[before.role]!.includes(raft.role);
    check(mayTurn, "state transitions", () => `${id} went from ${before.role} to ${raft.role}`);
    const { nextDeadlineMs } = output;
    check(nextDeadlineMs === null || nextDeadlineMs > input.nowMs, "wake", () => {
      return `${id} has the deadline ${nextDeadlineMs} at ${input.nowMs}`;
    });
  }

  /**
   * Reads without a round wait only for an open round, the first commit of the term, or entries if
   * they may.
   */
  #serves({ id, raft: { log, term, roleHandler } }: Incarnation): void {
    if (!(roleHandler instanceof Leader) || log.termAt(log.commitIndex) !== term) return;
    const { waitingReads, openRounds, canPiggyback } = roleHandler.readIndex;
    const mayWait = waitingReads === 0 || openRounds >= maxReadRounds || canPiggyback;
    check(mayWait, "reads begin", () => `${id} delays ${waitingReads} reads`);
  }
}

const isEnd = (last: EntryId, wanted: EntryId): boolean =>
  last.term === wanted.term && last.index === wanted.index;
