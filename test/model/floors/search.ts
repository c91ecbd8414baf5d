/**
 * Searches all states of one write: its client, its edges, and its calls. A call whose sender has stopped waiting is _late_:
 * it arrives never, once or many times, at any moment. So it also stands for a lost response, a guess and a copy.
 * The number of attempts has no limit.
 */
import { type Result, searchBreadthFirst, type Step } from "../breadth-first.ts";
import {
  afterCommand,
  afterDeletion,
  emptyMachine,
  type Floors,
  type Handling,
  handlingsOf,
  type Machine,
  type Violation,
} from "./group.ts";
import { clockReadings, type Scenario } from "./scenario.ts";

interface Sender extends Floors {
  readonly isAmbiguous: boolean;
}

interface State {
  readonly committed: readonly Machine[];
  readonly othersLeft: number;
  readonly client: Sender | "new" | "not_applied";
  /** The edge whose response the client awaits. */
  readonly edge: Sender | null;
  /** An edge that still takes its request for the only one, although the client has given up on it. */
  readonly lateEdge: Sender | null;
  /** Sorted, and without duplicates. */
  readonly lateCalls: readonly Floors[];
  readonly violation: Violation | null;
}

type Steps = Generator<Step<State>>;
type Handle = (state: State, call: Floors) => readonly Handling[];

const show = ({ sequence, time }: Floors): string =>
  `floor ${sequence}${time === 0 ? "" : ` and time ${time}`}`;

const keyOfSender = (sender: Sender | string | null): string | null =>
  sender === null || typeof sender === "string"
    ? sender
    : `${sender.sequence}.${sender.time}.${+sender.isAmbiguous}`;

const keyOfGroup = ({ committed }: State): string =>
  committed
    .map((each) => `${each.sequence}.${each.time}.${+each.isDeleted}.${each.writtenAt}`)
    .join();

export function searchFloors(scenario: Scenario): Result<Violation> {
  const handlings = new Map<string, readonly Handling[]>();
  const handle: Handle = (state, call) => {
    const key = `${keyOfGroup(state)} ${show(call)}`;
    if (!handlings.has(key)) handlings.set(key, handlingsOf(state.committed, call, scenario));
    return handlings.get(key)!;
  };
  return searchBreadthFirst<State, Violation, Step<State>>({
    first: {
      committed: [emptyMachine],
      othersLeft: scenario.others,
      client: "new",
      edge: null,
      lateEdge: null,
      lateCalls: [],
      violation: null,
    },
    *stepsOf(state) {
      yield* clientSteps(state, scenario);
      yield* edgeSteps(state, "edge", scenario, handle);
      yield* edgeSteps(state, "lateEdge", scenario, handle);
      for (const call of state.lateCalls)
        for (const handling of handle(state, call))
          yield {
            action: `a late call has ${show(call)}: ${handling.action}`,
            next: after(state, handling),
          };
      yield* otherSteps(state, scenario);
    },
    violationOf: ({ violation, client, committed }) =>
      client === "not_applied" && committed.at(-1)!.writtenAt > 0
        ? "the write is applied despite not_applied"
        : violation,
    keyOf: (state) =>
      [
        keyOfGroup(state),
        state.othersLeft,
        [state.client, state.edge, state.lateEdge].map(keyOfSender),
        state.lateCalls.map(show),
      ].join(" "),
  });
}

const commit = (state: State, machine: Machine): State => ({
  ...state,
  committed: [...state.committed, machine],
});

const after = (state: State, { committed, violation }: Handling): State =>
  committed === undefined ? state : { ...commit(state, committed), violation: violation ?? null };

function withLateCall(state: State, { sequence, time }: Floors): State {
  const others = state.lateCalls.filter((each) => each.sequence !== sequence || each.time !== time);
  const lateCalls = [...others, { sequence, time }].sort(
    (a, b) => a.sequence - b.sequence || a.time - b.time,
  );
  return { ...state, lateCalls };
}

/** A success and the outcome `unknown` promise nothing that could fail later, so the client need not report them. */
function* clientSteps(state: State, scenario: Scenario): Steps {
  const { client, edge, committed } = state;
  const { owner, mistake } = scenario;
  if (client === "not_applied") return;
  if (client === "new") {
    // An older sequence number is that of an earlier step, since the request can take any time.
    const sequence = owner === "client" ? committed.at(-1)!.sequence : 0;
    for (const time of owner === "client" ? clockReadings(scenario) : [0]) {
      const sender = { sequence, time, isAmbiguous: false };
      const first = mistake === "time-only-in-retry" ? { ...sender, time: 0 } : sender;
      yield {
        action: `the client sends ${show(first)}`,
        next: { ...state, client: sender, edge: first },
      };
    }
    return;
  }
  if (edge === null) {
    const times =
      mistake === "ambiguous-client-changes-time" ? clockReadings(scenario) : [client.time];
    for (const time of times) {
      const retry = { ...client, time };
      yield { action: `the client retries with ${show(retry)}`, next: { ...state, edge: retry } };
    }
    return;
  }
  if (!edge.isAmbiguous) {
    // This includes `bad_time_floor`, and the refusal of the parameter by an edge of 0.7.
    const refused = { ...state, edge: null };
    yield { action: "the client reports not_applied", next: { ...refused, client: "not_applied" } };
    yield {
      action: "the client begins again after a refusal",
      next: { ...refused, client: "new" },
    };
  }
  if (owner === "edge") return;
  const left = { ...state, client: { ...client, isAmbiguous: true }, edge: null };
  const continues = scenario.hasLateEdges === true && !client.isAmbiguous;
  yield {
    action: "the client gets no response",
    next: continues ? { ...left, lateEdge: edge } : withLateCall(left, edge),
  };
}

/** An edge of 0.7 takes a subset of these steps: it refuses a time floor, and adds none. */
function* edgeSteps(
  state: State,
  which: "edge" | "lateEdge",
  scenario: Scenario,
  handle: Handle,
): Steps {
  const edge = state[which];
  if (edge === null) return;
  const { mistake } = scenario;
  const name = which === "edge" ? "the edge" : "the late edge";
  const newest = state.committed.at(-1)!;
  const isFree =
    !edge.isAmbiguous && !(scenario.owner === "client" && scenario.keepsClientFloor === true);
  const take = (floors: Partial<Floors>): Step<State> => ({
    action: `${name} takes ${show({ ...edge, ...floors })}`,
    next: { ...state, [which]: { ...edge, ...floors } },
  });
  if (isFree || mistake === "ambiguous-edge-raises-floor")
    for (const { sequence } of state.committed)
      if (sequence !== edge.sequence) yield take({ sequence });
  for (const time of timesFor(edge, scenario)) if (time !== edge.time) yield take({ time });

  const isAmbiguous = edge.isAmbiguous || mistake !== "lost-guess-forgotten";
  yield {
    action: `${name} gets no response`,
    next: { ...withLateCall(state, edge), [which]: { ...edge, isAmbiguous } },
  };
  for (const handling of handle(state, edge)) {
    const action = `${name} sends ${show(edge)}: ${handling.action}`;
    // The edge may miss the result, and then continues like one whose call is late.
    const next =
      handling.result === "applied" ? { ...state, [which]: { ...edge, isAmbiguous: true } } : state;
    yield { action, next: after(next, handling) };
    const mayCreate =
      isFree || handling.isFloorValid === true || mistake === "creates-despite-expiry";
    if (handling.result !== "missing" || !mayCreate || !newest.isDeleted) continue;
    const violation = handling.wasWritten ? "a deleted write creates its namespace again" : null;
    yield {
      action: `${action}, and ${edge.isAmbiguous ? "the ambiguous" : "the"} write creates the namespace`,
      next: { ...commit(state, afterCommand(newest, 0)), violation },
    };
  }
}

/** The time floors that an edge may give its next attempt. */
function timesFor({ time, isAmbiguous }: Sender, scenario: Scenario): number[] {
  const { owner, mistake } = scenario;
  if (mistake === "old-edge-ignores-time") return [0];
  if (isAmbiguous && mistake !== "ambiguous-edge-changes-time") return [];
  if (owner === "edge" || (mistake === "edge-adds-time" && time === 0))
    return clockReadings(scenario);
  return mistake === "edge-drops-time" ? [0] : [];
}

/** A deletion needs no tick for safety, and a leader of 0.7 gives it none. */
function* otherSteps(state: State, scenario: Scenario): Steps {
  if (state.othersLeft === 0) return;
  const newest = state.committed.at(-1)!;
  const counted = { ...state, othersLeft: state.othersLeft - 1 };
  for (const tick of clockReadings(scenario)) {
    const how = tick === 0 ? "without a tick" : `with tick ${tick}`;
    const what = newest.isDeleted ? "creates the namespace" : "writes";
    yield {
      action: `another client ${what} ${how}`,
      next: commit(counted, afterCommand(newest, tick)),
    };
    if (!newest.isDeleted)
      yield {
        action: `another client deletes the namespace ${how}`,
        next: commit(counted, afterDeletion(newest, tick, scenario)),
      };
  }
}
