/** Searches all states of a small group. */
import { type Result, searchBreadthFirst } from "./breadth-first.ts";
import { electionSteps } from "./elections.ts";
import { violationOf } from "./invariants.ts";
import { isRefuted, readSteps } from "./reads.ts";
import { Keys, reduce } from "./reduction.ts";
import { replicationSteps } from "./replication.ts";
import { restartSteps } from "./restarts.ts";
import type { Scenario } from "./scenario.ts";
import { type State, type Step, type Violation, initialState } from "./state.ts";

export function search(scenario: Scenario): Result<Violation> {
  const keys = new Keys();
  return searchBreadthFirst<State, Violation, Step>({
    first: initialState(scenario.replicas, scenario.terms),
    stepsOf: (state) => stepsOf(state, scenario),
    violationOf: (state) => violationOf(state, scenario),
    // The same steps without the read lead to all that could follow.
    reduce: (state) => (isRefuted(state, scenario) ? null : reduce(state, scenario)),
    keyOf: (state, previous) => keys.of(state, previous),
    describe: ({ at, action }) => `${"ABCDE"[at]} ${action}`,
  });
}

function stepsOf(state: State, scenario: Scenario): Step[] {
  const steps: Step[] = [];
  for (const at of state.replicas.keys())
    for (const kind of [replicationSteps, restartSteps, electionSteps, readSteps])
      steps.push(...kind(state, at, scenario));
  return steps;
}
