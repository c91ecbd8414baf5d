/**
 * Notices a leader that hangs, sooner than the election timeout would.
 *
 * While a call to the leader is late, the followers get leader checks, which make them find out whether their leader responds
 * (docs/internals/raft-rules.md, E24). The edge gives up the call only for a leader or candidate of a newer term (E29), so a leader
 * that is merely slow loses no write. All late calls of an isolate share the checks.
 */
import { ExpectedError } from "../../protocol/error-log.ts";
import { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { checksLateLeaders, mayBeEvicted } from "../calls/lateness.ts";
import { isStillOpen } from "../calls/news.ts";
import { checkLeader } from "../calls/status.ts";
import { crowdedCheckMs } from "../discovery/shared-leader-check.ts";
import { perGroup } from "../known/known-group.ts";
import { noteDuration, responseTimeOf, takeoverFactsOf } from "./leader-facts.ts";
import { timeLeaderChecks } from "./next-attempt.ts";

/** While a voter knows no leader, it gets its next leader check after this pause, in ms, so that the edge soon learns the winner. */
const electionPollMs = 50;

/** The Unix time before which each voter gets no further leader check. */
const nextChecksOf = perGroup(() => new Map<string, number>());

/** Sends a voter a leader check, unless another call has just done so. The isolate learns of a newer leader from its status. */
async function checkVoter(group: ReplicaGroupClient, id: string): Promise<void> {
  const { known, settings } = group;
  const nextChecks = nextChecksOf(known);
  if (Date.now() < (nextChecks.get(id) ?? 0)) return;
  const timeoutMs = 2 * settings.contactTimeoutMs;
  // A cancelled request never ends its leader check, so the next one is allowed after the timeout.
  nextChecks.set(id, Date.now() + timeoutMs);
  const checking = checkLeader(group, id, new Deadline(timeoutMs), { probesOnly: true });
  const status = await checking.catch(() => null);
  const isElecting = status?.type === "status" && status.leader === null;
  // The vote of a pre-candidate is from an election that has failed.
  if (
    isElecting &&
    status.role !== "preCandidate" &&
    status.lastLogTerm < status.term &&
    status.vote
  )
    known.leader.observeCandidate(status.vote, status.term);
  // A slow leader is late for all isolates. Their checks would delay heartbeats and votes at followers that are as slow.
  const pauseMs = (settings.contactTimeoutMs / 2) * (known.load.isLeaderSlow ? 3 : 1);
  nextChecks.set(
    id,
    Date.now() + (isElecting && known.load.mayMakeExtraCalls ? electionPollMs : pauseMs),
  );
}

/**
 * Waits for a call to the leader, and sends leader checks while it is late.
 *
 * @param isGuess true if the checks must wait until a replica has named this leader.
 * @param deadline only for writes, which can lead to a takeover.
 * @throws Error as soon as another replica is the leader or candidate of a newer term. The writes may have taken effect.
 */
export function unlessReplaced<T>(
  group: ReplicaGroupClient,
  leader: string,
  call: Promise<T>,
  { isGuess = false, deadline }: { readonly isGuess?: boolean; readonly deadline?: Deadline } = {},
): Promise<T> {
  const { known } = group;
  // A missing namespace has no other voters.
  if ((known.leader.presence !== "group" && !isGuess) || !checksLateLeaders(group)) return call;
  // Another call may have found the successor while these writes were queued.
  const isOutdated = (known.leader.id ?? leader) !== leader;
  const term = isOutdated ? known.leader.term - 1 : known.leader.term;
  const sentMs = Date.now();
  const isCold = group.voters.some(({ id }) => mayBeEvicted(group, id));
  let isNamed = !isGuess;
  let turnMs: number | null = null;
  /** Sends the checks that are due, and returns the Unix time of the next ones. */
  const sendDueChecks = (): number => {
    isNamed ||= known.leader.id === leader;
    if (!isNamed) return Infinity;
    if (known.leader.successorOf(leader, term) !== null)
      throw new ExpectedError(`replica ${leader} was replaced as the leader`);
    const takeover = deadline && takeoverFactsOf(group, leader, sentMs, deadline);
    const dueMs =
      sentMs + timeLeaderChecks(responseTimeOf(group, leader, sentMs), Boolean(takeover));
    if (Date.now() < dueMs) return dueMs;
    // A busy leader is late for all isolates at once. Each then checks rarely, at a random time.
    if (known.load.leavesChecksToOthers)
      turnMs ??= Date.now() - 2 * crowdedCheckMs * Math.log(1 - Math.random());
    if (turnMs !== null && Date.now() < turnMs) return turnMs;
    turnMs = null;
    const followers = group.voters.filter(({ id }) => id !== leader);
    for (const { id } of followers) void checkVoter(group, id);
    return Math.min(...followers.map(({ id }) => nextChecksOf(known).get(id)!));
  };
  const checkWhileOpen = async (): Promise<void> => {
    let nextMs: number;
    do nextMs = sendDueChecks();
    while (await isStillOpen(group, call, Math.ceil(nextMs - Date.now())));
  };
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const { minWaitMs } = responseTimeOf(group, leader, sentMs);
  const timer = setTimeout(() => void checkWhileOpen().catch(reject), Math.ceil(minWaitMs));
  call.then((result) => {
    if (!isCold) noteDuration(group, Date.now() - sentMs);
    resolve(result);
  }, reject);
  return promise.finally(() => clearTimeout(timer));
}

/**
 * Asks for a newer leader after the platform has shed a call to a replica: one that is stuck can shed calls for ever.
 * The request does not wait for the checks, and in the edge of a busy group only one request in fifty causes them.
 */
export function checkOtherVoters(group: ReplicaGroupClient, failing: string): void {
  for (const { id } of group.voters)
    if (id !== failing && !(group.known.load.leavesChecksToOthers && Math.random() > 1 / 50))
      group.request.waitUntil(checkVoter(group, id));
}
