/**
 * One read, which begins with its first step. Only results that are too old are followed, so a
 * read that completes is a violation.
 */
import { violate } from "./invariants.ts";
import { type Scenario, maxRounds } from "./scenario.ts";
import type { Leader, Read, State, Step } from "./state.ts";
import { enterTerm, hasMajority, lastTerm, raise, send, termAt, update } from "./state.ts";

export function readSteps(state: State, at: number, scenario: Scenario): Step[] {
  switch (scenario.reads) {
    case "rounds":
      return [...beginRound(state, at, scenario), ...respondToRounds(state, at)];
    case "edge":
      return [...claim(state, at), ...reportTerm(state, at)];
    case "sleeping":
      return reportLastEntry(state, at, scenario);
    default:
      return [];
  }
}

/** R1 to R3. A round may also begin without a read (Q1, Q5). */
function beginRound(state: State, at: number, { mistake, terms }: Scenario): Step[] {
  const { leader } = state.replicas[at]!;
  if (!leader || leader.round === maxRounds || !hasOwnCommit(leader)) return [];
  if (leader.isResting && mistake !== "sends-round-at-rest") return [];
  const { term } = leader;
  const round = leader.round + 1;
  const next = send(update(state, at, { leader: { ...leader, round } }), term, {
    round: Math.max(round, state.requests[term]!.round),
  });
  // All replicas can respond to a round of the last term, so earlier rounds of it add nothing.
  const steps = term < terms ? [{ at, action: `begins round ${round}`, next }] : [];
  const result = Math.max(leader.commit, leader.announced);
  if (state.read || result >= state.seen.length) return steps;
  const action = `begins round ${round} for a read of ${result} entries`;
  const read = { ...openRead(state), result, term, round };
  return [...steps, { at, action, next: confirm(next, at, read) }];
}

function respondToRounds(state: State, at: number): Step[] {
  const { term: ownTerm, rounds, ledTerms, hasConfirmed } = state.replicas[at]!;
  const steps: Step[] = [];
  for (const [term, sent] of state.requests.entries()) {
    if (!sent || term < ownTerm || sent.round <= rounds[term]! || ledTerms.includes(term)) continue;
    const next = update(enterTerm(state, at, term), at, {
      rounds: raise(rounds, term, sent.round),
    });
    steps.push({ at, action: `responds to round ${sent.round} of term ${term}`, next });
  }
  const { read } = state;
  if (read && !hasConfirmed && rounds[read.term]! >= read.round) {
    const action = `confirms the read by its response to round ${rounds[read.term]}`;
    steps.push({ at, action, next: confirm(state, at, read) });
  }
  return steps;
}

/** R9 and R11 */
function claim(state: State, at: number): Step[] {
  const { leader } = state.replicas[at]!;
  const read = openRead(state);
  if (!leader || !hasOwnCommit(leader) || leader.announced > leader.commit) return [];
  const { term, commit: result } = leader;
  if (read.result !== null || read.term > term || result >= read.needed) return [];
  const action = `claims ${result} entries in term ${term}`;
  return [{ at, action, next: confirm(state, at, { ...read, result, term }) }];
}

/** R10. A voter may respond before the leader does. */
function reportTerm(state: State, at: number): Step[] {
  const { term, hasConfirmed } = state.replicas[at]!;
  const read = openRead(state);
  if (hasConfirmed || read.needed === 1 || (read.result !== null && term > read.term)) return [];
  const next = confirm(state, at, { ...read, term: Math.max(read.term, term) });
  // The leader will count too.
  if (read.result === null && hasMajority(next, (each) => each.hasConfirmed)) return [];
  return [{ at, action: `tells the edge its term ${term}`, next }];
}

/**
 * R18 to R20. Any replica counts as asleep, and a majority with one last entry completes the read
 * even if none of them knows that it is committed. A result that is too old can only end before
 * the entries that clients have seen.
 */
function reportLastEntry(state: State, at: number, { mistake }: Scenario): Step[] {
  const { log, hasConfirmed } = state.replicas[at]!;
  const read = openRead(state);
  const term = lastTerm(log);
  if (hasConfirmed || log.length >= read.needed) return [];
  if (read.result !== null && (read.result !== log.length || read.term !== term)) return [];
  const next =
    mistake === "sleeping-read-asks-one"
      ? returnResult(state)
      : confirm(state, at, { ...read, result: log.length, term });
  return [{ at, action: `tells the edge its last entry ${term}/${log.length}`, next }];
}

/** True if too many voters have left the term of the leader that has given the result. */
export function isRefuted(state: State, { reads }: Scenario): boolean {
  const { read } = state;
  if (!read || read.result === null || reads === "sleeping") return false;
  return !hasMajority(
    state,
    ({ hasConfirmed, term, rounds }) =>
      hasConfirmed || term <= read.term || (reads === "rounds" && rounds[read.term]! >= read.round),
  );
}

function hasOwnCommit({ log, commit, term }: Leader): boolean {
  return termAt(log, commit) === term;
}

function openRead({ read, seen }: State): Read {
  return read ?? { needed: seen.length, result: null, term: 0, round: 0 };
}

function confirm(state: State, at: number, read: Read): State {
  const next = { ...update(state, at, { hasConfirmed: true }), read };
  const isComplete = read.result !== null && hasMajority(next, ({ hasConfirmed }) => hasConfirmed);
  return isComplete ? returnResult(next) : next;
}

function returnResult(state: State): State {
  return violate(state, "a read returns less than clients had seen");
}
