import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster, ClusterStatus } from "../../../src/cluster/start.ts";
import { authorize } from "../../../src/cluster/vars.ts";
import type { ClusterCounts } from "../../../src/cluster/worker/counts.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { eventually } from "../eventually.ts";

/** Waits for a leader that a majority of the reachable replicas agrees on. */
export async function leaderOf(cluster: Cluster): Promise<string> {
  return eventually("a leader is known", async () => (await cluster.status()).leader);
}

/** Waits until all replicas are reachable and have the same leader, log and state. */
export async function settled(cluster: Pick<Cluster, "status">): Promise<ClusterStatus> {
  return eventually("all replicas are equal", async () => {
    const status = await cluster.status();
    const states = status.replicas.map(
      ({ reachable, leader, lastApplied, lastLogIndex, stateHash }) =>
        JSON.stringify([reachable, leader, lastApplied, lastLogIndex, stateHash]),
    );
    const isSettled =
      status.leader !== null && status.replicas[0]?.reachable && new Set(states).size === 1;
    if (!isSettled) throw new Error(`not settled: ${JSON.stringify(status)}`);
    return status;
  });
}

/** Transfers the leadership of the namespace `default`, unless the replica has it. */
export async function makeLeader(cluster: Cluster, replica: string): Promise<void> {
  await eventually(`replica ${replica} leads`, async () => {
    if ((await cluster.status()).leader === replica) return true;
    const init = { method: "POST", body: JSON.stringify({ replica }) };
    throw new Error(
      await (await fetch(`${cluster.url}/v1/ns/default/cluster/leader`, init)).text(),
    );
  });
}

/**
 * Runs a check that needs the leader to stay, in a cluster that cannot have `steadyTimers`. A failed check runs again only
 * if there was an election meanwhile.
 */
export async function inOneTerm(
  cluster: Cluster,
  check: (status: ClusterStatus) => Promise<void>,
): Promise<void> {
  for (;;) {
    const status = await settled(cluster);
    try {
      return await check(status);
    } catch (error) {
      if ((await settled(cluster)).term === status.term) throw error;
    }
  }
}

/**
 * Waits until the replicas report that they sleep, and their activity then does not change for 400 ms, in which the
 * last calls end. Returns that activity.
 *
 * @param activity returns counts that only requests, alarms and writes change.
 * @param isAsleep tells sleep from a process that gets no CPU time. Leave it out only for releases that cannot report it.
 */
export function quiescent<T>(
  activity: () => Promise<T>,
  isAsleep: () => Promise<boolean> = async () => true,
): Promise<T> {
  const check = async (): Promise<T | null> => {
    if (!(await isAsleep())) return null;
    const before = await activity();
    await sleep(400);
    return JSON.stringify(await activity()) === JSON.stringify(before) ? before : null;
  };
  return eventually("all replicas are quiescent", check, { everyMs: 100 });
}

/** Waits until the namespaces and the registry sleep. Returns the counts of the cluster. */
export function asleep(
  cluster: Cluster,
  namespaces: readonly string[] = ["default"],
  token: string | null = null,
): Promise<ClusterCounts> {
  const isAsleep = async (): Promise<boolean> => {
    for (const name of [...namespaces, systemNamespace]) {
      // Unlike `cluster.status`, a scrape does not wake a group that has lost its leader, or is just falling asleep.
      const response = await fetch(`${cluster.url}/metrics?ns=${name}`, {
        headers: authorize(token),
      });
      if (!/^quorumkv_asleep\{.* 1$/m.test(await response.text())) return false;
    }
    return true;
  };
  return quiescent(() => cluster.counts(), isAsleep);
}
