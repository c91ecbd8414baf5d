/**
 * The plain data types of the core. The terms are those of the Raft paper; see
 * docs/internals/architecture.md.
 */

declare const termBrand: unique symbol;
declare const indexBrand: unique symbol;

/**
 * A logical clock with at most one leader per term (paper, 5.1). 0 is the term before any election.
 */
export type Term = number & { readonly [termBrand]: true };

/** A position in the log. The first entry has index 1; 0 is the position before it. */
export type LogIndex = number & { readonly [indexBrand]: true };

/** The id of a replica within its group. */
export type NodeId = string;

/** A replica of a group, and its region. */
export interface Member {
  readonly id: NodeId;
  readonly region: string;
  /** Set if an earlier call may have created the replica's object in another region. No decision of the core depends on it. */
  readonly isRegionUncertain?: true;
  /** Set in one first member if a lost group of the same name may have used the ids up to this one. The core ignores it. */
  readonly lastUsedId?: number;
}

/**
 * Identifies an entry, written `term/index`. One value for both, because two separate integers are
 * easily swapped.
 */
export interface EntryId {
  readonly term: Term;
  readonly index: LogIndex;
}

/** One entry of the log. */
export type Entry = EntryId & EntryPayload;

/** The content of an entry. */
export type EntryPayload = PlainPayload | ConfigurationPayload;

/**
 * A leader begins its term with a `noop`, so that entries of older terms can be committed (paper,
 * 8).
 */
interface PlainPayload {
  readonly type: "noop" | "command";
  /**
   * The command, which is opaque to the core; empty for a noop. Must not be modified once the entry
   * is in the log.
   */
  readonly data: Uint8Array;
}

/** Changes the configuration, which holds from this entry on. */
interface ConfigurationPayload {
  readonly type: "configuration";
  readonly configuration: Configuration;
  /** A configuration entry has no data, so this is always empty. */
  readonly data: Uint8Array;
}

/** A member without a vote. It becomes a voter once its log has caught up. */
export interface Learner extends Member {
  /** The voter that the learner replaces when it is promoted; null if it is an additional voter. */
  readonly replaces: NodeId | null;
}

/**
 * The members of a group. A replica uses the newest configuration in its log, committed or not
 * (thesis, 4.1).
 *
 * A change of voters goes through a joint configuration, in which every decision needs a majority
 * of the new and a majority of the old voters. So two disjoint majorities can never decide (thesis,
 * 4.3).
 */
export interface Configuration {
  readonly voters: readonly Member[];
  /** The old voters in a joint configuration; otherwise empty. */
  readonly outgoing: readonly Member[];
  readonly learners: readonly Learner[];
  /** The id of the next new member. Ids are never reused. */
  readonly nextId: number;
  /**
   * The number of rebuilds from a single replica, plus 1. Replicas of different epochs do not
   * exchange messages.
   */
  readonly epoch: number;
}

/** The members that remain after a replica was removed. */
export interface RemovalNotice {
  /** The members at the time of the notice. */
  readonly members: readonly Member[];
  /** All ids below this have been assigned. */
  readonly nextId: number;
}

/**
 * A configuration and the index from which it holds. The first one of a log may have an index
 * before the log's base.
 */
export interface IndexedConfiguration {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

/** The state besides the log that must survive a restart (paper, figure 2). */
export interface HardState {
  readonly term: Term;
  /** The candidate that received this replica's vote in `term`; null if none did. */
  readonly vote: NodeId | null;
}

/** The hash of a replica's state after one entry. All replicas compute it at the same indexes. */
export interface Digest {
  readonly index: LogIndex;
  /** The version of the hash function. Only hashes of the same formula can be compared. */
  readonly formula: number;
  /** The hash of the state, which is opaque to the core. */
  readonly hash: string;
}

/** The group's result of comparing the states after one entry. */
export interface Verdict {
  readonly index: LogIndex;
  readonly formula: number;
  /** The hash of a majority; null if all voters have reported and no majority agrees. */
  readonly hash: string | null;
}

/** The stored result of a replica's consistency checks. */
export interface AuditRecord {
  /** The replica's newest digests, oldest first. */
  readonly digests: readonly Digest[];
  /**
   * The newest index at which the own state is known to agree with a majority; 0 if there is none.
   */
  readonly verifiedIndex: LogIndex;
  /**
   * The index at which the own state was found to differ from that of a majority, or at which no
   * majority agreed. The state may have been wrong before. Null if no difference is known.
   */
  readonly divergedIndex: LogIndex | null;
  /**
   * The number of times that the state was found to have diverged or was replaced. Responses with a
   * lower number are outdated.
   */
  readonly changes: number;
  /** Set for a copied state until a verdict confirms it. */
  readonly copy?: CopiedState;
}

/** The origin of a state that a replica has not computed by itself from the beginning. */
export interface CopiedState {
  /** The leaders that sent the snapshot or the entries, and the sources of their own states. */
  readonly sources: readonly NodeId[];
  /** The last entry that was copied. A verdict at an earlier index does not confirm the copied state. */
  readonly index: LogIndex;
}

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** Marks a number as a term. Only for literals and for numbers from storage or messages. */
export const asTerm = (value: number): Term => value as Term;

/** Marks a number as a log index. Only for literals and for numbers from storage or messages. */
export const asIndex = (value: number): LogIndex => value as LogIndex;

export const nextTerm = (term: Term): Term => asTerm(term + 1);

export const offset = (index: LogIndex, by: number): LogIndex => asIndex(index + by);

export const minIndex = (a: LogIndex, b: LogIndex): LogIndex => (a < b ? a : b);

export const maxIndex = (a: LogIndex, b: LogIndex): LogIndex => (a > b ? a : b);

/** The base of a log that was never compacted. */
export const zeroEntryId: EntryId = { term: asTerm(0), index: asIndex(0) };

/**
 * True if a log that ends at `a` is at least as complete as one that ends at `b` (paper, 5.4.1).
 */
export function isUpToDate(a: EntryId, b: EntryId): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index);
}

/** A quiescent leader stores this record, so that a later instance can continue its term. */
export interface QuiescenceRecord {
  /** The last entry of the leader's log, which is committed and of the leader's term. */
  readonly last: EntryId;
  /** The numbers of the leader's last read round and snapshot transfer. */
  readonly round: number;
  readonly shipment: number;
  /** The followers that were down when the group became quiescent. Left out if there were none. */
  readonly absent?: readonly NodeId[];
}
