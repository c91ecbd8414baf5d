/** Searches all states of a model breadth first, so a counterexample is a shortest one. */

export interface Step<State> {
  readonly action: string;
  readonly next: State;
}

export interface Model<State, Violation, OwnStep extends Step<State>> {
  readonly first: State;
  readonly stepsOf: (state: State) => Iterable<OwnStep>;
  readonly violationOf: (state: State) => Violation | null;
  /** Returns the state from which the search continues; null if it need not. */
  readonly reduce?: (state: State) => State | null;
  /** Equivalent states have the same key. */
  readonly keyOf: (state: State, previous: State) => unknown;
  /** Returns the line of a step in a trace. The default is its action. */
  readonly describe?: (step: OwnStep) => string;
}

export interface Result<Violation> {
  readonly states: number;
  /** All actions that were possible in any state. */
  readonly actions: ReadonlySet<string>;
  readonly violation: Violation | null;
  /** The steps to the violation. */
  readonly trace: readonly string[];
}

/** A step, and those before it. */
type Path = { readonly line: string; readonly before: Path } | null;

export function searchBreadthFirst<State, Violation, OwnStep extends Step<State>>({
  first,
  stepsOf,
  violationOf,
  reduce = (state) => state,
  keyOf,
  describe = ({ action }) => action,
}: Model<State, Violation, OwnStep>): Result<Violation> {
  const visited = new Set([keyOf(first, first)]);
  const actions = new Set<string>();
  let level: { state: State; path: Path }[] = [{ state: first, path: null }];
  while (level.length > 0) {
    const nextLevel: typeof level = [];
    for (const { state, path: before } of level) {
      for (const step of stepsOf(state)) {
        actions.add(step.action);
        const violation = violationOf(step.next);
        if (violation !== null) {
          const trace = [...traceOf(before), describe(step)];
          return { states: visited.size, actions, violation, trace };
        }
        const reduced = reduce(step.next);
        if (reduced === null) continue;
        const key = keyOf(reduced, state);
        if (visited.has(key)) continue;
        visited.add(key);
        nextLevel.push({ state: reduced, path: { line: describe(step), before } });
      }
    }
    level = nextLevel;
  }
  return { states: visited.size, actions, violation: null, trace: [] };
}

function traceOf(path: Path): string[] {
  return path ? [...traceOf(path.before), path.line] : [];
}
