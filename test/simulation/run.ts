import { Random } from "../../src/raft/random.ts";
import { Violation } from "../invariants/check.ts";
import { BatchClient } from "./batch-client.ts";
import { SimulatedClient } from "./client.ts";
import { SimulatedEdge } from "./edge.ts";
import { recover } from "./liveness.ts";
import { Nemesis } from "./nemesis.ts";
import { PlacementReviewer } from "./placement-reviewer.ts";
import { Trace } from "./trace.ts";
import {
  type FaultName,
  type FaultProfile,
  drawFaultProfile,
  withoutFaults,
} from "./fault-profile.ts";
import { UnrecoverableRun, Simulation } from "./simulation.ts";

/** The parameters of a run. All of them follow from the seed unless they are overridden. */
export interface RunPlan {
  readonly seed: number;
  /** Other variations of a seed have the same parameters, timers and limits, but other random events. Usually 0. */
  readonly variation: number;
  readonly replicas: number;
  readonly clients: number;
  /** Clients that send batches to replicas without an edge. */
  readonly batchClients: number;
  readonly edges: number;
  /** The duration of the faults, in ms of simulated time. */
  readonly ms: number;
  readonly faults: FaultProfile;
}

export interface PlanOverrides {
  readonly variation?: number;
  readonly replicas?: number;
  readonly clients?: number;
  readonly batchClients?: number;
  readonly edges?: number;
  readonly ms?: number;
  /** Faults to switch off. */
  readonly without?: readonly FaultName[];
}

export interface RunResult {
  readonly plan: RunPlan;
  /** Null when every invariant held. */
  readonly violation: Violation | null;
  readonly events: number;
  /** The simulated time at the end. */
  readonly ms: number;
  /** Requests whose result was checked. */
  readonly answers: number;
  /** The number of each coverage event. */
  readonly counts: Readonly<Record<string, number>>;
}

/** Draws the parameters of a seed. */
export function runPlanOf(seed: number, changes: PlanOverrides = {}): RunPlan {
  const random = new Random(seed);
  const among = (...values: readonly number[]): number =>
    values[random.between(0, values.length - 1)]!;
  const drawn = {
    replicas: among(1, 3, 3, 3, 3, 5, 5, 7),
    clients: among(1, 2, 3, 4, 6, 12),
    batchClients: among(0, 0, 1, 2, 4),
    edges: random.between(1, 3),
    ms: among(500, 1000, 2000, 4000),
  };
  const faults = withoutFaults(drawFaultProfile(random), changes.without ?? []);
  const { without: _, ...given } = changes;
  return {
    seed,
    variation: 0,
    ...drawn,
    ...(faults.rareRequestsMs > 0 ? seldomUsed(drawn) : {}),
    ...given,
    faults,
  };
}

/** Few clients and a longer time, in a group that is small enough for quiet writes. */
const seldomUsed = ({
  replicas,
  clients,
  batchClients,
  ms,
}: Omit<RunPlan, "seed" | "variation" | "faults">) => ({
  replicas: replicas === 5 ? 5 : 3,
  clients: Math.min(clients, 3),
  batchClients: Math.min(batchClients, 1),
  ms: 4000 + ms,
});

/**
 * Runs one simulation: a period with faults, in which every invariant must hold, then a
 * recovery without faults. The same plan gives the same run, event by event.
 *
 * An exception in any promise is a violation too, so no seed loses one.
 *
 * @param write receives the trace, one line at a time.
 */
export async function run(plan: RunPlan, write?: (line: string) => void): Promise<RunResult> {
  const trace = new Trace(write);
  const simulation = new Simulation(plan, trace);
  const restore = simulation.virtual.install();
  const judge = (error: unknown): void => simulation.judge(() => throwAsViolation(error));
  process.on("unhandledRejection", judge);
  let violation: Violation | null = null;
  try {
    await live(simulation, plan);
  } catch (error) {
    if (error instanceof UnrecoverableRun) {
      trace.note(() => "no majority with a correct state is left");
      return outcome(simulation, plan, null);
    }
    violation = asViolation(error);
    trace.note(() => violation!.message);
  } finally {
    restore();
    process.off("unhandledRejection", judge);
  }
  return outcome(simulation, plan, violation);
}

function outcome(
  { scheduler, resultChecker, coverage }: Simulation,
  plan: RunPlan,
  violation: Violation | null,
): RunResult {
  const { eventCount: events, nowMs: ms } = scheduler;
  return { plan, violation, events, ms, answers: resultChecker.answered, counts: coverage.counts };
}

function asViolation(error: unknown): Violation {
  if (error instanceof Violation) return error;
  const what = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return new Violation("no exception", what);
}

function throwAsViolation(error: unknown): never {
  throw asViolation(error);
}

async function live(
  simulation: Simulation,
  { seed, clients, batchClients, edges, ms }: RunPlan,
): Promise<void> {
  const allEdges = names("e", edges).map((name) => new SimulatedEdge(simulation, name));
  const allClients = names("c", clients).map(
    (name) => new SimulatedClient(simulation, name, allEdges),
  );
  const batches = names("b", batchClients).map((name) => new BatchClient(simulation, name));
  for (const { life } of simulation.hosts.values()) life.checkLeader(() => {});
  // The founder need not wait for an election timeout. After a takeover, the first writes repeat its probes (L8).
  const { driver } = simulation.host(simulation.initialMembers[0]!).life;
  if (seed % 4 === 0) driver.takeOver();
  else driver.campaign();
  for (const client of [...allClients, ...batches]) client.begin();
  const reviewers = [allEdges[0]!, allEdges.at(-1)!].map(
    (edge, i) => new PlacementReviewer(simulation, `reviewer ${i + 1}`, edge),
  );
  new Nemesis(simulation, allEdges, reviewers, ms).begin();
  await simulation.runFor(ms);
  await recover(simulation, allClients, batches, reviewers);
}

const names = (letter: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${letter}${i + 1}`);
