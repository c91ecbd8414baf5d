/**
 * Compares the state hashes that replicas report (docs/internals/replica-rules.md, I2). The comparison blames no replica,
 * because a majority can consist of one wrong replica and those that have copied its state.
 */
import type { CheckedReplica, CheckProgress } from "../../protocol/check.ts";
import type { ClusterWarning } from "../../protocol/cluster-status.ts";
import type { ReplicaStatus } from "../../protocol/management.ts";

/** Hashes are comparable at the same log index, if they have the same formula. */
const placeOf = (index: number, hash: string): string => `${index} ${/^\d+\./.exec(hash)?.[0]}`;

/** Warns of replicas that serve different states at the same log index. */
export function warnAboutStates(statuses: readonly ReplicaStatus[]): readonly ClusterWarning[] {
  const warning =
    findDifference(statuses, "stateHash", "state hashes") ??
    findDifference(statuses, "keySum", "key sums");
  return warning === null ? [] : [warning];
}

function findDifference(
  statuses: readonly ReplicaStatus[],
  field: "stateHash" | "keySum",
  label: string,
): ClusterWarning | null {
  const comparable = Map.groupBy(
    statuses.filter((each) => !each.diverged && each[field] !== undefined),
    ({ epoch, lastApplied, stateHash }) => `${epoch} ${placeOf(lastApplied, stateHash)}`,
  );
  const group = [...comparable.values()].find((all) =>
    all.some((each) => each[field] !== all[0]![field]),
  );
  if (group === undefined) return null;
  const values = group.map((each) => `${each[field]} at replica ${each.id}`).join(", ");
  const detail = `the ${label} at log entry ${group[0]!.lastApplied} differ: ${values}`;
  return { code: "different_states", replicas: group.map(({ id }) => id), detail };
}

/** The hashes that replicas report to a check, each at its own time. */
export class ReportedHashes {
  readonly #fromIndex: number;
  readonly #places = new Map<
    string,
    { readonly index: number; readonly byId: Map<string, string> }
  >();

  /** @param fromIndex the start of the check. Earlier hashes say nothing about the present states. */
  constructor(fromIndex: number) {
    this.#fromIndex = fromIndex;
  }

  add(id: string, hashes: CheckProgress["hashes"]): void {
    for (const [index, hash, keySum] of hashes) {
      if (index < this.#fromIndex) continue;
      const place = placeOf(index, hash);
      const byId = this.#places.get(place)?.byId ?? new Map<string, string>();
      this.#places.set(place, { index, byId: byId.set(id, `${hash}, with the key sum ${keySum}`) });
    }
  }

  /** Returns the replicas with their results; null if they have no log index in common yet. */
  compare(replicas: readonly CheckedReplica[]): readonly CheckedReplica[] | null {
    const newest = [...this.#places.values()]
      .toSorted((a, b) => b.index - a.index)
      .find(({ byId }) => replicas.every(({ id }) => byId.has(id)));
    if (newest === undefined) return null;
    const { index, byId } = newest;
    if (new Set(byId.values()).size === 1)
      return replicas.map((each) => ({ ...each, result: "intact" }));
    return replicas.map((each) => ({
      ...each,
      result: "different",
      cause: `its state hash at log entry ${index} is ${byId.get(each.id)}`,
    }));
  }
}
