import { setTimeout as sleep } from "node:timers/promises";
import { expect, type TestContext } from "vitest";
import { createNamespaces } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";
import { Isolate, patiently, runRounds } from "./isolate.ts";
import { type Load, loads, namespace } from "./loads.ts";

interface Run {
  readonly requests: number;
  /** The limit for the growth of the heap during the last two thirds of the requests. */
  readonly maxGrowthMb: number;
}

const clients = 32;

/**
 * Returns the deployed Worker with two smaller bounds, which a load reaches before the first measurement. The real
 * dedup window and block cache grow for tens of thousands of writes, and would hide a leak of the same rate.
 */
async function bundle(): Promise<string> {
  let script = await bundleWorker(null);
  for (const [real, smaller] of [
    ["dedupWindowSize = 32768", "dedupWindowSize = 512"],
    [" cacheBytes: 2 * 1024 * 1024", " cacheBytes: 128 * 1024"],
  ] as const) {
    expect(script.split(real).length - 1, `occurrences of ${real}`).toBe(1);
    script = script.replace(real, smaller);
  }
  return script;
}

/** Returns the lowest of a few measurements, because messages between the replicas can still be in flight. */
async function lowestMegabytes(store: Isolate): Promise<number> {
  const samples = [await store.megabytes()];
  while (samples.length < 4) {
    await sleep(200);
    samples.push(await store.megabytes());
  }
  return Math.min(...samples);
}

/** Runs a load on a new isolate with three replicas. Prints the heap after each third, and checks its growth. */
export async function expectHeapToLevelOff(
  name: keyof typeof loads,
  { requests, maxGrowthMb }: Run,
  context: TestContext,
): Promise<void> {
  const load: Load = loads[name];
  const vars = { REGIONS: "local", ...steadyTimers, ...load.vars };
  const store = await Isolate.start(await bundle(), vars, context);
  await createNamespaces(store.url, [namespace], load.vars?.["KV_ROOT_TOKEN"]);
  await patiently(async () => load.prepare?.(store));
  const rounds = Math.ceil(requests / 3 / (load.requestsPerRound ?? 1));
  const heapsMb: number[] = [];
  let n = 0;
  while (heapsMb.length < 3) {
    let met = 0;
    await runRounds(rounds, clients, async (client) => {
      if ((await load.round(store, n++, client)) !== false) met++;
    });
    expect(met, "rounds that have met the case of the load").toBeGreaterThan(0);
    await load.settle?.(store);
    heapsMb.push(await lowestMegabytes(store));
  }
  console.log(`${name}: ${heapsMb.map((each) => each.toFixed(1)).join(", ")} MB`);
  expect(heapsMb[2]! - heapsMb[0]!, "growth in MB").toBeLessThan(maxGrowthMb);
}
