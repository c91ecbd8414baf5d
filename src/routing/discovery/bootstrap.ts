/**
 * Starts a new group in two calls to its replicas (docs/internals/edge-rules.md, B1 to B4).
 *
 * 1. `reserveMembers` (reservation.ts): each member that responds stores a random storage id, and nothing else.
 * 2. `bootstrapGroup`: one of them gets a _bootstrap record_ with the members and these ids, and campaigns.
 *
 * Between the two, the registry accepts one record for each namespace, for good. A replica accepts a record only if
 * that has its own storage id. So the second call is safe at any time and at any replica: it starts a Raft member that
 * has forgotten nothing. A write need not wait for the second call if it carries the record too (B8).
 *
 * If the members have placed ids, `referEntryReplicas` comes before the second call, so that no edge finds them empty
 * once the group exists (B7).
 */
import { assert } from "../../assert.ts";
import { systemNamespace } from "../../protocol/limits.ts";
import type { BootstrapRecord, StatusResult } from "../../protocol/management.ts";
import { hasPlacedId, idAbove } from "../../protocol/member-ids.ts";
import { anyRegion } from "../../protocol/settings.ts";
import { isWithoutGroup } from "../../protocol/signposts.ts";
import type { Member } from "../../raft/types.ts";
import type { Deadline } from "../../base/deadline.ts";
import { maxDelayMs } from "../../protocol/cold-starts.ts";
import { callTimeoutMs, isFailing, maxBackoffMs } from "../calls/lateness.ts";
import { canReplicasRun } from "../calls/account-limit.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import type { CreationResult } from "../../base/result.ts";
import { manage } from "../calls/management.ts";
import { type WarmUps, warmUpVoters } from "../calls/warm-up.ts";
import { forgetEmpty } from "../known/seen-empty.ts";
import { roundTripMs } from "../../base/regions.ts";
import { membersIn } from "./members.ts";
import { confirmNoGroup } from "./no-group.ts";
import { type BootstrapObstacle, type Reservation, reserveMembers } from "./reservation.ts";
import { hasReferral } from "./signposts.ts";

/** The record of a new group. Its first member leads first. */
export function toRecord(members: readonly Member[], reservation: Reservation): BootstrapRecord {
  const storages = members.flatMap(({ id }) =>
    reservation.storages.has(id) ? [[id, reservation.storages.get(id)!] as const] : [],
  );
  // The registry keeps a record for good, so the namespace could never elect a leader.
  assert(storages.length > members.length / 2, "a majority has reserved its storage");
  const { lastUsedId } = reservation;
  return {
    members: lastUsedId === 0 ? members : members.with(0, { ...members[0]!, lastUsedId }),
    storages,
  };
}

/** Returns the members of a record that have responded with their recorded storage. */
export const intactMembers = ({ storages }: BootstrapRecord, present: Reservation): string[] =>
  storages.filter(([id, storage]) => present.storages.get(id) === storage).map(([id]) => id);

/** Orders the intact members. If the first member is left out, the one nearest to its region leads in its place. */
export function founders(record: BootstrapRecord, present: Reservation): string[] {
  const distanceMs = (id: string): number =>
    roundTripMs(record.members[0]!.region, record.members.find((each) => each.id === id)!.region);
  const ids = intactMembers(record, present);
  return ids[0] === record.members[0]!.id
    ? ids
    : ids.toSorted((a, b) => distanceMs(a) - distanceMs(b));
}

/**
 * Gives the entry replicas a referral to the members of a record, if these have placed ids. Returns null if the group may begin,
 * for which one entry replica must have stored the referral.
 */
export async function referEntryReplicas(
  group: ReplicaGroupClient,
  { members }: BootstrapRecord,
  deadline: Deadline,
): Promise<BootstrapObstacle | null> {
  if (!hasPlacedId(members)) return null;
  const referral = { voters: members, epoch: 1, nextId: idAbove(members), index: 0 };
  const isReferring = (status: StatusResult | null): boolean =>
    members.every(({ id }) => membersIn(status).some((each) => each.id === id));
  for await (const n of deadline.attempts(maxBackoffMs)) {
    const reachable = group.members.filter(({ id }) => !group.health.isAvoided(id));
    const limit = deadline.within(callTimeoutMs);
    const statuses = await Promise.all(
      (n === 0 && reachable.length > 0 ? reachable : group.members).map(({ id }) =>
        manage(group, id, "retire", { epoch: 1, members, referral }, limit).catch(() => null),
      ),
    );
    // A replica that a deployment has not reached can create a group without a record.
    if (statuses.some((status) => status !== null && !isWithoutGroup(status))) return "exists";
    if (statuses.some(isReferring)) return null;
    if (!statuses.includes(null) || !canReplicasRun(group)) break;
  }
  return "unreachable";
}

/** Sends a record to its intact members, one after the other, until one has joined the group. */
export async function bootstrapGroup(
  group: ReplicaGroupClient,
  record: BootstrapRecord,
  present: Reservation,
  deadline: Deadline,
): Promise<"created" | "exists" | "unconfirmed"> {
  const ids = founders(record, present);
  forgetEmpty(group.known);
  const request = { members: record.members, storages: record.storages };
  for await (const n of deadline.attempts(maxBackoffMs)) {
    const id = ids[n % ids.length]!;
    const limit = deadline.within(callTimeoutMs);
    const result = await manage(group, id, "bootstrap", request, limit).catch(() => null);
    if (result !== null && result.type !== "unavailable") group.known.leader.observeBootstrap(id);
    if (result?.type === "founded") return "created";
    if (result?.type === "exists") return "exists";
    if (!canReplicasRun(group)) break;
  }
  return "unconfirmed";
}

/** Lets a client of the registry avoid the regions in which this group is late or failing. Returns that client. */
export function registryOf(
  group: ReplicaGroupClient,
  registry = group.ofNamespace(systemNamespace),
): ReplicaGroupClient {
  const { health } = group;
  for (const member of [...(group.creation.members ?? []), ...group.members]) {
    if (
      member.region === anyRegion ||
      !(health.isLeftOut(member.id) || isFailing(group, member.id))
    )
      continue;
    for (const { id, region } of registry.voters) {
      if (
        region !== member.region ||
        registry.health.hasRespondedSince(id, Date.now() - maxDelayMs)
      )
        continue;
      registry.health.leaveOut(id);
      if (health.isUnreachable(member.id)) registry.health.noteUnreachable(id);
    }
  }
  return registry;
}

/** Starts the replicas of the registry, which also name its leader. */
export function startRegistry(registry: ReplicaGroupClient): void {
  const warmUps: WarmUps = new Map();
  warmUpVoters(registry, [], warmUps);
  // The write of the record would otherwise need a trip for its floor.
  for (const warmUp of warmUps.values())
    warmUp.then(
      (batch) => registry.known.noteSequenceIn(batch),
      () => {},
    );
}

/** Starts the group of the registry, which no other group can record. */
export async function bootstrapRegistry(
  registry: ReplicaGroupClient,
  deadline: Deadline,
): Promise<CreationResult> {
  const { members } = registry;
  // Their cold start is as slow as that of the replicas. This call can time out while it waits for a connection.
  const askingMain = hasReferral(registry, "main", deadline);
  const reservation = await reserveMembers(registry, members, deadline, { isPatient: true });
  if (typeof reservation === "string")
    return ({ exists: null, older: "older_members", unreachable: "not_created" } as const)[
      reservation
    ];
  const hasExisted = reservation.isComplete
    ? ((await askingMain) ?? (await hasReferral(registry, "main", deadline)))
    : await hasReferral(registry, "all", deadline);
  if (hasExisted === null) return "not_created";
  // Only the loss of all voters of a registry allows a second one (B6).
  const lastUsedId = hasExisted ? await confirmNoGroup(registry, members, deadline) : 0;
  if (lastUsedId === null) return null;
  const record = toRecord(members, { ...reservation, lastUsedId });
  const creation = await bootstrapGroup(registry, record, reservation, deadline);
  return creation === "unconfirmed" ? "not_created" : null;
}
