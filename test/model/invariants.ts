/** The invariants. Those about a single event are checked by the function that performs it. */
import type { Scenario } from "./scenario.ts";
import type { Leader, Log, State, Violation } from "./state.ts";
import { hasMajority, lastTerm, send, update } from "./state.ts";

export function violationOf(state: State, { mistake }: Scenario): Violation | null {
  const { seen, requests, violation } = state;
  if (violation) return violation;
  if (requests.some((sent, term) => sent && term > lastTerm(seen) && !sent.log.startsWith(seen)))
    return "a later leader lacks what clients have seen";
  // The loss of a copy is not the mistake; the vote after it is.
  if (mistake === "votes-after-loss") return null;
  const isDurable = hasMajority(state, ({ log }) => log.startsWith(seen));
  return isDurable ? null : "no majority has what clients have seen";
}

/** Records that a replica leads a term. */
export function lead(state: State, at: number, term: number, log: Log): State {
  const { ledTerms } = state.replicas[at]!;
  if (ledTerms.includes(term)) return state;
  if (state.requests[term]) return violate(state, "a term has two leaders");
  const next = update(state, at, { ledTerms: [...ledTerms, term] });
  return send(next, term, { log, announced: 0, round: 0 });
}

/** Sends a leader's log, whose last entry is new. */
export function sendNewEntry(state: State, { term, log }: Leader): State {
  if (state.requests[term]!.log.length < log.length) return send(state, term, { log });
  return violate(state, "two entries have the same index and term");
}

export function commit(state: State, log: Log): State {
  if (state.seen.startsWith(log)) return state;
  if (log.startsWith(state.seen)) return { ...state, seen: log };
  return violate(state, "two entries are committed at one index");
}

export function violate(state: State, violation: Violation): State {
  return { ...state, violation: state.violation ?? violation };
}
