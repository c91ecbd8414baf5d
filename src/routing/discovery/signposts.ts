/** Asks the signposts for the voters of a group whose entry replicas are down or empty (docs/internals/replica-rules.md, H8). */
import type { StatusResult } from "../../protocol/management.ts";
import { signpostPrefix } from "../../protocol/replica-call.ts";
import { mainSignpostsOf, signpostsOf } from "../../protocol/signposts.ts";
import { type Deadline, pause } from "../../base/deadline.ts";
import { maxDelayMs } from "../../protocol/cold-starts.ts";
import { callTimeoutMs, isLate } from "../calls/lateness.ts";
import { canReplicasRun } from "../calls/account-limit.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { fetchStatus } from "../calls/status.ts";

/** The time that the other signposts get after the response of a main one, in ms. */
const graceMs = { all: 2 * maxDelayMs, main: 0 };

/**
 * Passes each status that names members to `onFound`.
 * Among separate Workers, every replica with a URL stands in for the signposts, since each member has one.
 *
 * @param asked `main` is enough unless these signposts are down or have lost their storage.
 * @returns false if the signposts that would know of a group have not responded.
 */
export async function askSignposts(
  group: ReplicaGroupClient,
  asked: "all" | "main",
  deadline: Deadline,
  onFound: (id: string, status: StatusResult) => void,
): Promise<boolean> {
  if (!canReplicasRun(group)) return false;
  const { namespace, settings, members } = group;
  const urls = settings.remoteReplicas?.urls;
  const main = mainSignpostsOf(namespace);
  const ids =
    urls === undefined
      ? { all: signpostsOf(namespace), main }[asked]
      : [...urls.keys()].filter((id) => members.every((member) => member.id !== id));
  const ended = new AbortController();
  const limit = deadline.within(callTimeoutMs).until(ended.signal);
  const responded = new Set<string>();
  const ask = async (id: string): Promise<void> => {
    const status = await fetchStatus(group, id, limit).catch(() => null);
    if (status === null) return;
    responded.add(id);
    if (status.type !== "uninitialised") onFound(id, status);
    if (main.includes(id)) void pause(graceMs[asked], ended.signal).then(() => ended.abort());
  };
  const calls = ids.map(ask);
  const down = members.filter(({ id }) => group.health.isUnreachable(id));
  await Promise.all(
    calls.filter((_, i) => down.every(({ region }) => ids[i] !== signpostPrefix + region)),
  );
  const isConclusive = (): boolean =>
    urls === undefined ? main.some((id) => responded.has(id)) : responded.size === ids.length;
  // The signposts beside unreachable replicas would probably time out, so they get time only if they are needed.
  if (!isConclusive()) await Promise.all(calls);
  ended.abort();
  return isConclusive();
}

/** True if a signpost names voters, which the isolate then knows; null if those that would know of a group have not responded. */
export async function hasReferral(
  group: ReplicaGroupClient,
  asked: "all" | "main",
  deadline: Deadline,
): Promise<boolean | null> {
  let isFound = false;
  const isConclusive = await askSignposts(group, asked, deadline, () => (isFound = true));
  return isFound || (isConclusive ? false : null);
}

/**
 * Asks the signposts once a request has failed at a majority of the entry replicas. The group may have left them, and a search
 * would begin only after the last of them has timed out. Returns true if the signposts have named the voters.
 *
 * @param lost the number of entry replicas at which a call has failed.
 */
export async function bypassLostEntries(
  group: ReplicaGroupClient,
  lost: number,
  deadline: Deadline,
): Promise<boolean> {
  const isMajority = lost === Math.floor(group.members.length / 2) + 1;
  if (!isMajority || group.known.voters.length > 0 || deadline.isOver) return false;
  return (await hasReferral(group, "main", deadline)) === true;
}

/** Entry replicas that share a region count as silent after this time, in ms. */
const silentEntriesMs = 600;

/**
 * Asks the signposts early if one outage can silence all entry replicas. Returns true if they have named the voters.
 *
 * @param response the first response of the entry replicas, which were called at `startMs`.
 */
export async function bypassSilentEntries(
  group: ReplicaGroupClient,
  response: Promise<unknown>,
  startMs: number,
  deadline: Deadline,
): Promise<boolean> {
  const { members, known } = group;
  if (known.voters.length > 0 || members.some(({ region }) => region !== members[0]!.region))
    return false;
  if (!(await isLate(response, Math.max(0, startMs + silentEntriesMs - Date.now())))) return false;
  return known.voters.length === 0 && (await hasReferral(group, "main", deadline)) === true;
}
