/**
 * The state of a modelled group. No part of it refers to a replica by its position, so states that
 * differ only in the order of their replicas are equivalent.
 */

/**
 * The term of each entry, as one digit. Two entries with the same index and term would look alike,
 * so creating the second one is a violation.
 */
export type Log = string;

export interface Rest {
  readonly term: number;
  readonly log: Log;
  readonly round: number;
}

/** The memory of an instance that leads. */
export interface Leader {
  readonly term: number;
  readonly log: Log;
  readonly commit: number;
  readonly announced: number;
  readonly round: number;
  /** True while it must not send requests (D8). */
  readonly isResting: boolean;
}

/** A vote request. Any instance of its sender may get the responses. */
export interface Campaign {
  readonly term: number;
  readonly log: Log;
  readonly votes: number;
}

export interface Replica {
  // Durable:
  readonly term: number;
  readonly hasVoted: boolean;
  readonly log: Log;
  readonly rest: Rest | null;
  // In memory:
  readonly leader: Leader | null;
  /** Replaced instances, which send and receive, but cannot write and get no reads. */
  readonly oldLeaders: readonly Leader[];
  // Sent, and delivered any number of times from then on:
  readonly campaigns: readonly Campaign[];
  /** For each term, the last entry of that term that it has accepted. */
  readonly accepted: readonly number[];
  /** For each term, the last round to which it has responded. */
  readonly rounds: readonly number[];
  // For the invariants and the open read:
  readonly ledTerms: readonly number[];
  readonly hasConfirmed: boolean;
}

/** All that the instances of a term's leader have sent. Any part of it arrives at any time. */
export interface Requests {
  readonly log: Log;
  readonly announced: number;
  readonly round: number;
}

export interface Read {
  /** The number of entries that clients had seen when it began. */
  readonly needed: number;
  /** The number of entries in the result, or null before a replica has given one. */
  readonly result: number | null;
  /** The term of the leader with the result. Before that, the newest one in a response. */
  readonly term: number;
  readonly round: number;
}

export interface State {
  readonly replicas: readonly Replica[];
  /** For each term; null if it has no leader. */
  readonly requests: readonly (Requests | null)[];
  /** The committed entries. Clients see each as soon as any instance has committed it. */
  readonly seen: Log;
  readonly read: Read | null;
  readonly hasLostStorage: boolean;
  readonly violation: Violation | null;
}

export type Violation =
  | "a term has two leaders"
  | "two entries have the same index and term"
  | "two entries are committed at one index"
  | "no majority has what clients have seen"
  | "a later leader lacks what clients have seen"
  | "a read returns less than clients had seen";

export interface Step {
  /** The position of the replica that acts. */
  readonly at: number;
  readonly action: string;
  readonly next: State;
}

/** The first replica leads term 1, and all have its first entry, which is committed. */
export function initialState(size: number, terms: number): State {
  const zeros = new Array<number>(terms + 1).fill(0);
  const follower: Replica = {
    term: 1,
    hasVoted: false,
    log: "1",
    rest: null,
    leader: null,
    oldLeaders: [],
    campaigns: [],
    accepted: zeros,
    rounds: zeros,
    ledTerms: [],
    hasConfirmed: false,
  };
  const leader = { ...newLeader(1, "1"), commit: 1 };
  return {
    replicas: new Array<Replica>(size)
      .fill(follower)
      .with(0, { ...follower, leader, ledTerms: [1] }),
    requests: zeros.map((_, term) => (term === 1 ? { log: "1", announced: 0, round: 0 } : null)),
    seen: "1",
    read: null,
    hasLostStorage: false,
    violation: null,
  };
}

export function newLeader(term: number, log: Log): Leader {
  return { term, log, commit: 0, announced: 0, round: 0, isResting: false };
}

export function termAt(log: Log, index: number): number {
  return Number(log[index - 1] ?? 0);
}

export function lastTerm(log: Log): number {
  return termAt(log, log.length);
}

export function isMajority(state: State, count: number): boolean {
  return 2 * count > state.replicas.length;
}

export function hasMajority(state: State, isCounted: (replica: Replica) => boolean): boolean {
  return isMajority(state, state.replicas.filter(isCounted).length);
}

export function update(state: State, at: number, change: Partial<Replica>): State {
  const old = state.replicas[at]!;
  // Spreading objects of many shapes would take much of the time of a search.
  const replica: Replica = {
    term: change.term ?? old.term,
    hasVoted: change.hasVoted ?? old.hasVoted,
    log: change.log ?? old.log,
    rest: change.rest === undefined ? old.rest : change.rest,
    leader: change.leader === undefined ? old.leader : change.leader,
    oldLeaders: change.oldLeaders ?? old.oldLeaders,
    campaigns: change.campaigns ?? old.campaigns,
    accepted: change.accepted ?? old.accepted,
    rounds: change.rounds ?? old.rounds,
    ledTerms: change.ledTerms ?? old.ledTerms,
    hasConfirmed: change.hasConfirmed ?? old.hasConfirmed,
  };
  return { ...state, replicas: state.replicas.with(at, replica) };
}

export function send(state: State, term: number, change: Partial<Requests>): State {
  const requests = state.requests.with(term, { ...state.requests[term]!, ...change });
  return { ...state, requests };
}

/** Raises the number of one term. */
export function raise(numbers: readonly number[], term: number, to: number): readonly number[] {
  return numbers.with(term, Math.max(numbers[term]!, to));
}

/** The instance that leads is replaced, and continues to run. */
export function replaceLeader(state: State, at: number): State {
  const { leader, oldLeaders } = state.replicas[at]!;
  if (!leader) return state;
  // It serves no reads, so it needs no numbers for them.
  const old = { ...leader, commit: 0, announced: 0, round: 0 };
  return update(state, at, { leader: null, oldLeaders: [...oldLeaders, old] });
}

/** Stores a term. A leader that steps down can do less than a replaced one, so it becomes one. */
export function enterTerm(state: State, at: number, term: number): State {
  if (state.replicas[at]!.term === term) return state;
  return update(replaceLeader(state, at), at, { term, hasVoted: false });
}
