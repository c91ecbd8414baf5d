/** Decides from the state of its replicas whether a namespace needs attention. */
import type { ReplicaStatus } from "../../protocol/management.ts";
import type { Attention, AttentionReason } from "../../protocol/store-status.ts";
import { judgeHealth, type Share } from "../../protocol/health.ts";
import { findRecentDamage } from "../cluster/damaged-replicas.ts";
import { warnAboutDegraded } from "../cluster/degraded-replicas.ts";
import { warnAboutLoad } from "../cluster/load.ts";
import { warnAboutStates } from "../cluster/state-hashes.ts";
import { warnAboutStorage } from "../cluster/storage.ts";
import type { NamespaceState } from "./state.ts";

export type ReplicasState = Omit<NamespaceState, "lastBackup">;

export const statusesIn = ({ replicas }: ReplicasState): readonly ReplicaStatus[] =>
  replicas.flatMap(({ status }) => status ?? []);

/** Returns the status with the newest configuration; undefined if no member has responded with one. */
export const newestStatusIn = (state: ReplicasState): ReplicaStatus | undefined =>
  statusesIn(state).toSorted((a, b) => b.epoch - a.epoch || b.membersIndex - a.membersIndex)[0];

/** Returns the reasons in any order. */
export function findAttention(state: ReplicasState): readonly Attention[] {
  if (state.exists === false) {
    return because(
      "not_found",
      "the registry lists the namespace, but no replica has it: its creation or deletion is unfinished, or its storage was lost",
    );
  }
  const newest = newestStatusIn(state);
  const damage = checkDamage(state);
  if (newest === undefined) {
    const replica = damage.length > 0 ? "intact replica" : "replica that has the data";
    return [...because("no_majority", `no ${replica} responds, so all requests fail`), ...damage];
  }
  const statuses = statusesIn(state);
  return [
    ...checkMajority(state, newest),
    ...damage,
    ...checkCopies(state),
    ...warnAboutDegraded(state.leader, statuses)
      .slice(0, 1)
      .flatMap(({ detail }) => because("degraded_replica", detail)),
    ...checkStates(statuses),
    ...warnAboutStorage(state.namespace, statuses).flatMap(({ detail }) =>
      because("nearly_full", detail),
    ),
    ...warnAboutLoad(statuses)
      .slice(0, 1)
      .flatMap(({ detail }) => because("high_load", detail)),
  ];
}

const because = (reason: AttentionReason, detail: string): readonly Attention[] => [
  { reason, detail },
];

function checkMajority(
  state: ReplicasState,
  { members, outgoing = [] }: ReplicaStatus,
): readonly Attention[] {
  const voters = members.filter(({ role }) => role === "voter").map(({ id }) => id);
  const statuses = statusesIn(state);
  const health = judgeHealth({
    quorums: outgoing.length > 0 ? [voters, outgoing] : [voters],
    working: statuses.map(({ id }) => id),
    diverged: statuses.filter(({ diverged }) => diverged).map(({ id }) => id),
    behind: state.unfinishedCopies?.missing ?? [],
    hasLeader: state.isAsleep || state.leader !== null,
  });
  const { working, current } = health;
  if (health.state === "no_majority") {
    return working.spare < 0
      ? because("no_majority", `writes fail with ${format(working)}; default reads fail too`)
      : because("no_majority", "writes fail, because all voters that respond have diverged");
  }
  return [
    ...(health.state === "no_leader" ? because("no_leader", "writes wait for an election") : []),
    ...(current.spare > 0
      ? []
      : because("no_tolerance", `the namespace runs on ${format(current)}`)),
  ];
}

const format = ({ count, voters }: Share): string =>
  `${count} of ${voters} ${voters === 1 ? "replica" : "replicas"}`;

/** Includes replicas that were removed already, because a replacement can take less than the time between two scrapes. */
function checkDamage({ replicas }: ReplicasState): readonly Attention[] {
  const causes = [...findRecentDamage(replicas)].flatMap(([id, cause]) => {
    const replica = replicas.find(({ member }) => member.id === id);
    if (replica === undefined) return `replica ${id}, which was removed: ${cause}`;
    return replica.damage === undefined
      ? []
      : `replica ${id} in ${replica.member.region}: ${cause}`;
  });
  return causes.length === 0 ? [] : because("damaged_replica", causes.join("; "));
}

function checkStates(statuses: readonly ReplicaStatus[]): readonly Attention[] {
  const diverged = statuses.find((status) => status.diverged);
  if (diverged !== undefined)
    return because("diverged", `the state of replica ${diverged.id} differs`);
  return warnAboutStates(statuses).flatMap(({ detail }) => because("diverged", detail));
}

function checkCopies({ replicas, unfinishedCopies }: ReplicasState): readonly Attention[] {
  const missing = replicas
    .filter(
      ({ member, damage }) => damage === undefined && unfinishedCopies?.missing.includes(member.id),
    )
    .map(
      ({ member: { id, region }, isReachable }) =>
        `replica ${id} in ${region} ${isReachable ? "has no current copy" : "does not respond"}`,
    );
  return missing.length === 0 ? [] : because("missing_copy", missing.join(", "));
}
