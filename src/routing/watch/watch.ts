/**
 * The door for watches. Chooses the replica for a watch, and opens the watch there.
 *
 * Any replica can serve a watch. Followers come first, the nearest before the others, because each event
 * costs CPU time that the leader needs for writes. Replicas that are cut off from the leader come last. A watch
 * that begins now starts after the leader's revision, also at a follower that has not reached it yet.
 *
 * One replica cannot decide that a watch is impossible. A new replica may lack changes that others still
 * have, so the result is `compacted` only if no reachable replica accepts the watch. A replica may lag
 * behind, so only a linearizable read shows that a revision is in the future.
 */
import type { ServedBy } from "../../protocol/client.ts";
import { toBytes } from "../../protocol/codec.ts";
import { internalTimeoutMs, maxWatchers } from "../../protocol/limits.ts";
import type { ReplicaStatus, StatusResult } from "../../protocol/management.ts";
import { isOverloaded } from "../../protocol/platform-errors.ts";
import {
  fullPeersHeader,
  isFull,
  tooManyWatches,
  type WatchCounts,
} from "../../protocol/watch/capacity.ts";
import type { WatchRequest } from "../../protocol/watch/messages.ts";
import { replicaPaths } from "../../protocol/replica-call.ts";
import type { Member } from "../../raft/types.ts";
import { Deadline, pause } from "../../base/deadline.ts";
import { Problem } from "../../base/problem.ts";
import { readCacheOf } from "../cache/read-cache.ts";
import { askNearest } from "../calls/hedged-call.ts";
import { watchCheckOf } from "./watch-check.ts";
import { execute } from "../execute.ts";
import { type Region, sortByLatency } from "../../base/regions.ts";
import { inside, type ReplicaGroupClient } from "../calls/client.ts";
import { describeReplica, fetchStatus } from "../calls/status.ts";
import { requestSocket, socketTimeoutMs } from "./socket-call.ts";
import { fetchMemberStatuses } from "../discovery/members.ts";
import { type MemberWithStatus, newestLeader, statusTimeoutMs } from "../../base/statuses.ts";
import { PositionCheck } from "./position-check.ts";
import { Stopwatch } from "./stopwatch.ts";
import { AgeProver, type OpenStream, pollMs } from "./age-proof.ts";
import type { Group } from "../group.ts";

/** A follower that is more revisions behind its leader counts as cut off. */
const maxLagRevisions = 1000;

/**
 * All watches of a replica lose it in the same moment, as in a deployment. Each of them lengthens the time over which
 * their reconnects are spread by this much, in ms.
 */
const reconnectSpacingMs = 5;

/**
 * All watches of a key also go silent in the same moment. Beyond the first `free` watches of a replica, each waits `spacingMs` longer
 * before its stall check. So the checks of two followers stay below the demand at which a replica is busy.
 */
const stallChecks = { free: 30, spacingMs: 15 };

/** A client of a full namespace waits between this time and twice as long, in seconds. */
const minFullRetrySeconds = 30;

export interface WatchResponse {
  readonly response: Response;
  readonly servedBy: ServedBy;
}

export interface WatchOptions {
  readonly request: WatchRequest;
  /**
   * Turns the socket of a replica into the response to the client, which fails if the replica is lost before.
   *
   * @param waitMs the time that is left for a long poll; null for other watches.
   * @param reconnectDelayMs see `respondToWatch`.
   * @param stale aborts if the watch must end at once, because its replica may miss changes.
   */
  readonly respond: (
    socket: WebSocket,
    waitMs: number | null,
    reconnectDelayMs: number,
    stale: AbortSignal,
  ) => Promise<Response> | Response;
  /** The region of the client; null if it is unknown. */
  readonly from: Region | null;
  /** Aborts when the client disconnects. */
  readonly client: AbortSignal;
  /** The replica that has just responded as the leader: it is not checked, so the wait must be short. */
  readonly leader?: Candidate;
}

/** A replica that may serve a watch. */
export interface Candidate {
  readonly servedBy: ServedBy;
  /** The newest revision that the replica or its leader had when they last responded. */
  readonly revision: number;
  /** The revision of the replica itself, if it may be lower. */
  readonly ownRevision?: number;
  readonly watches?: WatchCounts | undefined;
}

/** True if a watch could get changes from before a deletion of the namespace, which its replica has missed. */
const showsDeleted = (
  { known }: ReplicaGroupClient,
  { revision, ownRevision = revision }: Candidate,
  after: number | null,
): boolean => Math.max(ownRevision, after ?? revision) < known.leader.deletedAt;

/**
 * Opens a watch at the first replica that accepts it.
 *
 * @throws Problem if no replica accepts it, or the group has not reached its revision yet.
 */
export async function openWatch(
  { [inside]: group }: Group,
  options: WatchOptions,
): Promise<WatchResponse> {
  let { after } = options.request;
  let isReached = after === null;
  let beganMs: number | null = null;
  let compactRevision: number | null = null;
  let refusal = "none could be reached in time";
  let isAnyFull = false;
  for await (const candidate of findReplicas(group, options)) {
    const { revision } = candidate;
    // A linearizable read shows whether the deletion was one of the present group.
    if (compactRevision === null && showsDeleted(group, candidate, after))
      await readNewestRevision(group);
    if (showsDeleted(group, candidate, after)) continue;
    if (!isReached && after! > revision) await checkIsReached(group, after!);
    isReached = true;
    // The time to find the first replica is no part of the wait.
    beganMs ??= Date.now();
    // A watch that begins now also shows what is written while it is being opened.
    after ??= revision;
    const request = { ...reduceWait(options.request, Date.now() - beganMs), after };
    const opened = await openSocket(group, candidate, { ...options, request });
    const response = opened && (await respondTo(group, opened, { ...options, request }));
    // The error ends the search for a replica. The client has gone and does not receive it.
    if (options.client.aborted) throw new Problem("unavailable", "the client has disconnected");
    if (response === null) continue;
    if (response.ok || response.status === 101) return { response, servedBy: opened!.servedBy };
    const body = await response.text();
    if (response.status === 410) {
      compactRevision = Math.min(compactRevision ?? Infinity, compactRevisionIn(body));
    } else refusal = body;
    isAnyFull ||= body === tooManyWatches;
  }
  if (compactRevision !== null) throw compactedProblem(compactRevision);
  if (isAnyFull) throw fullProblem();
  throw new Problem("unavailable", `no replica accepts the watch (${refusal}); try again`);
}

/** The response of a replica: its socket, or a refusal. */
type Opened = Candidate & WatchResponse;

/** Asks a candidate for the watch, and while it is late also the voters that are further away. Keeps only the first socket. */
function openSocket(
  group: ReplicaGroupClient,
  candidate: Candidate,
  { request, from, leader }: WatchOptions,
): Promise<Opened | null> {
  let hasResult = false;
  const open = async (at: Candidate): Promise<Opened | null> => {
    const response = await requestWatch(group, at.servedBy.replica, {
      ...request,
      isMonitored: leader === undefined,
    });
    if (response === null) return null;
    if (hasResult || (at !== candidate && !response.webSocket)) return discard(response);
    hasResult = true;
    return { ...at, response };
  };
  const { replica, term } = candidate.servedBy;
  if (leader !== undefined || !group.voters.some(({ id }) => id === replica))
    return open(candidate);
  return askNearest(group, { from }, async (id, overtaken) => {
    if (id === replica) return open(candidate);
    if (overtaken().length === 0 || watchCheckOf(group.known).isStale(id)) return null;
    const status = await statusOrNull(group, id);
    const other = !hasResult && canServe(status, term) ? toCandidate(status, null) : null;
    return other === null || showsDeleted(group, other, request.after) ? null : open(other);
  });
}

/** Asks a replica for a watch. The response has a WebSocket if its status is 101. */
function requestWatch(
  group: ReplicaGroupClient,
  id: string,
  request: WatchRequest,
): Promise<Response | null> {
  const encoded = toBytes(request).toBase64();
  const priority = { rank: "urgent" } as const;
  const call = { id, path: replicaPaths.watch, request: encoded, priority };
  return requestSocket(group, call).catch(nullUnlessOverloaded);
}

async function discard({ webSocket, body }: Response): Promise<null> {
  webSocket?.accept();
  webSocket?.close(1000);
  await body?.cancel();
  return null;
}

function respondTo(
  group: ReplicaGroupClient,
  { response, servedBy, watches, revision, ownRevision = revision }: Opened,
  { request, respond, leader }: WatchOptions,
): Promise<Response> | Response {
  const socket = response.webSocket;
  if (!socket) return response;
  const [after, delayMs] = [request.after!, reconnectDelayMs(watches)];
  // A client may resume at the follower that it has just left, while the leader is further ahead.
  const due = ownRevision <= after ? Math.min(revision, after + 1) : 0;
  const watch = { id: servedBy.replica, socket, after, due, delayMs: stallCheckDelayMs(watches) };
  const stale =
    leader === undefined
      ? watchCheckOf(group.known).monitor(group, watch)
      : new AbortController().signal;
  // Isolates find a stale replica at different times, so their streams need only half the delay.
  const end = request.waitMs === null ? delayed(stale, delayMs / 2) : stale;
  return respond(socket, request.waitMs, delayMs, end);
}

function delayed(signal: AbortSignal, ms: number): AbortSignal {
  const later = new AbortController();
  signal.addEventListener("abort", () => setTimeout(() => later.abort(), ms));
  return later.signal;
}

const countOf = (watches: WatchCounts | undefined): number =>
  watches === undefined ? 0 : watches.stream + watches.poll + watches.socket;

const stallCheckDelayMs = (watches: WatchCounts | undefined): number =>
  stallChecks.spacingMs * Math.max(0, countOf(watches) - stallChecks.free);

function reconnectDelayMs(watches: WatchCounts | undefined): number {
  if (watches === undefined) return 0;
  const spreadMs = reconnectSpacingMs * countOf(watches);
  return Math.round((spreadMs * (1 + Math.random())) / 2);
}

/** Ends the search at an overloaded replica, since the calls to all members would add to its load. */
function nullUnlessOverloaded(error: unknown): null {
  if (!isOverloaded(error)) return null;
  throw new Problem("overloaded", "a replica gets more calls than it can handle; try again");
}

function fullProblem(): Problem {
  const seconds = Math.floor(minFullRetrySeconds * (1 + Math.random()));
  const detail = `no replica accepts the watch (${tooManyWatches}: each serves ${maxWatchers}); try again in ${seconds} s, or spread the watches over more namespaces`;
  return new Problem("unavailable", detail, { headers: { "Retry-After": String(seconds) } });
}

function compactedProblem(revision: number): Problem {
  const detail = `some changes after that revision are compacted: read the current state and watch from its revision; all changes after ${revision} are available`;
  return new Problem("compacted", detail, { extra: { compact_revision: revision } });
}

/** The wait that is left for the next replica after one was lost during a long poll. */
const reduceWait = (request: WatchRequest, elapsedMs: number): WatchRequest => ({
  ...request,
  waitMs: request.waitMs === null ? null : Math.max(0, request.waitMs - elapsedMs),
});

/** @throws Problem if a linearizable read shows that the group has not reached the revision `after`. */
async function checkIsReached(group: ReplicaGroupClient, after: number): Promise<void> {
  const { revision } = await readNewestRevision(group);
  if (after <= revision) return;
  const detail = `the newest revision is ${revision}, and the watch is to begin after ${after}: read the current state, and watch from its revision`;
  throw new Problem("future_revision", detail, { extra: { revision } });
}

/**
 * Yields the replicas to ask, in order. Mostly the first one accepts, and then the only other calls
 * are for its status and perhaps the leader's. Only if it does not accept, all members are asked
 * for their status, which wakes them.
 */
async function* findReplicas(
  group: ReplicaGroupClient,
  options: WatchOptions,
): AsyncGenerator<Candidate, void> {
  const search = new Deadline(socketTimeoutMs);
  const expected = options.leader ?? (await findExpectedReplica(group, options));
  if (expected !== null) yield expected;
  const timeoutMs = Math.max(expected === null ? search.leftMs : 0, statusTimeoutMs);
  const members = await fetchMemberStatuses(group, timeoutMs);
  const types = new Set(members.map(({ status }) => status?.type));
  // One uninitialised replica is enough: others may be unreachable for long.
  const isMissing = types.has("uninitialised") && !types.has("status");
  if (isMissing && options.leader === undefined) {
    return yield* findReplicas(group, { ...options, leader: await readNewestRevision(group) });
  }
  for (const each of orderReplicas(group, members, options)) {
    if (each.servedBy.replica !== expected?.servedBy.replica) yield each;
  }
}

/**
 * Finds the replica for a watch with usually one or two calls, which wake nothing. Returns null if the replica is full
 * or unreachable, or may be cut off from the group and have no changes to send.
 *
 * @throws Problem if the first status and one more call show that all replicas are full.
 */
async function findExpectedReplica(
  group: ReplicaGroupClient,
  options: WatchOptions,
): Promise<Candidate | null> {
  const { id: knownLeader, term: knownTerm } = group.known.leader;
  const { request, from } = options;
  const check = watchCheckOf(group.known);
  const sparesLeader = request.waitMs !== 0 && group.voters.length > 1;
  const statuses = new Map<string, Promise<StatusResult | null>>();
  const passive = new Set<string>();
  const peek = async (id: string): Promise<StatusResult> => {
    const description = await describeReplica(group, id, new Deadline(statusTimeoutMs));
    if (description.isPassive === true) passive.add(id);
    return description.status;
  };
  const statusOf = (id: string): Promise<StatusResult | null> =>
    statuses.getOrInsertComputed(id, () => peek(id).catch(nullUnlessOverloaded));
  const status = await askNearest(group, { from }, async (id) => {
    if ((sparesLeader && id === knownLeader) || check.isStale(id)) return null;
    const each = await statusOf(id);
    const isLeader = each?.type === "status" && each.leader === id;
    return isLeader && sparesLeader && !isFull(each.watches) ? null : each;
  });
  if (status?.type !== "status") return null;
  if (isFull(status.watches) && (await areAllFull(group, status, options))) throw fullProblem();
  if (passive.has(status.id) && !isFull(status.watches)) return candidateIfCurrent(group, status);
  // The same leader may have been elected again while the replica was quiescent and cut off.
  if (!canServe(status, knownTerm)) return null;
  const written = readCacheOf(group.known).ownRevisionFor({ type: "count", range: request.range });
  const lacksOwnWrite = wouldMiss(request, status, written ?? 0);
  // Stored changes are sent at once, and may be from before a deletion that only the leader knows.
  const hasStoredChanges = (request.after ?? Infinity) < status.revision;
  // Without a known leader there is no term to compare with, and a poll may end before the next check.
  const isUnchecked =
    status.leader !== knownLeader ||
    status.missesHeartbeat === true ||
    ((request.waitMs !== null || hasStoredChanges) && !check.hasRecentResult);
  if (request.after !== null && !isUnchecked && !lacksOwnWrite) return toCandidate(status, null);
  const leader = await statusOf(status.leader);
  if (leader?.type !== "status" || leader.role !== "leader" || leader.diverged) return null;
  if (wouldMiss(request, status, leader.revision)) return toCandidate(leader, null);
  return follows(status, leader) ? toCandidate(status, leader) : null;
}

/** Compares a passive replica with a linearizable get, which leaves the group asleep (docs/internals/replica-rules.md, H10). */
async function candidateIfCurrent(
  group: ReplicaGroupClient,
  status: ReplicaStatus,
): Promise<Candidate | null> {
  // No key is empty, so this read never waits for the removal of expired values.
  const read = { type: "get", key: "", metadataOnly: true } as const;
  const newest = await execute(group, read, { deadline: new Deadline(statusTimeoutMs) }).catch(
    () => null,
  );
  const isCurrent = newest?.servedBy.epoch === status.epoch && newest.revision === status.revision;
  return isCurrent ? toCandidate(status, null) : null;
}

const statusOrNull = (group: ReplicaGroupClient, id: string): Promise<StatusResult | null> =>
  fetchStatus(group, id, new Deadline(statusTimeoutMs)).catch(nullUnlessOverloaded);

/** True if a replica has room for a watch, and knows a leader of this term or a later one. */
const canServe = (
  status: StatusResult | null,
  term: number,
): status is ReplicaStatus & { readonly type: "status"; readonly leader: string } =>
  status?.type === "status" &&
  status.leader !== null &&
  status.term >= term &&
  !isFull(status.watches);

/** True if a poll at a replica may return without a revision that the leader has. */
const wouldMiss = (
  { after, waitMs }: WatchRequest,
  status: ReplicaStatus,
  revision: number,
): boolean => waitMs !== null && after !== null && revision > Math.max(after, status.revision);

/** Asks a full replica whether its peers are full too. It tells that when it refuses a watch. */
async function areAllFull(
  group: ReplicaGroupClient,
  { id, members }: ReplicaStatus,
  { request }: WatchOptions,
): Promise<boolean> {
  const poll = { ...request, after: null, waitMs: 0 };
  const response = await requestWatch(group, id, poll);
  if (response?.webSocket) {
    await discard(response);
    return false;
  }
  if ((await response?.text()) !== tooManyWatches) return false;
  const full = new Set([id, ...(response!.headers.get(fullPeersHeader)?.split(",") ?? [])]);
  return members.every((member) => member.role === "learner" || full.has(member.id));
}

/** Sorts members by their distance, with the leader last. A poll that does not wait is no burden for the leader. */
function sortByPreference(
  members: readonly Member[],
  leader: string | null,
  { request, from }: WatchOptions,
): string[] {
  const ids = sortByLatency(members, from, leader);
  if (request.waitMs === 0) return ids;
  return ids.sort((a, b) => Number(a === leader) - Number(b === leader));
}

/** True if a replica keeps up with a leader, or is that leader. One that gets no calls names its leader until the election timeout. */
const follows = (status: ReplicaStatus, leader: ReplicaStatus): boolean =>
  status.term === leader.term &&
  leader.revision - status.revision <= (status.missesHeartbeat ? 0 : maxLagRevisions) &&
  leader.absent?.includes(status.id) !== true;

/**
 * Orders the reachable members by preference. Members that are cut off from the leader come last:
 * they have no new changes to send until they reach it again. Only full members follow them.
 */
function orderReplicas(
  group: ReplicaGroupClient,
  members: readonly MemberWithStatus[],
  options: WatchOptions,
): Candidate[] {
  const reachable = members.filter(isReachable);
  const leader = newestLeader(members);
  // After a deployment, the replica that campaigns is usually the next leader.
  const nextLeader = leader ?? reachable.find(({ status }) => status.role !== "follower")?.status;
  const order = sortByPreference(
    reachable.map(({ member }) => member),
    nextLeader?.id ?? null,
    options,
  );
  const sorted = order.map((id) => reachable.find(({ member }) => member.id === id)!.status);
  /** The term of the leader that a member follows; 0 without one. */
  const leaderTerm = (status: ReplicaStatus): number => (status.leader === null ? 0 : status.term);
  const newestTerm = Math.max(1, ...sorted.map(leaderTerm));
  const isConnected = (status: ReplicaStatus): boolean =>
    leaderTerm(status) === newestTerm && (leader === null || follows(status, leader));
  const rank = (status: ReplicaStatus): number =>
    isFull(status.watches)
      ? 2
      : Number(!isConnected(status) || watchCheckOf(group.known).isStale(status.id));
  return sorted.sort((a, b) => rank(a) - rank(b)).map((status) => toCandidate(status, leader));
}

type ReachableMember = MemberWithStatus & { readonly status: ReplicaStatus };

const isReachable = (each: MemberWithStatus): each is ReachableMember =>
  each.status?.type === "status";

const toCandidate = (
  { id, region, role, term, epoch, revision, watches }: ReplicaStatus,
  leader: ReplicaStatus | null,
): Candidate => ({
  servedBy: { replica: id, region, role, term, epoch },
  revision: Math.max(revision, leader?.revision ?? 0),
  ownRevision: revision,
  watches,
});

/**
 * Reads the newest revision at the leader. If the namespace does not exist, an empty replica responds,
 * where watches can wait for the first change.
 */
async function readNewestRevision(group: ReplicaGroupClient): Promise<Candidate> {
  const count = { type: "count", range: { from: "", to: "" } } as const;
  // The timeout is long enough for an election, as for any other request.
  const { servedBy, revision } = await execute(group, count, {
    deadline: new Deadline(internalTimeoutMs),
  });
  return { servedBy, revision };
}

const compactRevisionIn = (body: string): number =>
  (JSON.parse(body) as { readonly compact_revision: number }).compact_revision;

/** The time between two position checks of the registry, in ms. A check usually ends before a stream needs a read. */
const positionIntervalMs = 6700;

/** A younger stream opens no sockets at the registry, in ms. Batchers can carry its reads, but not those calls. */
const minStreamAgeMs = 60_000;

/** Keeps the proofs of the isolate young while the registry does not change, so that the checks of streams need no call. */
export async function confirmRegistry(
  { [inside]: registry }: Group,
  ended: AbortSignal,
): Promise<void> {
  const positions = new PositionCheck(registry, positionIntervalMs, minStreamAgeMs);
  while (!ended.aborted) {
    void readCacheOf(registry.known).confirm(() => positions.run());
    await pause(positionIntervalMs, ended);
  }
  positions.end();
}

/** Sends proofs until the stream ends. To be called when it begins to open, since `current_ms` counts from this call. */
export async function proveAge(
  { [inside]: group }: Group,
  maxStalenessMs: number,
  opening: Promise<OpenStream>,
): Promise<void> {
  // The stopwatch notices only the jumps of the clock that come after this reading.
  readCacheOf(group.known).observeClock();
  const stopwatch = new Stopwatch();
  const opened: { stream?: OpenStream | null } = {};
  void opening.catch(() => null).then((stream) => (opened.stream = stream));
  while (opened.stream === undefined) await stopwatch.tick(pollMs);
  if (opened.stream !== null)
    await new AgeProver(group, maxStalenessMs, opened.stream, stopwatch).run();
}
