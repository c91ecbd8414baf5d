/** The verdict on the health of a namespace, which `/v1/status`, the CLI and the dashboard share. Each words it for its readers. */
import type { ClusterReplica, ClusterStatus, ClusterWarning } from "./cluster-status.ts";

/**
 * Returns how many more replicas can fail before writes fail: 0 if a group survives no further failure, and a negative
 * number if it has no majority.
 *
 * @param working the voters that respond. By default, all do.
 */
export const countSpareReplicas = (voters: number, working = voters): number =>
  working - (Math.floor(voters / 2) + 1);

/** The facts about a group. The lists have ids of replicas. */
export interface GroupFacts {
  /** The voters. During a change of the members, the previous voters need a majority too. */
  readonly quorums: readonly (readonly string[])[];
  /** They respond, and have the data. */
  readonly working: readonly string[];
  /** They vote, but never lead. */
  readonly diverged: readonly string[];
  /** They lack a current copy. */
  readonly behind: readonly string[];
  /** Also true for a sleeping group, which needs no election. */
  readonly hasLeader: boolean;
  readonly isFull?: boolean;
  readonly statesDiffer?: boolean;
}

/** A number of replicas in the quorum that has the fewest to spare. */
export interface Share {
  readonly count: number;
  readonly voters: number;
  readonly spare: number;
}

export interface Health {
  /** Writes fail in all states but `healthy`, `no_spare` and `different_states`. */
  readonly state:
    | "healthy"
    | "no_spare"
    | "different_states"
    | "no_majority"
    | "no_leader"
    | "full";
  readonly working: Share;
  /** The working replicas that could lead. */
  readonly current: Share;
}

/** The state `no_majority` with a majority of working replicas means that all of them have diverged. */
export function judgeHealth(facts: GroupFacts): Health {
  const shareOf = (ids: readonly string[]): Share =>
    facts.quorums
      .map((voters) => {
        const count = voters.filter((id) => ids.includes(id)).length;
        return { count, voters: voters.length, spare: countSpareReplicas(voters.length, count) };
      })
      .toSorted((a, b) => a.spare - b.spare)[0]!;
  const intact = facts.working.filter((id) => !facts.diverged.includes(id));
  const working = shareOf(facts.working);
  const current = shareOf(intact.filter((id) => !facts.behind.includes(id)));
  const verdict = (state: Health["state"]): Health => ({ state, working, current });
  if (working.spare < 0 || !facts.quorums.flat().some((id) => intact.includes(id)))
    return verdict("no_majority");
  if (!facts.hasLeader) return verdict("no_leader");
  if (facts.isFull) return verdict("full");
  if (facts.statesDiffer) return verdict("different_states");
  return verdict(current.spare > 0 ? "healthy" : "no_spare");
}

/** The parts of a `ClusterStatus` that the verdict needs. */
export interface JudgedStatus extends Partial<Omit<ClusterStatus, "replicas">> {
  readonly leader: string | null;
  readonly replicas: readonly (Pick<ClusterReplica, "id"> & Partial<ClusterReplica>)[];
}

export function factsOf({ leader, replicas, warnings }: JudgedStatus): GroupFacts {
  const idsOf = (test: (replica: Partial<ClusterReplica>) => unknown): string[] =>
    replicas.filter(test).map(({ id }) => id);
  return {
    quorums: [idsOf(({ membership }) => (membership ?? "voter") === "voter")],
    working: idsOf(
      ({ reachable, role }) => reachable !== false && role !== null && role !== "none",
    ),
    diverged: idsOf(({ diverged }) => diverged),
    behind: [
      ...idsOf(({ role }) => role === "candidate" || role === "preCandidate"),
      ...replicasWith("missing_copy", warnings),
    ],
    hasLeader: leader !== null,
    // The leader's size decides. Without a leader, any replica can become the next one.
    isFull: replicas.some((each) => isReplicaFull(each) && (leader ?? each.id) === each.id),
    statesDiffer: replicasWith("different_states", warnings).length > 0,
  };
}

export const isReplicaFull = ({
  storageBytes,
  maxStorageBytes,
}: Partial<ClusterReplica>): boolean => (storageBytes ?? 0) >= (maxStorageBytes ?? Infinity);

/** Returns the ids of the replicas with a warning of this code. */
export const replicasWith = (
  code: ClusterWarning["code"],
  warnings: readonly ClusterWarning[] = [],
): readonly string[] => warnings.flatMap((each) => (each.code === code ? each.replicas : []));

/** A sleeping namespace can serve requests without waking. To its users, it is then not "asleep". */
export const isInUse = (replicas: JudgedStatus["replicas"]): boolean =>
  replicas.some(({ load }) => (load?.requestsPerSecond ?? 0) > 0);
