/** A minute in which all objects are too slow for their timers, while the clients keep writing. */
import { QuorumKVError } from "../../../src/client/index.ts";
import type { Region } from "../../../src/base/regions.ts";
import { Random } from "../../../src/raft/random.ts";
import { Isolates, regionShares } from "../../world/isolates.ts";
import { currentOwner } from "../../world/timers.ts";
import { WriteLedger } from "../../world/traffic-loads.ts";
import { World, type WorldOptions } from "../../world/world.ts";

/** Makes all objects slow by about `ms`. May return how to end that: the usual capacity returns in any case. */
type Slowness = (world: World, ms: number, random: Random) => (() => void) | void;

/** Delays all that an object waits for: its timers, its alarm, its flushes and its calls. */
function delayEvents({ agenda }: World, delayed: (ms: number) => number): () => void {
  const after = agenda.after.bind(agenda);
  agenda.after = (ms, work) => after(currentOwner() === null ? ms : delayed(ms), work);
  return () => (agenda.after = after);
}

const degradeAll =
  (kind: "latency" | "flush"): Slowness =>
  (world, degree) => {
    const all = regionShares.map(([region]) => world.degrade({ region, kind, degree }));
    return () => all.forEach((each) => world.recover(each));
  };

/** Longer than any caller waits, so a full queue has only work for calls that have ended. */
const maxQueueMs = 8000;

export const slownesses = {
  threads: (world, ms) => world.setCapacity({ slowdown: ms / 10, maxQueueMs }),
  "refusing threads": (world, ms) => world.setCapacity({ slowdown: ms / 2 }),
  flushes: degradeAll("flush"),
  calls: degradeAll("latency"),
  "late events": (world, ms, random) => delayEvents(world, (due) => due + random.between(0, ms)),
  /** One machine has all objects, and runs them only for a moment at a time. */
  pauses: (world, ms) =>
    delayEvents(world, (due) => {
      const phaseMs = (world.agenda.nowMs + due) % ms;
      return phaseMs < 50 ? due : due + ms - phaseMs;
    }),
} satisfies Record<string, Slowness>;

export interface SlowMinute extends Pick<WorldOptions, "seed" | "vars"> {
  readonly slowness: keyof typeof slownesses;
  readonly ms: number;
  /** Each client has its own isolate, and begins a put every `everyMs`, whether or not its earlier ones have ended. */
  readonly clients: number;
  readonly everyMs: number;
  /** Multiplies the CPU time of the objects before and after the slow minute. The default is 1. */
  readonly slowdown?: number;
}

export interface Recovery {
  /** The share of the puts of the slow minute that have failed. */
  readonly failedShare: number;
  /** The time from the end of that minute until each client has had a later put acknowledged. */
  readonly resumedMs: number;
  /** The time from the end of that minute to the start of the last put that has failed. */
  readonly lastFailureMs: number;
  /** Lost or repeated writes, and errors in the logs. */
  readonly problems: readonly string[];
}

const [warmMs, slowMs, recoveryMs] = [3000, 60_000, 20_000];

export function runSlowMinute(options: SlowMinute): Promise<Recovery> {
  const { slowness, ms, clients, everyMs, slowdown = 1, seed = 1, vars = {} } = options;
  const regions: Region[] = ["enam", "wnam", "weur"];
  const capacity = { slowdown, maxQueueMs };
  const world = new World({ regions, seed, vars, capacity, hasLightBodies: true });
  const random = new Random(seed);
  const isolates = new Isolates(world, {
    count: clients,
    lifetimeMs: Infinity,
    hasRetries: true,
    draw: () => 0.5,
    onResponse: () => {},
  });
  const ledger = new WriteLedger();
  const puts: { client: number; startMs: number; endMs: number; isOk: boolean }[] = [];

  async function put(client: number): Promise<void> {
    const startMs = world.agenda.nowMs;
    const key = `k${client}`;
    let failure: QuorumKVError | null = null;
    await isolates
      .at(client)
      .kv.put(key, "x")
      .catch((error: unknown) => {
        if (!(error instanceof QuorumKVError)) throw error;
        failure = error;
      });
    ledger.note(key, failure);
    puts.push({ client, startMs, endMs: world.agenda.nowMs, isOk: failure === null });
  }

  const sent: Promise<void>[] = [];
  async function sendFor(durationMs: number): Promise<void> {
    for (const endMs = world.agenda.nowMs + durationMs; world.agenda.nowMs < endMs;) {
      sent.push(put(sent.length % clients));
      await world.pause(everyMs / clients);
    }
  }

  return world.run(async () => {
    await put(0);
    await sendFor(warmMs);
    const beganMs = world.agenda.nowMs;
    const end = slownesses[slowness](world, ms, random);
    await sendFor(slowMs);
    end?.();
    world.setCapacity(capacity);
    const endedMs = world.agenda.nowMs;
    await sendFor(recoveryMs);
    await Promise.all(sent);
    const during = puts.filter(({ startMs }) => startMs >= beganMs && startMs < endedMs);
    const after = puts.filter(({ startMs }) => startMs >= endedMs);
    const firstSuccessMs = (client: number): number =>
      after.find((each) => each.client === client && each.isOk)?.endMs ?? Infinity;
    const failuresMs = after.filter(({ isOk }) => !isOk).map(({ startMs }) => startMs);
    return {
      failedShare: during.filter(({ isOk }) => !isOk).length / during.length,
      resumedMs: Math.max(...after.map(({ client }) => firstSuccessMs(client))) - endedMs,
      lastFailureMs: Math.max(endedMs, ...failuresMs) - endedMs,
      problems: [...(await ledger.findViolations(world)), ...world.errors],
    };
  });
}
