import { describeId } from "../../src/raft/describe.ts";
import { isQuorum } from "../../src/raft/quorum.ts";
import {
  type Entry,
  type EntryId,
  type LogIndex,
  type NodeId,
  type Term,
  asIndex,
  offset,
  type Configuration,
} from "../../src/raft/types.ts";
import type { Message } from "../../src/raft/messages.ts";
import { check, containsOrCompacted } from "./check.ts";
import type { StateBeforeStep, Incarnation, Step } from "./incarnation.ts";
import type { MembershipInvariants } from "./membership.ts";
import type { Raft } from "../../src/raft/raft.ts";

/** The last observed state of an incarnation. */
interface Seen {
  term: Term;
  commitIndex: LogIndex;
  appliedIndex: LogIndex;
  /** The last entry that was given to the host. */
  applyingIndex: LogIndex;
}

/** Invariants of committed and applied entries, over the whole history. */
export class CommitInvariants {
  readonly #members: MembershipInvariants;
  readonly #replicas: ReadonlyMap<NodeId, Pick<Incarnation, "id" | "durable">>;
  readonly #committed: Entry[] = [];
  /** The term in which each of these was first known to be committed. */
  readonly #committedIn: Term[] = [];
  readonly #seen = new WeakMap<Raft, Seen>();

  constructor(
    members: MembershipInvariants,
    replicas: ReadonlyMap<NodeId, Pick<Incarnation, "id" | "durable">>,
  ) {
    this.#members = members;
    this.#replicas = replicas;
  }

  get committed(): readonly Entry[] {
    return this.#committed;
  }

  /** An announced entry is durable on a majority that includes the receiver. */
  sent(message: Message): void {
    if (message.type !== "appendEntriesRequest" || message.commitWithReceiver === undefined) return;
    const { from, to, term, commitWithReceiver: index } = message;
    const { configurations } = this.#replicas.get(from)!.durable.log;
    // Before the message leaves, the leader may have appended a later configuration.
    const { configuration } = configurations.findLast((at) => at.index <= index)!;
    const holds = (id: NodeId): boolean => {
      const { log, hardState } = this.#replicas.get(id)!.durable;
      // A newer leader may have truncated the entry since.
      return id === to || hardState.term > term || containsOrCompacted(log, { term, index });
    };
    check(isQuorum(configuration, holds), "announced commit", () => {
      return `${from} tells ${to} to commit ${term}/${index}`;
    });
  }

  /** Entries that are stored as committed are so, although perhaps no incarnation has noticed it. */
  started({ id, raft: { log } }: Incarnation, { commitIndex }: StateBeforeStep): void {
    for (let n = asIndex(this.#committed.length + 1); n <= commitIndex; n = offset(n, 1)) {
      const entry = log.slice(n, n, 0)[0]!;
      this.#isOnQuorum(entry, log.configurationAt(n));
      this.#members.commits(entry);
      this.#committed.push(entry);
      this.#committedIn.push(log.termAt(commitIndex)!);
    }
    const term = log.termAt(commitIndex);
    const isFinal =
      commitIndex === 0 || term === null || this.#committed[commitIndex - 1]!.term === term;
    check(
      isFinal,
      "state machine safety",
      () => `${id} starts with ${term}/${commitIndex} as committed`,
    );
  }

  stepped({ replica, output, before }: Step): void {
    const seen = this.#seenOf(replica, before);
    if (output.persist?.truncateFrom) this.#cut(replica, seen, output.persist.truncateFrom);
    if (output.persist?.install) this.#installs(replica, seen, output.persist.install);
    if (output.persist?.repair) this.#repairs(replica, seen, before, output.persist.repair);
    this.#advanced(replica, seen, before);
    if (output.persist?.compactTo) this.#compacts(replica, output.persist.compactTo);
    this.#applied(output.apply, replica, seen);
    this.#keepsApplied(replica);
  }

  /** LeaderCompleteness: a new leader has all entries committed in earlier terms. */
  leads({ id, raft }: Incarnation): void {
    // A candidate that wins an old term late, when the group has a newer one, may lack later
    // commits.
    const owed = this.#committed.filter((_, i) => this.#committedIn[i]! < raft.term);
    for (const entry of owed) {
      const holds = entry.index <= raft.log.base.index || raft.log.holds(entry);
      check(holds, "leader completeness", () => `${id} t${raft.term} lacks ${describeId(entry)}`);
    }
  }

  /**
   * A log whose last entry has a newer term than the one in which an entry was committed contains
   * that entry. (Comparing only the ends of two logs is not enough: a follower that catches up in
   * parts may know a commit index beyond its last term.)
   */
  isUpToDate({ id, raft: { log } }: Incarnation): void {
    const entry = this.#committed.findLast((_, i) => this.#committedIn[i]! < log.last.term);
    const isHeld = entry === undefined || entry.index <= log.base.index || log.holds(entry);
    check(
      isHeld,
      "more up to date",
      () => `${id} ends in t${log.last.term}, lacks ${describeId(entry!)}`,
    );
  }

  /** QuorumLog: each committed entry is durable on a majority from then on. */
  quorumHoldsCommitted(): void {
    const { configuration } = this.#members;
    for (const entry of this.#committed) this.#isOnQuorum(entry, configuration);
  }

  /** A replica never loses a committed entry, whether it knows of the commit or not. */
  #cut({ id, durable, isReplaced }: Incarnation, { commitIndex }: Seen, from: LogIndex): void {
    check(from > commitIndex, "committed stays", () => `${id} truncated at ${from}`);
    const final = this.#committed[from - 1];
    const isHeld = final !== undefined && containsOrCompacted(durable.log, final);
    check(isReplaced || !isHeld, "quorum log", () => `${id} truncated the committed entry ${from}`);
  }

  /** A snapshot contains only committed entries, and more than the replica had. */
  #installs({ id, raft }: Incarnation, seen: Seen, snapshot: EntryId): void {
    const isFinal = this.#committed[snapshot.index - 1]?.term === snapshot.term;
    const isNews = snapshot.index > seen.commitIndex;
    const isClean = seen.appliedIndex === seen.commitIndex;
    check(isFinal && isNews && isClean, "snapshot", () => `${id} installs ${describeId(snapshot)}`);
    const isWhole =
      raft.log.base.index === snapshot.index && raft.log.last.index === snapshot.index;
    check(
      isWhole,
      "snapshot",
      () => `${id} keeps log entries with the snapshot ${describeId(snapshot)}`,
    );
    seen.commitIndex = snapshot.index;
    seen.appliedIndex = snapshot.index;
    seen.applyingIndex = snapshot.index;
  }

  /**
   * Only a diverged state may be replaced by an older one, with an unchanged log. This is the only
   * case in which the applied index decreases.
   */
  #repairs(
    { id, raft }: Incarnation,
    seen: Seen,
    before: StateBeforeStep,
    { term, index }: EntryId,
  ): void {
    const says = (): string => `${id} is repaired with ${term}/${index}`;
    const isFinal = this.#committed[index - 1]?.term === term;
    const isClean = before.appliedIndex === before.commitIndex;
    check(before.hasDiverged && isFinal && isClean, "repair", says);
    const { log } = raft;
    const isKept = log.base.index <= index && log.last.index >= before.lastIndex;
    check(isKept && log.commitIndex >= before.commitIndex, "repair", says);
    seen.appliedIndex = asIndex(index);
    seen.applyingIndex = asIndex(index);
  }

  /** Only committed and applied entries are compacted. */
  #compacts({ id, raft }: Incarnation, { term, index }: EntryId): void {
    const isFinal = this.#committed[index - 1]?.term === term;
    check(isFinal && index <= raft.appliedIndex, "compaction", () => `${id} compacts to ${index}`);
  }

  /** The state contains all compacted entries, also after a crash. */
  #keepsApplied({ id, durable: { log, appliedIndex } }: Incarnation): void {
    check(log.base.index <= appliedIndex, "compaction", () => {
      return `${id} has a log from ${log.base.index} on and a state of ${appliedIndex}`;
    });
  }

  /** No index decreases within an incarnation, and the first commit at an index is final. */
  #advanced(replica: Incarnation, seen: Seen, before: StateBeforeStep): void {
    const { id, raft } = replica;
    const { term, appliedIndex } = raft;
    const { commitIndex } = raft.log;
    const rises =
      term >= seen.term && commitIndex >= seen.commitIndex && appliedIndex >= seen.appliedIndex;
    check(rises && appliedIndex <= commitIndex, "monotone", () => `${id} decreased`);
    for (let n = offset(seen.commitIndex, 1); n <= commitIndex; n = offset(n, 1)) {
      this.#commits(replica, before, raft.log.slice(n, n, 0)[0]!);
    }
    const byCount = raft.role === "leader" && commitIndex > seen.commitIndex;
    check(!byCount || raft.log.termAt(commitIndex) === term, "own term commits", () => {
      return `${id} t${term} commits ${commitIndex} of an older term`;
    });
    Object.assign(seen, { term, commitIndex, appliedIndex });
  }

  /**
   * A leader commits first, perhaps in the same step in which it steps down; or a follower that the
   * leader has told which entry a quorum holds together with it.
   */
  #commits({ id, raft }: Incarnation, before: StateBeforeStep, entry: Entry): void {
    const says = (): string => `${id} commits ${describeId(entry)}`;
    const final = this.#committed[entry.index - 1];
    check(final === undefined || final.term === entry.term, "state machine safety", says);
    if (final !== undefined) return;
    check(entry.index === this.#committed.length + 1, "commit in order", says);
    const leads = before.role === "leader" || raft.role === "leader";
    const isOwnTerm = raft.log.termAt(raft.log.commitIndex) === raft.term;
    check(leads || isOwnTerm, "first commit in an own term", says);
    // A later configuration is committed only with a majority of the one before, which then has the entry.
    this.#isOnQuorum(entry, leads ? before.configuration : raft.log.configurationAt(entry.index));
    this.#members.commits(entry);
    this.#committed.push(entry);
    this.#committedIn.push(raft.term);
  }

  #isOnQuorum(entry: Entry, configuration: Configuration): void {
    const holders = [...this.#replicas.values()]
      .filter(({ durable }) => containsOrCompacted(durable.log, entry))
      .map(({ id }) => id);
    const enough = isQuorum(configuration, (id) => holders.includes(id));
    check(enough, "quorum log", () => `${describeId(entry)} is durable on ${holders.join(" ")}`);
  }

  /**
   * StateMachineSafety: all replicas apply the same entries, in order, each once, and only after
   * the previous ones are applied.
   */
  #applied(entries: readonly Entry[], replica: Incarnation, seen: Seen): void {
    for (const entry of entries) {
      const isNext = entry.index === seen.applyingIndex + 1;
      const isFinal = this.#committed[entry.index - 1]?.term === entry.term;
      check(isNext && isFinal, "state machine safety", () => {
        return `${replica.id} applies ${describeId(entry)}`;
      });
      seen.applyingIndex = entry.index;
    }
    const { applyingIndex, appliedIndex } = seen;
    const inTurn = entries.length === 0 || applyingIndex - entries.length === appliedIndex;
    check(inTurn, "apply in turn", () => `${replica.id} applies ${applyingIndex} too early`);
  }

  /** An incarnation begins with the stored applied index, and knows it to be committed. */
  #seenOf({ raft }: Incarnation, { term, commitIndex, appliedIndex }: StateBeforeStep): Seen {
    let seen = this.#seen.get(raft);
    if (seen === undefined) {
      seen = { term, commitIndex, appliedIndex, applyingIndex: appliedIndex };
      this.#seen.set(raft, seen);
    }
    return seen;
  }
}
