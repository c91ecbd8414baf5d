/** The door for the creation of a group (docs/internals/edge-rules.md, "Bootstrap"). */
import { jurisdictionOf, systemNamespace } from "../../protocol/limits.ts";
import type { BootstrapRecord } from "../../protocol/management.ts";
import { hasPlacedId } from "../../protocol/member-ids.ts";
import type { Member } from "../../raft/types.ts";
import type { Deadline } from "../../base/deadline.ts";
import {
  bootstrapGroup,
  founders,
  intactMembers,
  referEntryReplicas,
  registryOf,
  startRegistry,
  toRecord,
} from "../discovery/bootstrap.ts";
import { inside, type ReplicaGroupClient } from "../calls/client.ts";
import { refuseCreation } from "../../base/result.ts";
import { isLate } from "../calls/lateness.ts";
import { confirmNoGroup } from "../discovery/no-group.ts";
import {
  type BootstrapObstacle,
  type Reservation,
  reserveMembers,
} from "../discovery/reservation.ts";
import { hasReferral } from "../discovery/signposts.ts";
import { locateInitialMembers, markUncertainRegions, unlocated } from "./locate.ts";
import { maxCreationMs } from "../../protocol/cold-starts.ts";
import { askWhoLeads } from "../calls/warm-up.ts";
import { fetchMemberStatuses } from "../discovery/members.ts";
import type { MemberWithStatus } from "../../base/statuses.ts";
import { jurisdictionHints } from "../../protocol/replica-call.ts";
import { anyRegion } from "../../protocol/settings.ts";
import { roundTripMs } from "../../base/regions.ts";
import { Group } from "../group.ts";

export type GroupCreation =
  | BootstrapObstacle
  | "created"
  /** No replica has responded to the bootstrap, which may have succeeded. */
  | "unconfirmed"
  /** The group was created before, and none of its recorded members has its storage any more. */
  | "lost";

/** The steps of a creation that write to the registry. Each throws a Problem if it is unavailable. */
export interface GroupRecords {
  /** Registers a namespace together with a record, unless it has one, or has an entry that it may not have. */
  recordGroup(
    registry: Group,
    namespace: string,
    record: BootstrapRecord,
    mayBeListed: boolean,
    deadline: Deadline,
  ): Promise<"recorded" | "listed" | StoredRecord>;
  /** Registers a namespace before its record is used again. Returns false if the record has been deleted. */
  registerAgain(
    registry: Group,
    namespace: string,
    record: StoredRecord,
    deadline: Deadline,
  ): Promise<boolean>;
  /** Adds an entry for a namespace, unless it has one. */
  registerExisting(registry: Group, namespace: string, deadline: Deadline): Promise<boolean>;
}

interface CreationOptions {
  readonly records: GroupRecords;
  /** True if the client has named the regions of the members. */
  readonly isChosen?: boolean;
  /** True if a write follows. The result can then be "created" as soon as the bootstrap is sent. */
  readonly isForWrite?: boolean;
}

/**
 * Registers a namespace that no replica knows, and bootstraps its group. If the registry has a record already, this
 * completes that creation instead, and never begins a second one.
 *
 * @throws Problem if the registry is unavailable.
 */
export async function createGroup(
  { [inside]: group }: Group,
  members: readonly Member[],
  deadline: Deadline,
  { records, isChosen = false, isForWrite = false }: CreationOptions,
): Promise<GroupCreation> {
  if (isForWrite && group.openBootstrap !== null)
    return (await group.openBootstrap.isConfirmed) ? "created" : "unconfirmed";
  // Only a client with a creator guesses the leader, and has a time floor (O6). The registry is never deleted.
  const registry = group.ofNamespace(systemNamespace, refuseCreation);
  const reserving = reserveMembers(group, members, deadline, {
    needsReferral: hasPlacedId(members),
    firstCalls: isForWrite ? group.firstCalls : null,
  });
  // The reservation hides the cold start of the registry, and gets its connections first.
  await isLate(reserving, 0);
  startRegistry(registry);
  const reservation = await reserving;
  if (typeof reservation === "string") return reservation;
  const timed = new AbortController();
  const locating = isChosen
    ? members
    : locateInitialMembers(group, members, deadline.until(timed.signal));
  registryOf(group, registry);
  const assumed = isChosen ? members : unlocated(group, members);
  let record = toRecord(assumed, reservation);
  const { namespace } = group;
  let stored = await records.recordGroup(new Group(registry), namespace, record, false, deadline);
  if (!reservation.isComplete) timed.abort();
  const located = await locating;
  // The group of an earlier release has no record, and may be at any replica that has not responded.
  const lastUsedId = stored === "listed" ? await confirmNoGroup(group, [], deadline) : null;
  if (lastUsedId !== null) {
    record = toRecord(assumed, { ...reservation, lastUsedId });
    stored = await records.recordGroup(new Group(registry), namespace, record, true, deadline);
  }
  if (stored === "recorded")
    return bootstrap(group, withRegions(record, located), reservation, deadline, isForWrite);
  if (stored === "listed") return whyNotEmpty(group, deadline);
  const recorded = group.with({ creation: { members: stored.members } });
  const hasSameIds = idsOf(stored.members) === idsOf(members);
  // Only a majority with its recorded storage makes the response of a late member needless (B3).
  const isEnough =
    reservation.isComplete || intactMembers(stored, reservation).length > members.length / 2;
  const present =
    (hasSameIds && isEnough) || stored.storages.length === 0
      ? reservation
      : await reserveMembers(recorded, stored.members, deadline, { isPatient: true });
  if (typeof present === "string") return present;
  const isSame = hasMembers(stored, members);
  const resumed = isSame && hasSameIds ? withRegions(stored, located) : stored;
  const creation = await resumeCreation(recorded, records, resumed, present, deadline);
  return creation === "created" && !isSame ? "exists" : creation;
}

/** Only the ids identify a group, so the bootstrap can have better regions than the record (B2). */
const withRegions = <T extends BootstrapRecord>(record: T, located: readonly Member[]): T => ({
  ...record,
  members: record.members.map(({ lastUsedId }, i) => ({
    ...located[i]!,
    ...(lastUsedId !== undefined && { lastUsedId }),
  })),
});

/** Completes the creation of another request, which may have been interrupted long ago. */
async function resumeCreation(
  group: ReplicaGroupClient,
  records: GroupRecords,
  stored: StoredRecord,
  present: Reservation,
  deadline: Deadline,
): Promise<GroupCreation> {
  const registry = new Group(group.ofNamespace(systemNamespace));
  const { length: intactCount } = intactMembers(stored, present);
  // A member without a recorded id may have joined the group, and lost its storage since.
  if (!present.isComplete && intactCount <= stored.members.length / 2)
    return whyNotEmpty(group, deadline);
  if (intactCount === 0) {
    if ((await confirmNoGroup(group, stored.members, deadline)) === null)
      return whyNotEmpty(group, deadline);
    // A deletion removes the record only together with an entry.
    await records.registerExisting(registry, group.namespace, deadline);
    return "lost";
  }
  if (!(await records.registerAgain(registry, group.namespace, stored, deadline)))
    return "unreachable";
  return bootstrap(group, stored, present, deadline);
}

/** Bootstraps a group, and records that effect. "exists" can follow a call of this request whose response was lost. */
async function bootstrap(
  group: ReplicaGroupClient,
  record: BootstrapRecord,
  present: Reservation,
  deadline: Deadline,
  isForWrite = false,
): Promise<GroupCreation> {
  const obstacle = await referEntryReplicas(group, record, deadline);
  if (obstacle !== null) return obstacle;
  const marked = { ...record, members: markUncertainRegions(group, record.members) };
  group.request.effects.addPossible("created");
  const creating = bootstrapGroup(group, marked, present, deadline).then((creation) => {
    if (creation !== "unconfirmed") group.request.effects.add("created");
    return creation;
  });
  // Near a voter, the election hides this trip, so an early write would risk an unknown outcome for nothing.
  if (!isForWrite || hasNearVoter(group)) return creating;
  const replica = founders(marked, present)[0]!;
  const isConfirmed = creating
    .then((creation) => creation !== "unconfirmed")
    .finally(() => (group.openBootstrap = null));
  group.openBootstrap = { replica, record: marked, isConfirmed };
  group.known.leader.observeBootstrap(replica);
  group.request.waitUntil(isConfirmed);
  return "created";
}

/** The group exists if a replica or a signpost names its members. */
async function whyNotEmpty(
  group: ReplicaGroupClient,
  deadline: Deadline,
): Promise<BootstrapObstacle> {
  const isKnown = group.known.voters.length > 0 || (await hasReferral(group, "all", deadline));
  return isKnown === true ? "exists" : "unreachable";
}

const idsOf = (members: readonly Member[]): string => members.map(({ id }) => id).join();

const hasMembers = ({ members }: BootstrapRecord, wanted: readonly Member[]): boolean =>
  members.length === wanted.length &&
  members.every(({ region }, i) => region === wanted[i]!.region);

/** The time for the status of a replica, in ms: the creation of its object, and a round trip between continents. */
const firstStatusMs = maxCreationMs + 200;

/** Fetches the statuses, and meanwhile starts the objects that the next steps need, so that their cold starts overlap. */
export async function fetchFirstStatuses(
  { [inside]: group }: Group,
  initialMembers: readonly Member[],
  needed: "majority" | "creation",
  deadline: Deadline,
): Promise<MemberWithStatus[]> {
  await group.request.checkClient();
  const ended = new AbortController();
  const placed = needed === "creation" && hasPlacedId(initialMembers) ? initialMembers : [];
  // A status or a reservation that waits for one of the six connections would time out.
  const spare = Math.max(0, 6 - group.members.length);
  for (const { id } of placed.slice(0, spare))
    askWhoLeads(group, id, deadline.until(ended.signal)).catch(() => null);
  const fetching = fetchMemberStatuses(
    group,
    Math.min(firstStatusMs, deadline.leftMs),
    undefined,
    needed,
  );
  // The calls to the registry must not take the connections of the others.
  if (placed.length <= spare && (await isLate(fetching, 0)))
    startRegistry(group.ofNamespace(systemNamespace));
  // A call that hangs would take a connection of the reservation.
  return fetching.finally(() => ended.abort());
}

/** A question to a voter with at most this round trip is cheap, in ms. */
const nearMs = 50;

/** True if the edge expects a voter near its client. A local cluster has no distances. */
export function hasNearVoter({ namespace, voters, clientRegion }: ReplicaGroupClient): boolean {
  const jurisdiction = jurisdictionOf(namespace);
  const places = jurisdiction
    ? jurisdictionHints[jurisdiction]
    : voters.map(({ region }) => region);
  return places.some((place) =>
    clientRegion === null ? place === anyRegion : roundTripMs(clientRegion, place) <= nearMs,
  );
}

/** A bootstrap record with the revision of its key. */
export interface StoredRecord extends BootstrapRecord {
  readonly revision: number;
}
