import { type Result, searchBreadthFirst, type Step } from "../breadth-first.ts";
import { creatorSteps, isFoundEmpty, readerSteps } from "./edges.ts";
import { diskLosses, replicaSteps, withPeer } from "./replicas.ts";
import {
  entryIds,
  lostDisksOf,
  numberOf,
  type Scenario,
  signpost,
  type State,
  type Steps,
  toMembers,
} from "./state.ts";

export type Violation = "second group" | "lost write" | "wrong empty read";

function firstState({ creators, earlier }: Scenario): State {
  const ids = [...entryIds, signpost, ...creators.flat()];
  const state: State = {
    disks: Object.fromEntries(ids.map((id) => [id, { storage: 1, referral: null, peer: null }])),
    registry: { hasEntry: earlier?.hasEntry ?? false, record: null },
    creators: creators.map((each) => ({
      phase: "reserve",
      members: toMembers(each),
      responses: {},
    })),
    bootstraps: [],
    referrals: [],
    messages: [],
    histories: 0,
    committed: [],
    read: { responses: {}, isUnregistered: false },
  };
  if (!earlier?.hasGroup) return state;
  const group = { members: toMembers(entryIds), storages: { 1: 1, 3: 1 }, history: 1 };
  const joined = withPeer(withPeer(state, { id: "1", ...group }), { id: "3", ...group });
  return { ...joined, histories: 1, committed: [1] };
}

function violationOf(state: State, scenario: Scenario): Violation | null {
  const [history, second] = state.committed;
  if (second !== undefined) return "second group";
  if (history === undefined || lostDisksOf(state) > 1) return null;
  if (Object.values(state.disks).every(({ peer }) => peer?.history !== history))
    return "lost write";
  return isFoundEmpty(state, scenario) ? "wrong empty read" : null;
}

function replicasKeyOf(state: State): string {
  const parts = [state.disks, state.messages, state.bootstraps, state.referrals, state.committed];
  return `${parts.map(numberOf).join()},${state.histories}`;
}

/** The order of the creators does not matter. */
function keyOf(state: State): string {
  const creators = state.creators.map(numberOf).sort((a, b) => a - b);
  return `${replicasKeyOf(state)},${numberOf(state.registry)},${numberOf(state.read)},${creators.join()}`;
}

function reduce(state: State, { creators, earlier, lostDisks }: Scenario): State | null {
  const { record } = state.registry;
  // If all creators want the same members, these are interchangeable. So it is enough that a record leaves out the last one.
  const isSymmetric = !earlier?.hasGroup && creators.every((ids) => ids === creators[0]);
  const isMirror = record?.storages.some(([id], i) => id !== record.members[i]!.id);
  if (isSymmetric && isMirror) return null;
  // After the last loss, a creator could only repeat calls that are under way.
  const isLast = lostDisks > 0 && lostDisksOf(state) === lostDisks;
  const isSent = state.bootstraps.length === record?.storages.length;
  return isLast && isSent ? { ...state, creators: creators.map(() => null) } : state;
}

export function searchBootstrap(scenario: Scenario): Result<Violation> {
  // Many states differ only in the edges, and share the steps of their replicas.
  const shared = new Map<string, Step<State>[]>();
  function* stepsOf(state: State): Steps {
    const { registry, creators, read } = state;
    const reading = [...readerSteps(state, scenario)];
    // Evidence without a referral only brings a wrong read closer, so the reader takes it as early as it can.
    const early = reading.find(({ action }) => !action.endsWith("with a referral"));
    if (early !== undefined) return yield early;
    yield* reading;
    for (const index of creators.keys()) yield* creatorSteps(state, index, scenario);
    const key = replicasKeyOf(state);
    if (!shared.has(key)) shared.set(key, [...replicaSteps(state, scenario)]);
    for (const { action, next } of shared.get(key)!)
      yield { action, next: { ...next, registry, creators, read } };
    yield* diskLosses(state, scenario);
  }
  return searchBreadthFirst({
    first: firstState(scenario),
    stepsOf,
    violationOf: (state) => violationOf(state, scenario),
    reduce: (state) => reduce(state, scenario),
    keyOf,
  });
}
