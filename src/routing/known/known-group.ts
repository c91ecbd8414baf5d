/**
 * What an isolate has learned about each namespace from earlier responses: its leader, its voters and its
 * newest sequence number. Without this, every request would begin with a search.
 *
 * The knowledge may be outdated or lost at any time. That costs an attempt, but does no harm, because
 * replicas check every request themselves. Responses arrive out of order, so the sequence number, the
 * configuration and the shown revisions are replaced only by newer ones.
 */
import { maxColdStartMs } from "../../protocol/cold-starts.ts";
import type { Member } from "../../raft/types.ts";
import { type ClientBatchResult, isWithoutGroup } from "../../protocol/client.ts";
import type { StatusResult } from "../../protocol/management.ts";
import { idAbove } from "../../protocol/member-ids.ts";
import { Deadline } from "../../base/deadline.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { KnownLeader } from "./known-leader.ts";
import { BatcherChoice } from "./batcher-choice.ts";
import { Throttle } from "./throttle.ts";
import { GroupLoad } from "./group-load.ts";
import { UnreportedRequests } from "./request-counts.ts";
import { ReplicaHealth } from "./replica-health.ts";

/** The voters count as current for this long after a member has confirmed them, in ms. */
const recentVotersMs = 10_000;

/** A revision with its epoch. */
interface ShownState {
  readonly epoch: number;
  readonly revision: number;
}

/** The knowledge of an isolate about one namespace. */
export class KnownGroup {
  readonly leader = new KnownLeader();
  /**
   * The newest known sequence number: the floor of new requests (see kv/dedup/dedup-window.ts). Null before the
   * first response.
   */
  sequence: number | null = null;
  #sequenceAtMs = -Infinity;
  /** The epoch of `sequence`. In a new epoch, after a rebuild, sequence numbers can be lower. */
  epoch = 1;
  /** The voters in the newest known configuration; empty if none is known. */
  voters: readonly Member[] = [];
  /** The time of the last response of a member, which would have named newer voters. */
  #votersAtMs = -Infinity;
  /** The epoch and the log index of the newest known configuration. See ClientBatch. */
  configuration: readonly [epoch: number, index: number] = [0, 0];
  /** The newest state that each replica has shown. */
  readonly shownStates = new Map<string, ShownState>();
  /** The requests of clients that no replica knows of yet. */
  readonly requests = new UnreportedRequests();
  readonly health = new ReplicaHealth();
  readonly load: GroupLoad;
  readonly batchers: BatcherChoice;
  readonly throttle: Throttle;
  /** True if a replica has asked for a review of the placement: see ClientBatchResult. */
  #isPlacementDue = false;
  /** See ClientBatchResult. */
  changedEntries: readonly string[] = [];
  /** The time in which no search asks all signposts again. */
  #signpostPause: Deadline | null = null;
  /** Each replica that a status has named, with its region, which never changes. */
  readonly #regions = new Map<string, string>();
  /** True if the isolate may have used the namespace before, and has had no room to remember it. */
  readonly mayHaveBeenForgotten: boolean;

  /** The id of the batcher that has this knowledge; null in an edge. */
  readonly batcherId: string | null;

  /** Identifies the edge that has this knowledge: see `edgeOf`. */
  readonly edge: object;

  constructor(mayHaveBeenForgotten = false, batcherId: string | null = null, edge: object = {}) {
    this.edge = edge;
    this.batcherId = batcherId;
    this.load = new GroupLoad(batcherId === null ? "edge" : "batcher", this.health);
    this.batchers = new BatcherChoice(this.load);
    this.throttle = new Throttle(this.load.ownDemand);
    this.mayHaveBeenForgotten = mayHaveBeenForgotten;
  }

  /**
   * Forgets a replica whose call has failed. A leader that sheds calls stays until a newer one is named: the
   * overload may be real, and reads without a known leader go to all voters.
   */
  noteLostCall(id: string): void {
    if (this.leader.id !== id || !this.health.isShedding(id)) this.leader.forget(id);
  }

  /** Does the same for a call that its request has ended, by a result or its timeout. That shows no fault of a replica that has just responded. */
  noteAbandonedCall(id: string): void {
    if (!this.health.hasRespondedSince(id, Date.now() - maxColdStartMs)) this.noteLostCall(id);
  }

  notePlacementDue(): void {
    this.#isPlacementDue = true;
  }

  /** Returns true if the caller must now have the placement reviewed. */
  takePlacementDue(): boolean {
    const isDue = this.#isPlacementDue;
    this.#isPlacementDue = false;
    return isDue;
  }

  /** Returns true if a search may now ask all signposts. Others then may not for `pauseMs`. */
  takeSignpostTurn(pauseMs: number): boolean {
    if (this.#signpostPause?.isOverdueBy(0) === false) return false;
    this.#signpostPause = new Deadline(pauseMs);
    return true;
  }

  /** The time since `sequence` was last confirmed, in ms. */
  get sequenceAgeMs(): number {
    return Date.now() - this.#sequenceAtMs;
  }

  /** Records a sequence number. Responses can arrive out of order, so an older one is ignored. */
  noteSequence(sequence: number, epoch: number): void {
    if (epoch < this.epoch || (epoch === this.epoch && sequence < (this.sequence ?? 0))) return;
    this.setSequence(sequence);
    this.epoch = epoch;
  }

  /** An object that is no member reports 0, whatever the group has executed. */
  noteSequenceIn({ sequence, servedBy }: Pick<ClientBatchResult, "sequence" | "servedBy">): void {
    if (isWithoutGroup(servedBy)) this.assumeSequence(sequence);
    else this.noteSequence(sequence, servedBy.epoch);
  }

  /** Records a sequence number that may be outdated, unless one is known. */
  assumeSequence(sequence: number): void {
    this.sequence ??= sequence;
  }

  /** Records a sequence number that is known to be current, even if it is lower. */
  setSequence(sequence: number): void {
    this.#sequenceAtMs = Date.now();
    this.sequence = sequence;
  }

  /** The region of a replica that the settings may not name; null if it is unknown. */
  regionOf(replica: string): string | null {
    return this.#regions.get(replica) ?? null;
  }

  /** Records the members that a replica has named in its response to a batch. */
  noteBatch({ servedBy, changedEntries, heardLeader }: ClientBatchResult): void {
    const { replica, epoch, members, membersIndex } = servedBy;
    this.changedEntries = changedEntries ?? this.changedEntries;
    this.health.noteInMemory(replica);
    if (heardLeader !== undefined) this.health.noteInMemory(heardLeader);
    if (!isWithoutGroup(servedBy)) this.#votersAtMs = Date.now();
    if (members === undefined) return;
    if (membersIndex === undefined) this.#noteSuccessors(replica, members);
    else this.#noteVoters(members, epoch, membersIndex);
  }

  /** Records the leader and the members that a replica has named in its status. */
  noteStatus(status: StatusResult): void {
    this.leader.observeStatus(status);
    this.load.noteResponse(status.type === "status" ? status : {});
    if (status.type === "uninitialised") return;
    this.health.noteInMemory(status.id);
    this.#noteRegions(status.members);
    // A damaged replica is still a member, and may know older voters.
    if (status.type === "left" && status.damage !== undefined && this.configuration[0] > 0) return;
    if (status.type === "left") return this.#noteSuccessors(status.id, status.members);
    const { members, membersIndex, epoch } = status;
    const voters = members.filter(({ role }) => role !== "learner");
    this.#votersAtMs = Date.now();
    this.#noteVoters(voters, epoch, membersIndex);
  }

  /** The voters if a member has just confirmed them; otherwise none. */
  get recentVoters(): readonly Member[] {
    return Date.now() - this.#votersAtMs < recentVotersMs ? this.voters : [];
  }

  /** Records voters that another isolate knows. They count only until a member has responded. */
  assumeVoters(voters: readonly Member[]): void {
    this.#noteSuccessors(null, voters);
  }

  #noteVoters(voters: readonly Member[], epoch: number, index: number): void {
    const [knownEpoch, knownIndex] = this.configuration;
    const isNewer = epoch > knownEpoch || (epoch === knownEpoch && index > knownIndex);
    if (!isNewer) return;
    this.#noteRegions(voters);
    this.voters = voters;
    this.configuration = [epoch, index];
    // A replaced leader may be dead, and a lost attempt would make a write ambiguous.
    const leader = this.leader.id;
    if (leader !== null && !voters.some(({ id }) => id === leader)) this.leader.forget(leader);
  }

  /**
   * Records the members that remained when a replica was removed. No replica returns to its group, so they
   * are newer than any configuration with that replica. Until a member has responded, removed replicas can
   * contradict each other. Ids rise, so the members with the highest id are probably the newest.
   */
  #noteSuccessors(removed: string | null, members: readonly Member[]): void {
    const isNewer = this.configuration[0] === 0 && idAbove(members) > idAbove(this.voters);
    if (!isNewer && !this.voters.some(({ id }) => id === removed)) return;
    this.#noteRegions(members);
    this.voters = members;
  }

  #noteRegions(members: readonly Member[]): void {
    for (const { id, region } of members) this.#regions.set(id, region);
  }

  /** Records the state that a response of a replica has shown, unless it is older than a known one. */
  noteState(replica: string, shown: ShownState): void {
    const known = this.shownStates.get(replica);
    // Revisions also rise with each epoch.
    if (known === undefined || shown.revision > known.revision)
      this.shownStates.set(replica, shown);
  }
}

/** Returns the accessor of state that a higher layer keeps for each known group, and that is forgotten with the group. */
export function perGroup<T>(create: () => T): (known: KnownGroup) => T {
  const states = new WeakMap<KnownGroup, T>();
  return (known) => states.getOrInsertComputed(known, create);
}

/** The most namespaces that an isolate remembers. Clients can name any number that do not exist. */
const maxGroups = 1000;

/**
 * The known groups, by the binding of the replicas, which stays the same if a Worker copies its environment.
 * A local cluster runs the edges of several regions in one isolate, each with a binding of its own.
 */
const isolateGroups = new WeakMap<object, Map<string, KnownGroup>>();

/**
 * Returns the key of an edge in `isolateGroups`. A Worker whose replicas run in other accounts need not have
 * the binding.
 */
export const edgeOf = (env: EdgeBindings): object => env.REPLICA ?? env;

/**
 * Returns a known group without adding one, so it is safe for a request that has no permission for the
 * namespace.
 */
export const findKnownGroup = (env: EdgeBindings, namespace: string): KnownGroup | null =>
  isolateGroups.get(edgeOf(env))?.get(namespace) ?? null;

/** Returns the knowledge about a namespace. If there are too many, forgets the least recently used one. */
export function knownGroupOf(env: EdgeBindings, namespace: string): KnownGroup {
  const groups = isolateGroups.getOrInsertComputed(edgeOf(env), () => new Map());
  const group =
    groups.get(namespace) ?? new KnownGroup(groups.size >= maxGroups, null, edgeOf(env));
  // A Map keeps the order of insertion, so this makes the group the newest.
  groups.delete(namespace);
  groups.set(namespace, group);
  if (groups.size > maxGroups) groups.delete(groups.keys().next().value!);
  return group;
}
