/** A scenario with a fixed number of calls at even intervals. Gets and increments alternate, from three regions and 120 isolates. */
import type { ClientBatch } from "../../src/protocol/client.ts";
import type { ScenarioCall } from "./scenario-results.ts";
import { earlySeconds, regions, ScenarioRun, type Setting } from "./scenario-run.ts";

export { leadershipOf } from "./scenario-run.ts";

export interface DegradedTraffic extends Omit<Setting, "tenants"> {
  /** The default is 4. */
  readonly perSecond?: number;
  /** The number of calls that count. They begin 15 s after the faults, and not before the fifth call. The default is 180. */
  readonly calls?: number;
  /**
   * True if the counted calls also wait until a write has met an error. Followers probe their leader only after a leader check
   * (G1), and rare writes can all pass a fault that fails only some calls.
   */
  readonly waitsForError?: boolean;
}

export interface DegradedResult {
  /** Describes each counted call that has failed. */
  readonly failures: readonly string[];
  readonly failedShare: number;
  /** The rise of the Raft term. */
  readonly newTerms: number;
  /** The leader after the last call. */
  readonly leader: string | null;
}

/** All of these writes pass a fault that fails half of the calls in one of a million runs. */
const maxFurtherWrites = 20;

/** @throws Error if a degradation has met no call of the store, or if an increment is lost or has counted twice. */
export async function runDegraded(traffic: DegradedTraffic): Promise<DegradedResult> {
  const { perSecond = 4, calls = 180, waitsForError = false } = traffic;
  const run = new ScenarioRun(traffic);
  const { world } = run;

  /** The calls with even numbers are writes. */
  async function offer(first: number, count: number, phase: ScenarioCall["phase"]): Promise<void> {
    const startMs = world.agenda.nowMs;
    for (let i = 0; i < count; i++) {
      const number = first + i;
      const from = regions[Math.abs(number) % 3]!;
      const sender = { from, isolate: 1 + Math.floor(40 * Math.random()), namespace: "shop" };
      run.send(sender, number % 2 === 0, phase);
      await world.pause(Math.round(startMs + (1000 * (i + 1)) / perSecond) - world.agenda.nowMs);
    }
  }

  async function duringFaults(): Promise<void> {
    let isWaiting = waitsForError;
    if (isWaiting)
      world.observeCalls(({ request, response }) => {
        const isWrite = (request as ClientBatch | null)?.requests?.[0]?.type === "transaction";
        if (isWrite && response instanceof Error) isWaiting = false;
      });
    const uncounted = Math.max(4, Math.ceil(earlySeconds * perSecond));
    await offer(-uncounted, uncounted, "early");
    for (let i = 0; i < maxFurtherWrites; i++) if (isWaiting) await offer(-2, 2, "early");
    await offer(0, calls, "late");
  }

  const { late, newTerms, leaders } = await run.run({
    beforeFaults: () => offer(-1e6, Math.floor(2 * perSecond), "warm-up"),
    duringFaults,
  });
  const { failures, failedShare } = late;
  return { failures, failedShare, newTerms, leader: leaders[0] ?? null };
}
