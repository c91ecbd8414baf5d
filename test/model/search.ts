/** Searches all states of a scenario breadth first, so a counterexample is a shortest one. */
import { electionSteps } from "./elections.ts";
import { violationOf } from "./invariants.ts";
import { isRefuted, readSteps } from "./reads.ts";
import { Keys, reduce } from "./reduction.ts";
import { replicationSteps } from "./replication.ts";
import { restartSteps } from "./restarts.ts";
import type { Scenario } from "./scenario.ts";
import { type State, type Step, type Violation, initialState } from "./state.ts";

export interface Result {
  readonly states: number;
  /** All actions that were possible in any state. */
  readonly actions: ReadonlySet<string>;
  readonly violation: Violation | null;
  /** The steps to the violation. */
  readonly trace: readonly string[];
}

/** A step, and those before it. */
type Path = { readonly at: number; readonly action: string; readonly before: Path } | null;

export function search(scenario: Scenario): Result {
  const keys = new Keys();
  const first = initialState(scenario.replicas, scenario.terms);
  const visited = new Set([keys.of(first, first)]);
  const actions = new Set<string>();
  let level: { state: State; path: Path }[] = [{ state: first, path: null }];
  while (level.length > 0) {
    const nextLevel: typeof level = [];
    for (const { state, path: before } of level) {
      for (const { at, action, next } of stepsOf(state, scenario)) {
        const path = { at, action, before };
        actions.add(action);
        const violation = violationOf(next, scenario);
        if (violation) return { states: visited.size, actions, violation, trace: traceOf(path) };
        // The same steps without the read lead to all that could follow.
        if (isRefuted(next, scenario)) continue;
        const reduced = reduce(next, scenario);
        const key = keys.of(reduced, state);
        if (visited.has(key)) continue;
        visited.add(key);
        nextLevel.push({ state: reduced, path });
      }
    }
    level = nextLevel;
  }
  return { states: visited.size, actions, violation: null, trace: [] };
}

function stepsOf(state: State, scenario: Scenario): Step[] {
  const steps: Step[] = [];
  for (const at of state.replicas.keys())
    for (const kind of [replicationSteps, restartSteps, electionSteps, readSteps])
      steps.push(...kind(state, at, scenario));
  return steps;
}

function traceOf(path: Path): string[] {
  return path ? [...traceOf(path.before), `${"ABCDE"[path.at]} ${path.action}`] : [];
}
