/** Examines one namespace for the status of the store, without waking it. */
import { logError, messageOf } from "../../protocol/error-log.ts";
import { isVerification, maxCountedKeys } from "../../protocol/limits.ts";
import type { MemberStatus } from "../../protocol/management.ts";
import {
  type Attention,
  type NamespaceStatus,
  reasonsWorstFirst,
  type RemovedReplica,
} from "../../protocol/store-status.ts";
import type { CoveredRange } from "../backups/coverage.ts";
import { Deadline } from "../../base/deadline.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { statusTimeoutMs } from "../../base/statuses.ts";
import { fetchNamespaceState } from "../metrics/fetch-state.ts";
import type { RegistryEntry } from "../namespaces/registry/entries.ts";
import { isRegionUncertain } from "../regions/uncertain-regions.ts";
import { Problem } from "../../base/problem.ts";
import { toSeconds } from "../request/expiry.ts";
import {
  findAttention,
  newestStatusIn,
  type ReplicasState,
  statusesIn,
} from "../metrics/attention.ts";
import { checkBackupAge } from "./backup-age.ts";
import type { Group } from "../../routing/group.ts";

type Listed = Pick<RegistryEntry, "namespace" | "createdMs">;

export interface Examination {
  readonly env: EdgeBindings;
  readonly registry: Group;
  readonly countsKeys: boolean;
  readonly includesDeleted: boolean;
  readonly covered: readonly CoveredRange[];
}

/** The time for the replicas that the settings name, and for those that they name in turn. */
const replicasTimeoutMs = 2 * statusTimeoutMs;

/** An error becomes the reason `unknown`, so that one namespace cannot hide the others. */
export async function examineNamespace(
  entry: Listed,
  { env, registry, countsKeys, includesDeleted, covered }: Examination,
): Promise<NamespaceStatus> {
  try {
    const group = registry.ofNamespace(entry.namespace);
    const state = await fetchNamespaceState(
      group,
      new Deadline(replicasTimeoutMs),
      includesDeleted,
    );
    const [newest] = statusesIn(state).toSorted((a, b) => b.lastApplied - a.lastApplied);
    const deleted = newest?.deleted === true;
    const [keys, ofBackups, removed] = await Promise.all([
      countsKeys ? countKeys(group, state) : null,
      deleted ? [] : checkBackupAge(env, entry, state, covered),
      includesDeleted ? findRemoved(group, state) : null,
    ]);
    // The temporary copy of `backup verify` has one replica on purpose.
    const ofReplicas = findAttention(state).filter(
      ({ reason }) => reason !== "no_tolerance" || !isVerification(entry.namespace),
    );
    const status = describe(entry, group, state, keys, [...ofReplicas, ...ofBackups]);
    return removed === null ? status : { ...status, deleted, removed };
  } catch (error) {
    if (!(error instanceof Problem)) logError("the status of a namespace", error);
    return describe(entry, registry, null, null, [{ reason: "unknown", detail: messageOf(error) }]);
  }
}

/** Asks the replica with the newest state. Returns null if it does not respond, or names no number. */
async function countKeys(group: Group, state: ReplicasState): Promise<number | null> {
  const [newest] = statusesIn(state)
    .filter(({ diverged }) => !diverged)
    .toSorted((a, b) => b.revision - a.revision);
  if (newest === undefined) return null;
  return group.countKeys(newest.id, new Deadline(statusTimeoutMs));
}

/** Returns the removed replicas that may still have their data. */
async function findRemoved(
  group: Group,
  { unfinishedCopies }: ReplicasState,
): Promise<readonly RemovedReplica[]> {
  const asked = (unfinishedCopies?.removed ?? []).map(async (id): Promise<RemovedReplica[]> => {
    const described = await group.status(id, new Deadline(statusTimeoutMs)).catch(() => null);
    if (described === null) return [{ id, region: null }];
    return described.status.type === "status" ? [{ id, region: described.status.region }] : [];
  });
  return (await Promise.all(asked)).flat();
}

function describe(
  { namespace, createdMs }: Listed,
  group: Group,
  state: ReplicasState | null,
  keys: number | null,
  attention: readonly Attention[],
): NamespaceStatus {
  const statuses = state === null ? [] : statusesIn(state);
  const members = (state && newestStatusIn(state))?.members ?? [];
  const behind = new Set([
    ...(state?.unfinishedCopies?.missing ?? []),
    ...(state?.leader?.degraded ?? []),
  ]);
  const describeMember = (member: MemberStatus): NamespaceStatus["replicas"][number] => {
    const { id, region, role, replaces } = member;
    const reachable = state!.replicas.some((each) => each.member.id === id && each.isReachable);
    const lags = behind.has(id) && statuses.some((each) => each.id === id);
    const described = { id, region, role, replaces, reachable, ...(lags && { lagging: lags }) };
    return isRegionUncertain(group, member, statuses)
      ? { ...described, region_uncertain: true }
      : described;
  };
  const rank = ({ reason }: Attention): number => reasonsWorstFirst.indexOf(reason);
  return {
    name: namespace,
    created: createdMs === null ? null : toSeconds(createdMs),
    keys,
    keys_complete: keys !== null && keys < maxCountedKeys,
    bytes: highest(statuses.map(({ storageBytes }) => storageBytes)),
    max_bytes: highest(statuses.map(({ maxStorageBytes }) => maxStorageBytes)),
    requests_per_second: highest(statuses.map(({ load }) => load?.requestsPerSecond)),
    asleep: state?.isAsleep ?? false,
    replicas: members.map(describeMember),
    attention: attention.toSorted((a, b) => rank(a) - rank(b)),
  };
}

function highest(values: readonly (number | undefined)[]): number | null {
  const known = values.filter((value) => value !== undefined);
  return known.length === 0 ? null : Math.max(...known);
}
