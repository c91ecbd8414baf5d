/** Sends calls with a timeout of 2 s from three regions and many isolates, while regions are degraded. */
import { QuorumKV, type QuorumKVError } from "../../src/client/index.ts";
import type { Region } from "../../src/edge/group/regions.ts";
import type { DegradationOptions } from "./degradation.ts";
import { GeographySimulation, type WorldOptions } from "./world.ts";

export interface DegradedTraffic extends Omit<WorldOptions, "regions"> {
  readonly faults: readonly DegradationOptions[];
  /** The default is 3. Replica 1 is in enam, and leads at the start. */
  readonly replicas?: 3 | 5;
  /** The default is 4. */
  readonly perSecond?: number;
  /** The number of calls that count. They begin 15 s after the faults, and not before the fifth call. The default is 180. */
  readonly calls?: number;
  /** Runs when the faults begin. */
  readonly onFault?: (world: GeographySimulation) => void;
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

const regions: readonly Region[] = ["enam", "wnam", "weur", "eeur", "apac"];

export async function leadershipOf(world: GeographySimulation, namespace?: string) {
  const working = world.replicas(namespace).filter(({ fate }) => fate === null);
  const statuses = await Promise.all(working.map((each) => world.describe(each)));
  const members = statuses.filter((status) => status.type === "status");
  const term = Math.max(...members.map((status) => status.term));
  const leader = members.find((status) => status.term === term && status.role === "leader");
  return { term, leader: leader?.id ?? null };
}

function clientAt(world: GeographySimulation, from: Region, isolate: number): QuorumKV {
  const fetch = (url: string, init?: RequestInit): Promise<Response> =>
    world.fetch(from, "", url.slice(url.indexOf("/v1/")), { ...init, isolate });
  return new QuorumKV({ fetch }, { namespace: "shop", timeout: "2s", warn: () => {} });
}

/** @throws Error if a fault has met no call, or if an increment is lost or has counted twice. */
export function runDegraded(traffic: DegradedTraffic): Promise<DegradedResult> {
  const { replicas = 3, perSecond = 4, calls = 180 } = traffic;
  const isStore = traffic.worker === undefined;
  const world = new GeographySimulation({
    capacity: {},
    hasLightBodies: true,
    ...traffic,
    regions: regions.slice(0, replicas),
    vars: { SLEEP_AFTER_MS: "1000", ...traffic.vars },
  });
  const failures: string[] = [];
  const increments = { applied: 0, unknown: 0 };

  /** A call with a negative number does not count. */
  async function call(number: number): Promise<void> {
    const from = regions[Math.abs(number) % 3]!;
    const kv = clientAt(world, from, 1 + Math.floor(40 * Math.random()));
    const isWrite = number % 2 === 0;
    try {
      if (!isWrite) return void (await kv.get("n"));
      await (isStore ? kv.increment("n") : kv.put("n", "1"));
      increments.applied++;
    } catch (error) {
      const { code, outcome } = error as QuorumKVError;
      if (isWrite && outcome !== "not_applied") increments.unknown++;
      if (number >= 0)
        failures.push(`${number}: ${isWrite ? "write" : "read"} from ${from}, ${code}`);
    }
  }

  const sent: Promise<void>[] = [];
  async function offer(first: number, count: number): Promise<void> {
    const startMs = world.agenda.nowMs;
    for (let i = 0; i < count; i++) {
      sent.push(call(first + i));
      await world.pause(Math.round(startMs + (1000 * (i + 1)) / perSecond) - world.agenda.nowMs);
    }
  }

  const leadership = async () => (isStore ? leadershipOf(world) : { term: 0, leader: null });
  return world.run(async () => {
    await world.succeed("enam", "PUT", "/keys/n", { body: "0" });
    const before = await leadership();
    await world.pause(60_000);
    await offer(-1e6, Math.floor(2 * perSecond));
    const faults = traffic.faults.map((fault) => world.degrade(fault));
    traffic.onFault?.(world);
    const uncounted = Math.max(4, Math.ceil(15 * perSecond));
    await offer(-uncounted, uncounted + calls);
    await Promise.all(sent);
    if (faults.some(({ hits }) => hits === 0)) throw new Error("a fault has met no call");
    const { term, leader } = await leadership();
    world.heal();
    await world.pause(20_000);
    const total = Number((await world.succeed("weur", "GET", "/keys/n")).text);
    if (isStore && (total < increments.applied || total > increments.applied + increments.unknown))
      throw new Error(`the counter is ${total} after ${JSON.stringify(increments)}`);
    return { failures, failedShare: failures.length / calls, newTerms: term - before.term, leader };
  });
}
