/** Changes one key at random times from many isolates. */
import { hasCode, QuorumKVError } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { workerDollars } from "../../src/protocol/prices.ts";
import { Random } from "../../src/raft/random.ts";
import { countsOfAll, dollarsOf } from "../../test/world/bill.ts";
import { regionShares } from "../../test/world/isolates.ts";
import type { World } from "../../test/world/world.ts";
import type { Way } from "./ways.ts";
import { connect, createWorld, timeoutMs } from "./world.ts";

export interface Phase {
  readonly seconds: number;
  readonly begin?: (world: World) => unknown;
}

export interface Call {
  readonly region: Region;
  /** Infinity unless it has succeeded. */
  ms: number;
  error?: unknown;
}

export interface Measured {
  readonly calls: readonly Call[];
  /** The bill of all objects and of one Worker request for each call, in millionths of a dollar. */
  readonly price: number;
}

/** The regions of 20 isolates. */
const isolates = regionShares.flatMap(([region, percent]) =>
  new Array<Region>(percent / 5).fill(region),
);

export const isServed = ({ ms }: Call): boolean => ms <= timeoutMs;

/** As in docs/guides/handle-outages.md. */
export const isOutage = ({ error }: Call): boolean =>
  error instanceof QuorumKVError &&
  error.retryable &&
  (error.status >= 500 || hasCode(error, "timeout", "connection_failed"));

/** Returns the calls that begin in each phase. Throws if a change is lost or doubled. */
export function runPhases(
  way: Way,
  perSecond: number,
  phases: readonly Phase[],
  seed: number,
): Promise<Measured[]> {
  const world = createWorld(seed, way.worker);
  const random = new Random(seed + 1e6);
  const calls: Call[] = [];

  function send(): void {
    const isolate = random.between(0, isolates.length - 1);
    const region = isolates[isolate]!;
    const call: Call = { region, ms: Infinity };
    const startMs = world.agenda.nowMs;
    const id = String(calls.push(call));
    way.change({ world, region, id, kv: connect(world, region, isolate) }).then(
      () => (call.ms = world.agenda.nowMs - startMs),
      (error: unknown) => (call.error = error),
    );
  }

  async function offer({ seconds, begin }: Phase): Promise<Measured> {
    begin?.(world);
    const [first, before] = [calls.length, dollarsOf(countsOfAll(world))];
    const [count, ms] = [Math.round(seconds * perSecond), Math.ceil(1000 * seconds)];
    for (let i = 0; i < count; i++) world.agenda.after(random.between(0, ms - 1), send);
    await world.pause(ms);
    const price = dollarsOf(countsOfAll(world)) - before + workerDollars * count;
    return { calls: calls.slice(first), price };
  }

  return world.run(async () => {
    const admin = connect(world, "enam", -1);
    if (way.countApplied !== null) {
      await admin.put("first", "");
      await way.prepare?.(admin);
      await Promise.all(isolates.map((region, i) => connect(world, region, i).get("first")));
    }
    // The first and the last measured calls must have competitors too.
    const margin = { seconds: timeoutMs / 1000 };
    const measured: Measured[] = [];
    for (const phase of [margin, ...phases, margin]) measured.push(await offer(phase));
    await world.pause(timeoutMs);
    world.heal();
    await world.pause(3 * timeoutMs);
    if (way.countApplied !== null) checkApplied(way, calls, await way.countApplied(admin));
    return measured.slice(1, -1);
  });
}

function checkApplied({ title }: Way, calls: readonly Call[], applied: number): void {
  const least = calls.filter(({ ms }) => ms < Infinity).length;
  const most = calls.filter(
    ({ error }) => !(error instanceof QuorumKVError && error.outcome === "not_applied"),
  ).length;
  if (applied < least || applied > most)
    throw new Error(`${title}: the store has ${applied} changes, instead of ${least} to ${most}`);
}
