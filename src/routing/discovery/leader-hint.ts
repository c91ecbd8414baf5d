/**
 * Finds the leader for the first attempt of a request, without waking the group.
 *
 * The edge asks the nearest replica, and the next ones while they are delayed, or quiescent without a known leader. A search
 * (leader-search.ts) would wake the group, which a rare write can otherwise leave quiescent. The response is
 * only a hint: if it is outdated, the attempt fails and the search follows.
 */
import { isCallerLimit, isOverloaded } from "../../protocol/platform-errors.ts";
import type { ClientBatchResult } from "../../protocol/client.ts";
import { isAborted } from "../../protocol/error-log.ts";
import { systemNamespace } from "../../protocol/limits.ts";
import type { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { askNearest, nearestVoters } from "../calls/hedged-call.ts";
import { askWhoLeads, type WarmUps, warmUpVoters } from "../calls/warm-up.ts";
import { reaches } from "../calls/lateness.ts";
import { findFastestFollower } from "../known/fastest-follower.ts";
import { wasJustEmpty } from "../known/seen-empty.ts";
import { bypassLostEntries, bypassSilentEntries } from "./signposts.ts";

/** The follower that can return the result of a write first; null without one. */
export function earlyFollowerOf(group: ReplicaGroupClient, leader: string): string | null {
  const { known, settings, clientRegion, health } = group;
  const usable = group.voters.filter(
    ({ id }) => id === leader || !(health.isUnreachable(id) || health.isLeftOut(id)),
  );
  const voters = usable.length === group.voters.length - 1 ? usable : group.voters;
  // With automatic placement, the leader's region is unknown until a replica has responded, so distances cannot decide.
  // A follower in the client's region is then the best choice: with a leader in enam, it saves a client in weur 70 ms.
  // If the leader is expected in that region too, as with five replicas, both would fail together.
  const isUnplaced = settings.isPlacementAutomatic && known.voters.length === 0;
  const local = voters.filter(({ region }) => region === clientRegion).map(({ id }) => id);
  return isUnplaced && local.length > 0 && !local.includes(leader)
    ? local[0]!
    : findFastestFollower(voters, leader, clientRegion);
}

/**
 * Returns the leader that the nearest replicas name; null if it has to be searched for.
 *
 * @param onLateHint gets a leader that a replica names after it has become silent.
 * @param guess the replica that gets the write meanwhile, and so is not asked.
 * @throws Error if a replica is overloaded, since a search would add to its load.
 */
export async function askForLeader(
  group: ReplicaGroupClient,
  deadline: Deadline,
  onLateHint: (leader: string) => void = () => {},
  guess: string | null = null,
): Promise<string | null> {
  const askNamed = (): Promise<string | null> => {
    for (const { id } of group.members) group.health.noteOvertaken(id);
    return askVoters(group, deadline, onLateHint);
  };
  const pastLost = Promise.withResolvers<string | null>();
  const lost = new Set<string>();
  const bypassLost = async (): Promise<void> => {
    const isFound = await bypassLostEntries(group, lost.size, deadline);
    // A request that has begun its search asks the named voters there.
    if (isFound && group.failureListeners.has(noteFailure))
      await askNamed().then(pastLost.resolve, pastLost.reject);
  };
  // A guess, its early result and the warm-ups count too, since their replicas may get no question.
  const noteFailure = (id: string, error: unknown): void => {
    if (lost.has(id) || isAborted(error) || isOverloaded(error) || isCallerLimit(error)) return;
    lost.add(id);
    group.request.waitUntil(bypassLost());
  };
  group.failureListeners.add(noteFailure);
  const asking = askVoters(group, deadline, onLateHint, guess);
  const pastSilent = bypassSilentEntries(group, asking, Date.now(), deadline).then((isFound) =>
    isFound ? askNamed() : asking,
  );
  return Promise.race([asking, pastSilent, pastLost.promise]).finally(() =>
    group.failureListeners.delete(noteFailure),
  );
}

async function askVoters(
  group: ReplicaGroupClient,
  deadline: Deadline,
  onLateHint: (leader: string) => void,
  guess: string | null = null,
): Promise<string | null> {
  const options = { from: group.clientRegion };
  const warmUps: WarmUps = new Map();
  // The follower that returns the early result of a guess would get twice as many calls as the leader.
  const earlyFollower = guess && group.voters.length > 2 && earlyFollowerOf(group, guess);
  const isSkipped = (id: string): boolean => id === guess || id === earlyFollower;
  const nearest = nearestVoters(group, options.from).find((id) => !isSkipped(id));
  if (nearest === undefined) return guess;
  // The write would start the other voters anyway, but only after the nearest one has responded or is delayed.
  const needsAll = group.known.leader.id !== null || group.namespace === systemNamespace;
  if (needsAll) warmUpVoters(group, [nearest], warmUps);
  else if (guess !== null) group.health.takeWarmUp(nearest);
  const asked = new Set<string>();
  const { voters } = group;
  const hint = await askNearest(group, options, async (id, overtaken) => {
    // After a referral, the guess and its early result go to other voters.
    if (guess !== null && !voters.some((voter) => voter.id === id)) return referred;
    asked.add(id);
    if (isSkipped(id)) return null;
    if (group.health.isUnreachable(id)) return search;
    const asking = hintIn(group, id, ask(group, id, warmUps, deadline, guess === null));
    if (await reaches("silent", group, id, asking)) {
      asking.then(
        (late) => late?.leader && onLateHint(late.leader),
        () => {},
      );
      return search;
    }
    const found = await asking;
    // A delayed replica may be starting. A search would then wake its group.
    const mayBeStarting = overtaken().length > 0 && !wasJustEmpty(group.known, id);
    return found === search && mayBeStarting ? null : found;
  });
  const isReferred =
    hint === referred || (hint === null && group.voters.some(({ id }) => !asked.has(id)));
  if (!isReferred) return hint?.leader ?? null;
  return askVoters(group, deadline, onLateHint, guess && group.voters[0]!.id);
}

/** The leader that a replica names; null for a search. */
interface Hint {
  readonly leader: string | null;
}

const search: Hint = { leader: null };
const referred: Hint = { leader: null };

/** Returns null if the next replica should be asked. */
async function hintIn(
  { known }: ReplicaGroupClient,
  id: string,
  response: Promise<ClientBatchResult>,
): Promise<Hint | null> {
  let batch: ClientBatchResult;
  try {
    batch = await response;
  } catch (error) {
    if (isOverloaded(error)) throw error;
    // A search would fail too, but only at its deadline. An attempt at any replica reports the limit.
    if (isCallerLimit(error)) return { leader: id };
    return search;
  }
  known.noteSequenceIn(batch);
  const { leader } = batch;
  if (leader !== undefined) return { leader };
  // A member of a new group has term 0 too, but names the log index of its members.
  const { term, members, membersIndex } = batch.servedBy;
  const isRemoved = term === 0 && members !== undefined && membersIndex === undefined;
  return batch.last === undefined && !isRemoved ? search : null;
}

/** Asks a replica who leads. If it fails or seems to be starting, the other voters are started too. Any that names a leader or other voters will do. */
async function ask(
  group: ReplicaGroupClient,
  id: string,
  warmUps: WarmUps,
  deadline: Deadline,
  isBeforeWrite: boolean,
): Promise<ClientBatchResult> {
  const warmUp = warmUps.get(id);
  const own = warmUp === undefined ? askWhoLeads(group, id, deadline) : deadline.limit(warmUp);
  const { promise, resolve, reject } = Promise.withResolvers<ClientBatchResult>();
  own.then(resolve, reject);
  // The search that follows a failure may have to wait for the check of a token.
  own.catch((error: unknown) => {
    if (isOverloaded(error)) return;
    warmUpVoters(group, [id], warmUps);
    void group.referral.promise.then(() => warmUpVoters(group, [id], warmUps));
  });
  void group.referral.promise.then((batch) => group.hasVoter(id) || resolve(batch));
  // The voters of a referral have not been called yet, and their cold starts follow that of an entry replica.
  const isReferred = isBeforeWrite && !group.members.some((member) => member.id === id);
  if (!isReferred && !(await reaches("starting", group, id, promise))) return promise;
  warmUpVoters(group, [id], warmUps.set(id, own));
  for (const other of warmUps.values())
    other.then(
      (batch) => batch.leader !== undefined && resolve(batch),
      () => {},
    );
  return promise;
}
