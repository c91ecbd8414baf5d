import { cpuSeconds } from "../../test/support/measuring/cpu-seconds.ts";
import { type Load, measure } from "../load/measure.ts";
import type { SeparateStore } from "./start.ts";

/** Processor times in µs for each request. */
export interface Times {
  /** Not a time: the requests in a second. */
  readonly perSecond: number;
  readonly edge: number;
  /** The object that decides: the leader, or the only one. */
  readonly deciding: number;
  /** The mean of the followers; 0 without any. */
  readonly followers: number;
  /** The edge and all objects together. */
  readonly total: number;
}

const maxAttempts = 20;

export async function timesOf(store: SeparateStore, load: Load): Promise<Times> {
  for (let attempt = 1; attempt <= maxAttempts; attempt++) {
    const leader = await leaderOf(store);
    const pids = [store.edgePid, ...store.objectPids];
    const before = pids.map((pid) => cpuSeconds([pid]));
    const { requests, failures, perSecond, cpuUs } = await measure(store, load);
    const [edge, ...objects] = pids.map(
      (pid, i) => ((cpuSeconds([pid]) - before[i]!) / requests) * 1e6,
    );
    if (failures === 0 && (await leaderOf(store)) === leader) {
      const followers = objects.filter((_, i) => i !== leader);
      const sum = followers.reduce((total, each) => total + each, 0);
      const mean = sum / Math.max(1, followers.length);
      return { perSecond, edge: edge!, deciding: objects[leader]!, followers: mean, total: cpuUs };
    }
    console.log(`  once more: ${failures} requests failed, or the leader has changed`);
  }
  throw new Error(`none of ${maxAttempts} runs was clean; leave the machine to the benchmark`);
}

/** The place of the leader among the objects. */
async function leaderOf({ origin, prefix }: SeparateStore): Promise<number> {
  if (prefix === "/") return 0;
  const response = await fetch(`${origin}${prefix.replace(/keys\/$/, "cluster")}`);
  const { leader } = await response.json<{ leader: string | null }>();
  return Number(leader) - 1;
}
