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
import { askNearest, earlyFollowerOf, nearestVoters } from "../calls/hedged-call.ts";
import { askWhoLeads, type WarmUps, warmUpVoters } from "../calls/warm-up.ts";
import { reaches } from "../calls/lateness.ts";
import { wasJustEmpty } from "../known/seen-empty.ts";
import { bypassLostEntries, bypassSilentEntries } from "./signposts.ts";
import type { Member } from "../../raft/types.ts";

/**
 * Returns the leader that the nearest replicas name; null if it has to be searched for.
 *
 * The first round of questions goes to the voters that the isolate knows, which in a new isolate are the entry replicas. The group
 * may have left those. So if they are lost or silent, the signposts are asked, and the voters that these name get a round of their
 * own. The round that ends first decides.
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
  const inquiry: Inquiry = { group, deadline, onLateHint };
  const pastLost = new RoundPastLostEntries(inquiry);
  const first = new Round(inquiry, guess).run();
  const pastSilent = bypassSilentEntries(group, first, Date.now(), deadline).then((isFound) =>
    isFound ? askPastEntries(inquiry) : first,
  );
  return Promise.race([first, pastSilent, pastLost.result]).finally(() => pastLost.stop());
}

/** What the rounds of one `askForLeader` share. */
interface Inquiry {
  readonly group: ReplicaGroupClient;
  readonly deadline: Deadline;
  readonly onLateHint: (leader: string) => void;
}

/** Asks the voters that the signposts have named. */
function askPastEntries(inquiry: Inquiry): Promise<string | null> {
  const { members, health } = inquiry.group;
  for (const { id } of members) health.noteOvertaken(id);
  return new Round(inquiry, null).run();
}

/**
 * Begins a round once so many calls have failed that the signposts were asked. It listens to all calls of the request: the
 * replicas of a guess, of its early result and of the warm-ups may get no question.
 */
class RoundPastLostEntries {
  readonly #inquiry: Inquiry;
  readonly #lost = new Set<string>();
  readonly #result = Promise.withResolvers<string | null>();
  #isStopped = false;

  constructor(inquiry: Inquiry) {
    this.#inquiry = inquiry;
    inquiry.group.failureListeners.add(this.#noteFailure);
  }

  /** Stays pending unless the round begins. */
  get result(): Promise<string | null> {
    return this.#result.promise;
  }

  stop(): void {
    this.#isStopped = true;
    this.#inquiry.group.failureListeners.delete(this.#noteFailure);
  }

  readonly #noteFailure = (id: string, error: unknown): void => {
    if (this.#lost.has(id) || isAborted(error) || isOverloaded(error) || isCallerLimit(error))
      return;
    this.#lost.add(id);
    this.#inquiry.group.request.waitUntil(this.#bypass());
  };

  async #bypass(): Promise<void> {
    const { group, deadline } = this.#inquiry;
    const isFound = await bypassLostEntries(group, this.#lost.size, deadline);
    // A request that has begun its search asks the named voters there.
    if (!isFound || this.#isStopped) return;
    await askPastEntries(this.#inquiry).then(this.#result.resolve, this.#result.reject);
  }
}

/** The end of a round. A question that returns null instead lets the next voter be asked. */
type Hint =
  | { readonly type: "leader"; readonly id: string }
  | { readonly type: "search" }
  /** A removed replica has named other voters. */
  | { readonly type: "referred" };

/** Asks the voters that are known at its beginning, the nearest first. */
class Round {
  readonly #inquiry: Inquiry;
  readonly #group: ReplicaGroupClient;
  readonly #guess: string | null;
  readonly #voters: readonly Member[];
  /** The replicas that get a call for the guessed write, and therefore no question. */
  readonly #skipped: readonly (string | null)[];
  readonly #visited = new Set<string>();
  readonly #warmUps: WarmUps = new Map();

  constructor(inquiry: Inquiry, guess: string | null) {
    const { group } = inquiry;
    this.#inquiry = inquiry;
    this.#group = group;
    this.#guess = guess;
    this.#voters = group.voters;
    // The follower that returns the early result of a guess would get twice as many calls as the leader.
    const hasEarlyResult = guess !== null && group.voters.length > 2;
    this.#skipped = [guess, hasEarlyResult ? earlyFollowerOf(group, guess) : null];
  }

  /** Returns the leader; null for a search. */
  async run(): Promise<string | null> {
    const [group, guess] = [this.#group, this.#guess];
    const from = group.clientRegion;
    const nearest = nearestVoters(group, from).find((id) => !this.#skipped.includes(id));
    if (nearest === undefined) return guess;
    // The write would start the other voters anyway, but only after the nearest one has responded or is delayed.
    const needsAll = group.known.leader.id !== null || group.namespace === systemNamespace;
    if (needsAll) this.#warmUpAllBut(nearest);
    else if (guess !== null) group.health.takeWarmUp(nearest);
    const hint = await askNearest(group, { from }, (id, overtaken) => this.#visit(id, overtaken));
    const hasNewVoters =
      hint === null
        ? group.voters.some(({ id }) => !this.#visited.has(id))
        : hint.type === "referred";
    if (hasNewVoters) return new Round(this.#inquiry, guess && group.voters[0]!.id).run();
    return hint?.type === "leader" ? hint.id : null;
  }

  /** @param overtaken returns the voters that were asked before, and are still delayed. */
  async #visit(id: string, overtaken: () => readonly string[]): Promise<Hint | null> {
    const group = this.#group;
    // After a referral, the guess and its early result go to other voters.
    const isNew = !this.#voters.some((voter) => voter.id === id);
    if (this.#guess !== null && isNew) return { type: "referred" };
    this.#visited.add(id);
    if (this.#skipped.includes(id)) return null;
    if (group.health.isUnreachable(id)) return { type: "search" };
    const asking = hintIn(group, id, this.#ask(id));
    if (await reaches("silent", group, id, asking)) {
      asking.then(
        (late) => late?.type === "leader" && this.#inquiry.onLateHint(late.id),
        () => {},
      );
      return { type: "search" };
    }
    const hint = await asking;
    // A delayed replica may be starting. A search would then wake its group.
    const mayBeStarting = overtaken().length > 0 && !wasJustEmpty(group.known, id);
    return hint?.type === "search" && mayBeStarting ? null : hint;
  }

  /**
   * Asks a replica who leads. If it fails or seems to be starting, the other voters are started too. The response of another
   * replica stands in for its own if it names a leader, or voters without this replica.
   */
  async #ask(id: string): Promise<ClientBatchResult> {
    const { group, deadline } = this.#inquiry;
    const warmUp = this.#warmUps.get(id);
    const own = warmUp === undefined ? askWhoLeads(group, id, deadline) : deadline.limit(warmUp);
    const response = Promise.withResolvers<ClientBatchResult>();
    own.then(response.resolve, response.reject);
    // The search that follows a failure may have to wait for the check of a token.
    own.catch((error: unknown) => {
      if (isOverloaded(error)) return;
      this.#warmUpAllBut(id);
      void group.referral.promise.then(() => this.#warmUpAllBut(id));
    });
    void group.referral.promise.then((batch) => group.hasVoter(id) || response.resolve(batch));
    // The voters of a referral have not been called yet, and their cold starts follow that of an entry replica.
    const isCold = this.#guess === null && !group.members.some((member) => member.id === id);
    if (!isCold && !(await reaches("starting", group, id, response.promise)))
      return response.promise;
    this.#warmUps.set(id, own);
    this.#warmUpAllBut(id);
    for (const other of this.#warmUps.values())
      other.then(
        (batch) => batch.leader !== undefined && response.resolve(batch),
        () => {},
      );
    return response.promise;
  }

  #warmUpAllBut(id: string): void {
    warmUpVoters(this.#group, [id], this.#warmUps);
  }
}

/** Interprets the response of a replica. Returns null if the next one should be asked. */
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
    return isCallerLimit(error) ? { type: "leader", id } : { type: "search" };
  }
  known.noteSequenceIn(batch);
  if (batch.leader !== undefined) return { type: "leader", id: batch.leader };
  // A member of a new group has term 0 too, but names the log index of its members.
  const { term, members, membersIndex } = batch.servedBy;
  const isRemoved = term === 0 && members !== undefined && membersIndex === undefined;
  const isAsleep = batch.last !== undefined;
  return isAsleep || isRemoved ? null : { type: "search" };
}
