/**
 * Confirms that a namespace is missing, after a replica has responded without a group (docs/internals/raft-rules.md, B5 and B6).
 * That replica may only have missed the bootstrap, or lost its storage. There are two proofs:
 *
 * - All replicas and a main signpost know no group.
 * - A majority knows none, and the registry has never heard of the namespace.
 *
 * The registry has no entry for itself, so all its signposts stand in for that.
 */
import { systemNamespace } from "../../../protocol/limits.ts";
import type { Member } from "../../../raft/types.ts";
import type { Deadline } from "../../deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { isLate, maxDelayMs } from "../calls/lateness.ts";
import { membersIn } from "./members.ts";
import { reserveMembers } from "./reservation.ts";
import { askSignposts } from "./signposts.ts";

interface Registry {
  /** Returns true if the registry has neither an entry nor a record. */
  readonly isUnregistered: () => Promise<boolean>;
  /** True if the client's next request probably needs the registry. Otherwise it is spared as long as all replicas respond. */
  readonly isNeededSoon: boolean;
}

/** True if the namespace has had no group at some time after this call. */
export async function confirmMissing(
  group: ReplicaGroupClient,
  registry: Registry,
  limit: Deadline,
): Promise<boolean> {
  const ended = new AbortController();
  const deadline = limit.until(ended.signal);
  const confirming =
    group.namespace === systemNamespace
      ? isRegistryMissing(group, deadline)
      : isNamespaceMissing(group, registry, deadline);
  return confirming.finally(() => ended.abort());
}

async function isRegistryMissing(group: ReplicaGroupClient, deadline: Deadline): Promise<boolean> {
  const referring = findReferred(group, "all", deadline);
  if ((await findEmpty(group, [], true, deadline)) === "few") return false;
  return areAllEmpty(group, await referring, deadline);
}

async function isNamespaceMissing(
  group: ReplicaGroupClient,
  { isUnregistered, isNeededSoon }: Registry,
  deadline: Deadline,
): Promise<boolean> {
  let asking = isNeededSoon ? isUnregistered() : null;
  // An early return does not wait for it.
  asking?.catch(() => {});
  const referring = isNeededSoon ? null : findReferred(group, "main", deadline);
  const empty = await findEmpty(group, [], false, deadline);
  if (empty === "few") return false;
  if (empty === "most") asking ??= isUnregistered();
  const confirmByAll = async (): Promise<boolean> => {
    if (asking !== null && !(await isLate(asking, 2 * maxDelayMs)) && (await asking)) return true;
    if (empty === "most" && (await findEmpty(group, [], true, deadline)) !== "all") return false;
    const referred = await (referring ?? findReferred(group, "main", deadline));
    if (referred === null) return (asking ??= isUnregistered());
    return areAllEmpty(group, referred, deadline);
  };
  const proofs = [confirmByAll(), ...(asking === null ? [] : [asking])];
  return (await Promise.race(proofs)) || (await Promise.all(proofs)).includes(true);
}

/** Tells how many of the entry replicas, the known voters and the `referred` ones know no group. `few` also stands for a group. */
async function findEmpty(
  group: ReplicaGroupClient,
  referred: readonly Member[],
  isPatient: boolean,
  deadline: Deadline,
): Promise<"all" | "most" | "few"> {
  const { members, known } = group;
  const onlyAsks = [...known.voters, ...referred];
  const found = await reserveMembers(group, members, deadline, { onlyAsks, isPatient });
  if (typeof found === "string") return "few";
  // An isolate that has seen a group needs the response of every member.
  return found.isComplete ? "all" : known.configuration[0] === 0 ? "most" : "few";
}

/** Returns the voters in the referrals of the signposts; null if those that would know of a group have not responded. */
async function findReferred(
  group: ReplicaGroupClient,
  asked: "all" | "main",
  deadline: Deadline,
): Promise<readonly Member[] | null> {
  const referred: Member[] = [];
  const isConclusive = await askSignposts(group, asked, deadline, (_, status) =>
    referred.push(...membersIn(status)),
  );
  return isConclusive ? referred : null;
}

const areAllEmpty = async (
  group: ReplicaGroupClient,
  referred: readonly Member[] | null,
  deadline: Deadline,
): Promise<boolean> =>
  referred !== null &&
  (referred.length === 0 || (await findEmpty(group, referred, true, deadline)) === "all");
