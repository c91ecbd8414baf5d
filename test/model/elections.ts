/** Elections without timers, pre-votes and E8: any replica campaigns at any time. */
import { lead } from "./invariants.ts";
import type { Scenario } from "./scenario.ts";
import type { Campaign, Log, State, Step } from "./state.ts";
import { enterTerm, isMajority, lastTerm, newLeader, update } from "./state.ts";

export function electionSteps(state: State, at: number, scenario: Scenario): Step[] {
  return [...campaign(state, at, scenario), ...votes(state, at), ...newerTerms(state, at)];
}

function campaign(state: State, at: number, scenario: Scenario): Step[] {
  const { term: before, log, campaigns } = state.replicas[at]!;
  const term = before + 1;
  if (term > scenario.terms || state.requests[term]) return [];
  const next = update(enterTerm(state, at, term), at, {
    hasVoted: true,
    campaigns: [...campaigns, { term, log, votes: 1 }],
  });
  return [{ at, action: `campaigns in term ${term}`, next }];
}

function votes(state: State, at: number): Step[] {
  const voter = state.replicas[at]!;
  const steps: Step[] = [];
  for (const [candidate, { campaigns }] of state.replicas.entries()) {
    for (const request of campaigns) {
      const { term, log } = request;
      const isFree = term > voter.term || (term === voter.term && !voter.hasVoted);
      if (candidate === at || !isFree || !isAsComplete(log, voter.log)) continue;
      const voted = update(enterTerm(state, at, term), at, { hasVoted: true });
      const action = `votes in term ${term} for the candidate with log ${log}`;
      steps.push({ at, action, next: countVote(voted, candidate, request) });
    }
  }
  return steps;
}

function isAsComplete(log: Log, other: Log): boolean {
  return (lastTerm(log) - lastTerm(other) || log.length - other.length) >= 0;
}

function countVote(state: State, at: number, request: Campaign): State {
  const { term, campaigns, oldLeaders } = state.replicas[at]!;
  const counted = { ...request, votes: request.votes + 1 };
  if (!isMajority(state, counted.votes))
    return update(state, at, { campaigns: campaigns.with(campaigns.indexOf(request), counted) });
  const leader = newLeader(request.term, request.log);
  const elected = lead(state, at, request.term, request.log);
  // If the candidate has stored a newer term since, only an old instance of it can win.
  return update(
    elected,
    at,
    term === leader.term ? { leader } : { oldLeaders: [...oldLeaders, leader] },
  );
}

/** Any message with a newer term arrives, and has no other effect (E3). */
function newerTerms(state: State, at: number): Step[] {
  const newest = Math.max(...state.replicas.map(({ term }) => term));
  const steps: Step[] = [];
  for (let term = state.replicas[at]!.term + 1; term <= newest; term++)
    steps.push({ at, action: `stores term ${term}`, next: enterTerm(state, at, term) });
  return steps;
}
