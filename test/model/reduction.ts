/** Gives equivalent states the same key. */
import { committable, maySendEntry } from "./replication.ts";
import type { Scenario } from "./scenario.ts";
import { type Leader, type Replica, type State, update } from "./state.ts";

/** Removes what can have no effect any more. */
export function reduce(state: State, scenario: Scenario): State {
  const isDecided = (term: number): boolean => state.requests[term] !== null;
  const canAct = (old: Leader): boolean => canOldLeaderAct(state, old, scenario);
  let reduced = state;
  for (const [at, { term, hasVoted, campaigns, oldLeaders }] of state.replicas.entries()) {
    // The votes of a majority are spent once a term has a leader.
    const hasSpentVotes =
      (hasVoted && isDecided(term)) || campaigns.some((each) => isDecided(each.term));
    if (!hasSpentVotes && oldLeaders.every(canAct)) continue;
    reduced = update(reduced, at, {
      hasVoted: hasVoted && !isDecided(term),
      campaigns: campaigns.filter((each) => !isDecided(each.term)),
      oldLeaders: oldLeaders.filter(canAct),
    });
  }
  return reduced;
}

function canOldLeaderAct(state: State, old: Leader, scenario: Scenario): boolean {
  const isObsolete = state.replicas.every(({ term }) => term > old.term);
  if (isObsolete) return committable(state, old) > state.seen.length;
  return maySendEntry(old, scenario) || old.log.length > state.seen.length;
}

export class Keys {
  readonly #numbers = new Map<string, number>();
  /** The last state whose successors got keys. A step leaves most of its replicas as they are. */
  #before: State | null = null;
  #numbersBefore: readonly number[] = [];

  /** The same for any order of the replicas. */
  of(state: State, before: State): string {
    if (before !== this.#before) {
      this.#before = before;
      this.#numbersBefore = before.replicas.map((each) => this.#number(describe(each)));
    }
    const numbers = state.replicas.map((each, at) =>
      each === before.replicas[at] ? this.#numbersBefore[at]! : this.#number(describe(each)),
    );
    numbers.sort((a, b) => a - b).push(this.#number(describeShared(state)));
    return numbers.join();
  }

  #number(text: string): number {
    const known = this.#numbers.get(text);
    if (known !== undefined) return known;
    this.#numbers.set(text, this.#numbers.size);
    return this.#numbers.size - 1;
  }
}

function describeShared({ requests, seen, read, hasLostStorage }: State): string {
  let text = `${+hasLostStorage}${seen}`;
  if (read) text += `r${read.needed}${read.result}${read.term}${read.round}`;
  for (const sent of requests) text += sent ? ` ${sent.announced}${sent.round}${sent.log}` : " ";
  return text;
}

function describe(replica: Replica): string {
  const { term, hasVoted, hasConfirmed, log, rest, leader } = replica;
  let text = `${term}${+hasVoted}${+hasConfirmed}${log} `;
  for (const each of replica.accepted) text += each;
  for (const each of replica.rounds) text += each;
  for (const each of replica.ledTerms) text += each;
  if (rest) text += `r${rest.term}${rest.round}${rest.log}`;
  if (leader) text += `l${describeLeader(leader)}`;
  for (const each of replica.oldLeaders) text += `o${describeLeader(each)}`;
  for (const each of replica.campaigns) text += `c${each.term}${each.votes}${each.log}`;
  return text;
}

function describeLeader({ term, commit, announced, round, isResting, log }: Leader): string {
  return `${term}${commit}${announced}${round}${+isResting}${log}`;
}
