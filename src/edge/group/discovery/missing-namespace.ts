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
import { noteEmpty } from "../known/seen-empty.ts";
import { membersIn } from "./members.ts";
import { reserveMembers } from "./reservation.ts";
import { askSignposts } from "./signposts.ts";

interface Registry {
  /** Returns true if the registry has neither an entry nor a record. */
  readonly isUnregistered: () => Promise<boolean>;
  /** True if the client's next request probably needs the registry. Otherwise it is spared as long as all replicas respond. */
  readonly isNeededSoon: boolean;
}

/**
 * True if the namespace has had no group at some time after this call.
 *
 * @param registry null if only the first proof counts, and no late replica is waited for.
 */
export function confirmMissing(
  group: ReplicaGroupClient,
  registry: Registry | null,
  limit: Deadline,
): Promise<boolean> {
  const ended = new AbortController();
  return confirm(group, registry, limit.until(ended.signal)).finally(() => ended.abort());
}

async function confirm(
  group: ReplicaGroupClient,
  registry: Registry | null,
  deadline: Deadline,
): Promise<boolean> {
  const isRegistry = group.namespace === systemNamespace;
  const asking = registry?.isNeededSoon === true && !isRegistry ? registry.isUnregistered() : null;
  // An early return does not wait for it.
  asking?.catch(() => {});
  let referring = asking === null ? findReferred(group, "main", deadline) : null;
  const empty = await findEmpty(group, [], isRegistry, deadline);
  if (empty === "few") return false;
  if (asking !== null && !(await isLate(asking, 2 * maxDelayMs)) && (await asking)) return true;
  if (isRegistry && empty === "most") referring = findReferred(group, "all", deadline);
  referring ??= findReferred(group, "main", deadline);
  if (isRegistry || (empty === "all" && (await referring) !== null))
    return areAllEmpty(group, await referring, deadline);
  if (registry === null) return false;
  // The registry may be slower than the late replica.
  const byAll = findEmpty(group, [], true, deadline).then(
    async (each) => each === "all" && areAllEmpty(group, await referring, deadline),
  );
  const proofs = [byAll, asking ?? registry.isUnregistered()];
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
  const startMs = Date.now();
  const onlyAsks = [...known.voters, ...referred];
  const found = await reserveMembers(group, members, deadline, { onlyAsks, isPatient });
  if (typeof found === "string") return "few";
  for (const { id } of found.isComplete ? members : []) noteEmpty(known, id, startMs);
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
