/**
 * Finds the leader of a group for one request, or finds that there is no group (survey.ts).
 *
 * A search sends every member a _leader check_, again and again with a backoff. A replica responds with its status and
 * checks its deadlines, so that it campaigns if its leader is gone.
 *
 * Replicas may be outdated, and name each other as the leader in a circle. So information from an older term
 * than the newest known one is ignored, unless a majority still follows that term's leader. A replica that was unreachable or was not the leader is _ruled out_:
 * for the rest of that term only its own statement that it leads counts, not what others say.
 *
 * If no majority responds, the search also asks the signposts (signposts.ts).
 */
import type { ReplicaStatus, StatusResult } from "../../protocol/management.ts";
import type { Member } from "../../raft/types.ts";
import type { Deadline } from "../../base/deadline.ts";
import { canReplicasRun } from "../calls/account-limit.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { maxRestartMs } from "../known/replica-health.ts";
import { membersIn } from "./members.ts";
import { isFollowed } from "../../base/statuses.ts";
import { checkLeaderShared, crowdedCheckMs } from "./shared-leader-check.ts";
import { askSignposts } from "./signposts.ts";
import { Survey } from "./survey.ts";
import { maxBackoffMs } from "../calls/lateness.ts";

/** The searches of an isolate ask all signposts at most once in this time, in ms, so that an outage causes few further calls. */
const signpostIntervalMs = 1000;

/** The replica to ask: the leader, or one that knows no group. The route must then confirm that the namespace is missing. */
export interface Found {
  readonly type: "server" | "empty";
  readonly replica: string;
}

/** The searches of one request, and what its attempts have shown in between. */
export class LeaderSearch {
  readonly survey: Survey;
  readonly #group: ReplicaGroupClient;
  readonly #deadline: Deadline;
  readonly #isHandedOver: () => boolean;
  /** The newest known term; 0 until a replica reports that the group exists. */
  #term = 0;
  readonly #ruledOut = new Set<string>();
  /** The last replica at which an attempt was late; null without one. */
  #late: string | null = null;
  #hasAnyResponse = false;
  #hasFound = false;
  /** The last status of each member that has responded. */
  readonly #responded = new Map<string, ReplicaStatus>();
  /** The statuses of the present search that have arrived since the newest term became known. */
  readonly #recent = new Map<string, ReplicaStatus>();
  #searchCount = 0;
  #end: ((found: Found) => void) | null = null;
  /** The followers through which a leader check is in flight. */
  readonly #relays = new Set<string>();

  /** @param isHandedOver returns true if the request no longer needs a leader. */
  constructor(group: ReplicaGroupClient, deadline: Deadline, isHandedOver = (): boolean => false) {
    this.#isHandedOver = isHandedOver;
    this.#group = group;
    this.#deadline = deadline;
    this.survey = new Survey(group);
  }

  get hasAnyResponse(): boolean {
    return this.#hasAnyResponse;
  }

  /** True if the last search has found a leader. */
  get hasFound(): boolean {
    return this.#hasFound;
  }

  /** Ends the present search, since a replica has named the leader after all. */
  readonly acceptHint = (replica: string): void => {
    if (!this.#ruledOut.has(replica)) this.#end?.({ type: "server", replica });
  };

  /** To be called when the group may have been created, so that earlier responses no longer count. */
  restart(): void {
    this.survey.restart();
    this.#ruledOut.clear();
  }

  /** Records the term of a response. */
  noteTerm(term: number): void {
    this.#hasAnyResponse = true;
    if (term <= this.#term) return;
    // The first known term may be the one in which the replicas so far were ruled out.
    if (this.#term > 0) this.#ruledOut.clear();
    this.#term = term;
    this.#recent.clear();
  }

  /** @param isLate true if an attempt there is late, so that a relay need not wait until a leader check is silent too. */
  ruleOut(id: string, isLate = false): void {
    this.#ruledOut.add(id);
    if (isLate) this.#late = id;
  }

  /** Returns the leader that a replica of `term` has named, unless newer information contradicts it. */
  ifCredible(leader: string | null, term: number): string | null {
    return leader === null || term < this.#term || this.#ruledOut.has(leader) ? null : leader;
  }

  /**
   * Sends leader checks to all members, also those that only other members know, until the status of one
   * shows which replica to ask, or all show that there is no group. Returns null after the deadline, and if
   * no replica can run.
   *
   * @param acceptsMajority whether to end the search once a majority knows no group.
   * @throws Error if the request has reached a limit of the runtime.
   */
  async find({ acceptsMajority }: { readonly acceptsMajority: boolean }): Promise<Found | null> {
    const group = this.#group;
    this.#hasFound = false;
    this.#recent.clear();
    const ended = new AbortController();
    const deadline = this.#deadline.until(ended.signal);
    if (!canReplicasRun(group) || deadline.isOver) return null;
    // The first search begins without a delay. Each further one begins with a longer delay.
    const firstAttempt = this.#searchCount++;
    const polled = new Set<string>();
    const { promise, resolve, reject } = Promise.withResolvers<Found | null>();
    this.#end = resolve;
    const visit = (members: readonly Member[]): void => {
      for (const member of members) poll(member).catch(reject);
    };
    const follow = (id: string, status: StatusResult): void => {
      this.survey.add(id, status);
      visit(membersIn(status));
    };
    const poll = async ({ id }: Member): Promise<void> => {
      if (polled.has(id)) return;
      polled.add(id);
      if (group.health.isUnreachable(id)) this.ruleOut(id);
      for await (const n of deadline.attempts(maxBackoffMs, firstAttempt)) {
        const { load } = group.known;
        const meanPauseMs = load.leavesChecksToOthers ? crowdedCheckMs : maxBackoffMs;
        // The other replicas must first show whether a shed call means an overload.
        const minPauseMs = n > firstAttempt && group.health.isShedding(id) ? maxBackoffMs : 0;
        if ((load.leavesChecksToOthers || group.health.isShedding(id)) && !this.#isHandedOver())
          await deadline.pause(Math.max(minPauseMs, 2 * Math.random() * meanPauseMs));
        if (this.#isHandedOver()) return resolve(null);
        if (deadline.isOver) return;
        const status = await checkLeaderShared(group, { id }, deadline);
        if (deadline.isOver) return;
        if (!canReplicasRun(group)) return resolve(null);
        const found = (status && this.#serverShownBy(id, status)) ?? this.#noGroup(acceptsMajority);
        if (found !== null) return resolve(found);
        if (status === null || status.type === "uninitialised") continue;
        visit(membersIn(status));
        if (status.type === "left") return;
        void this.#tryRelay(status, deadline).then((each) => each && resolve(each), reject);
      }
    };
    void deadline.pause(deadline.leftMs).then(() => resolve(null));
    visit([...group.known.voters, ...group.members]);
    this.#askSignpostsWhileLost(deadline, visit, follow).catch(reject);
    const found = await promise.finally(() => ended.abort());
    this.#hasFound = found?.type === "server";
    return found;
  }

  /** Records the status of `id`. Returns the replica to ask, if the status shows one. */
  #serverShownBy(id: string, status: StatusResult): Found | null {
    this.survey.add(id, status);
    const term = status.type === "status" ? status.term : 0;
    this.noteTerm(term);
    let replica: string | null = null;
    if (status.type === "status") {
      this.#responded.set(id, status);
      this.#recent.set(id, status);
      // A replica whose state has diverged refuses all requests, even if others name it as the leader.
      if (status.diverged) this.ruleOut(id);
      // The replicas that a rebuild has left out can still follow their old leader.
      const isOfNewestEpoch = status.epoch >= this.#group.known.configuration[0];
      const isCurrent =
        term >= this.#term || (isOfNewestEpoch && isFollowed(status, [...this.#recent.values()]));
      const leads = status.role === "leader" && !status.diverged && isCurrent;
      replica = leads ? id : this.ifCredible(status.leader, term);
    }
    return replica === null ? null : { type: "server", replica };
  }

  /**
   * Sends a leader check through a follower to its leader, if this isolate cannot reach that leader. Returns
   * the replica to ask, if the leader responds: later calls then take the same route.
   */
  async #tryRelay({ id, leader }: ReplicaStatus, deadline: Deadline): Promise<Found | null> {
    const group = this.#group;
    if (leader === null || this.#relays.has(id)) return null;
    const isLate = leader === this.#late && !group.known.load.explainsDelays;
    if (!isLate && !group.health.isUnreachable(leader)) return null;
    this.#relays.add(id);
    const status = await checkLeaderShared(group, { id: leader, via: id }, deadline).catch(
      () => null,
    );
    this.#relays.delete(id);
    if (status === null) return null;
    return this.#serverShownBy(leader, status);
  }

  /** Asks all signposts while no majority responds. A single replica may have been removed without knowing it. */
  async #askSignpostsWhileLost(
    deadline: Deadline,
    visit: (members: readonly Member[]) => void,
    follow: (id: string, status: StatusResult) => void,
  ): Promise<void> {
    const group = this.#group;
    const { known, health } = group;
    const isMajority = ({ members }: ReplicaStatus): boolean =>
      members.filter(({ id }) => this.#responded.has(id)).length > members.length / 2;
    if (!group.voters.every(({ id }) => health.isUnreachable(id)))
      await deadline.pause(maxRestartMs);
    while (!deadline.isOver && ![...this.#responded.values()].some(isMajority)) {
      // Another request may have asked the signposts.
      visit(known.voters);
      if (!known.load.mayHaveQueues && known.takeSignpostTurn(signpostIntervalMs))
        await askSignposts(group, "all", deadline, follow);
      await deadline.pause(maxBackoffMs);
    }
  }

  /** Returns null while a group may be found. An isolate that has seen one needs the response of every member. */
  #noGroup(acceptsMajority: boolean): Found | null {
    const { members, known } = this.#group;
    const { survey } = this;
    const replica = members.find(({ id }) => survey.isEmpty(id))?.id;
    const isOver =
      survey.verdict([...members, ...known.voters]) === "allEmpty" ||
      (acceptsMajority && known.configuration[0] === 0 && survey.isProbablyMissing(members));
    return replica !== undefined && isOver ? { type: "empty", replica } : null;
  }
}
