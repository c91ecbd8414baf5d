/**
 * Asks the replicas of a namespace whether they know a group, and lets the members of a new one reserve their storage
 * (docs/internals/edge-rules.md, B1). The first response that shows a group ends the calls. So does a majority without one, once
 * the others are left out.
 */
import type { ReserveRequest, StatusResult } from "../../protocol/management.ts";
import type { StorageId } from "../../protocol/peer.ts";
import { replicaPaths } from "../../protocol/replica-call.ts";
import { isWithoutGroup } from "../../protocol/signposts.ts";
import type { Member } from "../../raft/types.ts";
import { isUnknownPath } from "../calls/refused-call.ts";
import type { Deadline } from "../../base/deadline.ts";
import { canReplicasRun } from "../calls/account-limit.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import type { FirstCalls } from "../calls/first-calls.ts";
import { callTimeoutMs, maxBackoffMs, reaches, waitOrLeaveOut } from "../calls/lateness.ts";
import { callForStatus } from "../calls/status.ts";
import type { Call } from "../calls/transport.ts";
import { membersIn } from "./members.ts";
import { hasReferral } from "./signposts.ts";
import { Survey } from "./survey.ts";

/** A failure that the caller cannot correct in its time, or a reason why no bootstrap is needed. */
export type BootstrapObstacle =
  /** A replica belongs to a group, or did until it was removed. */
  | "exists"
  /** Too few replicas have responded. */
  | "unreachable"
  /** A deployment is not complete: a replica knows no reservations, or no placed ids. */
  | "older";

export interface Reservation {
  /** The storage id of each member that has responded. Those members are a majority. */
  readonly storages: ReadonlyMap<string, StorageId>;
  /** True if all members, and all replicas of the settings, have reported that they know no group. */
  readonly isComplete: boolean;
  /** The highest id that a lost group or a failed creation of this name may have used; 0 without one. */
  readonly lastUsedId: number;
}

export interface ReservationOptions {
  /**
   * True if the registry is about to record placed ids. An entry replica must then show by a reservation that it can
   * store their referral, because an edge that a deployment has not reached can complete a recorded creation without referrals.
   */
  readonly needsReferral?: boolean;
  /** True if the registry cannot speak for a late replica. The calls then wait until it is unreachable. */
  readonly isPatient?: boolean;
  /** Set if the replicas only show their status, and store nothing: further replicas that must respond. */
  readonly onlyAsks?: readonly Member[];
  readonly firstCalls?: FirstCalls | null;
}

/** Lets the members store their storage ids. Also asks the other replicas that an existing group could have. */
export async function reserveMembers(
  group: ReplicaGroupClient,
  members: readonly Member[],
  deadline: Deadline,
  options: ReservationOptions = {},
): Promise<Reservation | BootstrapObstacle> {
  // The group may have left the entry replicas, of which the only one that responds has lost its referral (H8).
  const { voters } = group.known;
  let referring: Promise<boolean | null> | undefined;
  const isReferred = async (): Promise<boolean> =>
    voters.length === 0 &&
    (group.known.voters.length > 0 ||
      (await (referring ??= hasReferral(group, "main", deadline))) === true);
  for await (const _ of deadline.attempts(maxBackoffMs)) {
    const reservation = await reserveOnce(group, members, options, isReferred, deadline);
    if (reservation !== "unreachable" || !canReplicasRun(group)) return reservation;
  }
  return "unreachable";
}

/** Makes a call unless an earlier one shows the status. The earlier call may be lost, so it gets only one round trip more. */
async function callUnlessShown(
  group: ReplicaGroupClient,
  call: Call,
  earlier: Promise<StatusResult | null> | null,
): Promise<StatusResult> {
  if (earlier === null) return callForStatus(group, call);
  const shown = (await reaches("starting", group, call.id, earlier)) ? null : await earlier;
  if (shown !== null) return shown;
  const calling = callForStatus(group, call);
  return Promise.race([calling, earlier.then((status) => status ?? calling)]);
}

async function reserveOnce(
  group: ReplicaGroupClient,
  members: readonly Member[],
  { needsReferral = false, isPatient = false, onlyAsks, firstCalls }: ReservationOptions,
  isReferred: () => Promise<boolean>,
  request: Deadline,
): Promise<Reservation | BootstrapObstacle> {
  const { health } = group;
  const usual = [...members, ...group.members, ...(onlyAsks ?? [])];
  const remoteIds = group.settings.remoteReplicas?.urls.keys() ?? [];
  const pending = new Set([...usual.map(({ id }) => id), ...remoteIds]);
  const ended = new AbortController();
  const deadline = request.within(callTimeoutMs).until(ended.signal);
  const storages = new Map<string, StorageId>();
  const survey = new Survey(group);
  const { promise, resolve } = Promise.withResolvers<BootstrapObstacle | null>();
  const calls = new Map<string, Promise<unknown>>();
  const startMs = Date.now();
  // Even a call that fails can place the object of a further member (B7).
  const hasFurtherIds = !needsReferral && members.length > group.members.length;
  const body: ReserveRequest | undefined = hasFurtherIds
    ? { lastUsedId: members.length }
    : undefined;
  let acceptsPlacedIds = false;
  let canRefer = !needsReferral;
  let lastUsedId = 0;
  // A replica that has just been too late would be so again.
  const isSkipped = (id: string): boolean =>
    health.isLeftOut(id) && (!isPatient || health.isUnreachable(id));
  const isOver = (): boolean =>
    survey.isProbablyMissing(members) && canRefer && [...pending].every(isSkipped);
  const ask = async (id: string): Promise<void> => {
    if (calls.has(id)) return;
    pending.add(id);
    try {
      const isMember = members.some((member) => member.id === id);
      const isEntry = group.members.some((member) => member.id === id);
      const isReserved = onlyAsks === undefined && (isMember || (needsReferral && isEntry));
      const call = isReserved
        ? { path: replicaPaths.reserve, body }
        : { path: replicaPaths.status };
      const first = body === undefined ? firstCalls?.take(id, isReserved) : null;
      const calling = callUnlessShown(group, { ...call, id, deadline }, first ?? null);
      calls.set(
        id,
        calling.catch(() => null),
      );
      const status = await calling;
      if (status.type === "status" || !isWithoutGroup(status)) return resolve("exists");
      survey.add(id, status);
      for (const voter of membersIn(status)) void ask(voter.id);
      acceptsPlacedIds ||= isMember && status.acceptsPlacedIds === true;
      canRefer ||= isEntry && status.acceptsPlacedIds === true;
      if (status.type === "uninitialised")
        lastUsedId = Math.max(lastUsedId, status.lastUsedId ?? 0);
      if (isMember) storages.set(id, status.storage!);
    } catch (error) {
      if (isUnknownPath(error)) return resolve("older");
    }
    pending.delete(id);
    if (isOver()) return resolve(null);
    const hasMajority = survey.isProbablyMissing(members);
    if (pending.size === 0)
      return resolve(hasMajority ? null : (await isReferred()) ? "exists" : "unreachable");
    if (!hasMajority || !canRefer) return;
    const own = { id, atMs: Date.now(), tookMs: Date.now() - startMs };
    await Promise.all(
      [...pending].map((each) =>
        waitOrLeaveOut(group, each, Promise.race([promise, calls.get(each)]), own, request.leftMs),
      ),
    );
    if (isOver()) resolve(null);
  };
  // Calls that hang, such as a guess, may have left only enough connections for the reachable replicas.
  const reachable = [...pending].filter((id) => !health.isUnreachable(id));
  const started = reachable.filter((id) => health.hasRespondedSince(id, startMs - callTimeoutMs));
  for (const id of [...started, ...reachable, ...pending]) void ask(id);
  const obstacle = await promise;
  const isComplete = survey.verdict(usual) === "allEmpty";
  const reservation = { storages: new Map(storages), isComplete, lastUsedId };
  ended.abort();
  if (obstacle !== null || !needsReferral || (acceptsPlacedIds && canRefer))
    return obstacle ?? reservation;
  return isComplete || !acceptsPlacedIds ? "older" : "unreachable";
}
