import { describeConfiguration } from "../../src/raft/describe.ts";
import type { Message } from "../../src/raft/messages.ts";
import { isQuorum } from "../../src/raft/quorum.ts";
import type { NodeId, Term } from "../../src/raft/types.ts";
import { check } from "./check.ts";
import type { Incarnation } from "./incarnation.ts";
import type { Raft } from "../../src/raft/raft.ts";

/** Invariants of terms, votes and leaders, over the whole history including restarts. */
export class ElectionInvariants {
  readonly #replicas: ReadonlyMap<NodeId, Pick<Incarnation, "durable">>;
  /** The leader of each term and its incarnation: a restarted replica must not win it again. */
  readonly #leaderOf = new Map<Term, { readonly id: NodeId; readonly raft: Raft }>();
  /** The vote of each replica, by `node term`. */
  readonly #votes = new Map<string, NodeId>();

  constructor(replicas: ReadonlyMap<NodeId, Pick<Incarnation, "durable">>) {
    this.#replicas = replicas;
  }

  /** The leader of a term, past or current. */
  leaderOf(term: Term): NodeId | null {
    return this.#leaderOf.get(term)?.id ?? null;
  }

  /** The number of terms with a leader. */
  get terms(): number {
    return this.#leaderOf.size;
  }

  /**
   * OneVote and MessageTerms: sent terms and votes are durable, and each replica votes once in a
   * term.
   */
  sent(message: Message): void {
    const { durable } = this.#replicas.get(message.from)!;
    // A removed replica has no current term, and answers in that of the other removed one.
    const speaksOfComing =
      message.type === "preVoteRequest" ||
      (message.type === "preVoteResponse" &&
        (message.granted || message.left !== undefined || message.others !== undefined));
    const isDurable = message.term <= durable.hardState.term;
    check(speaksOfComing || isDurable, "message terms", () => {
      return `${message.from} speaks of term ${message.term} before it is durable`;
    });
    if (message.type === "requestVoteRequest") {
      this.#voted(message.from, message.term, message.from);
    }
    if (message.type === "requestVoteResponse" && message.granted) {
      this.#voted(message.from, message.term, message.to);
    }
  }

  /** ElectionSafety: a term has at most one leader. */
  leads({ id, raft }: Incarnation): void {
    const other = this.#leaderOf.get(raft.term) ?? { id, raft };
    check(other.raft === raft, "election safety", () => {
      const who = other.id === id ? `${id} in two lives` : `${other.id} and ${id}`;
      return `term ${raft.term} is led by ${who}`;
    });
    this.#leaderOf.set(raft.term, other);
    const hasVoted = (voter: NodeId): boolean =>
      voter === id || this.#votes.get(`${voter} ${raft.term}`) === id;
    check(isQuorum(raft.log.configuration, hasVoted), "elected by a quorum", () => {
      return `${id} leads term ${raft.term} of ${describeConfiguration(raft.log.configuration)}`;
    });
  }

  /** Only the leader of a term continues it. */
  continues({ id }: Incarnation, term: Term): void {
    check(this.leaderOf(term) === id, "election safety", () => {
      return `${id} continues term ${term} of ${this.leaderOf(term)}`;
    });
  }

  #voted(voter: NodeId, term: Term, candidate: NodeId): void {
    const earlier = this.#votes.get(`${voter} ${term}`) ?? candidate;
    check(earlier === candidate, "one vote", () => {
      return `${voter} voted for ${earlier} and ${candidate} in term ${term}`;
    });
    this.#votes.set(`${voter} ${term}`, candidate);
  }
}
