import { readCluster } from "../../admin/members.ts";
import type { Connection } from "../../client/connection.ts";
import { pause } from "../../client/time.ts";
import type { ClusterReplica } from "../../protocol/cluster-status.ts";
import type { UsageCounts } from "../../protocol/management.ts";

/** The comparison of the states of all replicas. */
export type Comparison =
  | { readonly type: "equal"; readonly entry: number; readonly hash: string }
  | { readonly type: "different" | "undecided"; readonly reason: string };

export interface ReplicaCheck {
  /** The number of replicas. */
  readonly count: number;
  readonly comparison: Comparison;
  /** The operations of each replica since it last started; null if one is unknown. */
  readonly counts: readonly UsageCounts[] | null;
  /** The number of requests that the comparison has taken. */
  readonly statusRequests: number;
}

/** Longer than an election and the restart of a replica, in ms. */
const maxWaitMs = 10_000;

/** About a heartbeat, which tells followers of the last entry. */
const pollMs = 500;

/** Waits until all replicas have applied the same entry, and compares the hashes of their states there. */
export async function checkReplicas(
  connection: Connection,
  signal: AbortSignal,
): Promise<ReplicaCheck> {
  const endMs = performance.now() + maxWaitMs;
  const hashes = new AppliedHashes();
  for (let statusRequests = 1; ; statusRequests++) {
    const { replicas } = await readCluster(connection, signal);
    const comparison = hashes.compare(replicas);
    if (comparison.type !== "undecided" || performance.now() + pollMs > endMs) {
      const counts = replicas.flatMap((each) => each.counts ?? []);
      const areAllKnown = counts.length === replicas.length;
      return {
        count: replicas.length,
        comparison,
        counts: areAllKnown ? counts : null,
        statusRequests,
      };
    }
    await pause(pollMs, signal);
  }
}

/** The hashes that replicas have reported, by the entry that they had applied. They report at different times. */
class AppliedHashes {
  readonly #byEntry = new Map<number, Map<string, string>>();

  compare(replicas: readonly ClusterReplica[]): Comparison {
    const diverged = replicas.find((each) => each.diverged === true);
    if (diverged !== undefined) {
      return { type: "different", reason: `the state of ${nameOf(diverged)} has diverged` };
    }
    for (const { id, lastApplied, stateHash } of replicas) {
      if (lastApplied === null || stateHash === null) continue;
      this.#byEntry.getOrInsert(lastApplied, new Map()).set(id, stateHash);
    }
    for (const [entry, hashes] of this.#byEntry) {
      const comparison = compareAt(entry, hashes, replicas.length);
      if (comparison !== null) return comparison;
    }
    const silent = replicas.find(({ stateHash }) => stateHash === null);
    const reason =
      silent === undefined
        ? "the replicas have not applied the same entry in time"
        : `${nameOf(silent)} does not respond`;
    return { type: "undecided", reason };
  }
}

/** Compares the hashes at one entry. Returns null if some are missing, and the others are equal. */
function compareAt(
  entry: number,
  hashes: ReadonlyMap<string, string>,
  replicas: number,
): Comparison | null {
  const [hash = ""] = hashes.values();
  const other = [...hashes].find(([, each]) => each !== hash);
  if (other === undefined) return hashes.size < replicas ? null : { type: "equal", entry, hash };
  if (formulaOf(other[1]) !== formulaOf(hash)) {
    return { type: "undecided", reason: "the replicas run releases whose hashes differ" };
  }
  const all = [...hashes].map(([id, each]) => `${each} at replica ${id}`).join(", ");
  return { type: "different", reason: `the state hashes at entry ${entry} differ: ${all}` };
}

/** The version of the hash: see src/kv/hash/state-hash.ts. */
const formulaOf = (hash: string): string => /^\d+(?=\.)/.exec(hash)?.[0] ?? "";

const nameOf = ({ id, region }: ClusterReplica): string => `replica ${id} in ${region}`;
