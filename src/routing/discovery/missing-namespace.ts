/**
 * Confirms that a namespace is missing, after a replica has responded without a group (docs/internals/edge-rules.md, B5 and B6).
 * That replica may only have missed the bootstrap, or lost its storage. There are two proofs:
 *
 * - All replicas and a main signpost know no group.
 * - A majority knows none, and the registry has never heard of the namespace.
 *
 * The registry has no entry for itself, so all its signposts stand in for that.
 */
import { systemNamespace } from "../../protocol/limits.ts";
import type { Member } from "../../raft/types.ts";
import type { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import type { FirstCalls } from "../calls/first-calls.ts";
import { noteEmpty } from "../known/seen-empty.ts";
import { membersIn } from "./members.ts";
import { type ReservationOptions, reserveMembers } from "./reservation.ts";
import { askSignposts } from "./signposts.ts";

/** A single request can add these to the proofs. A batch of reads has only the first proof. */
export interface Evidence {
  readonly firstCalls: FirstCalls | null;
  /** Returns true if the registry has neither an entry nor a record. */
  readonly isUnregistered: () => Promise<boolean>;
  /** The result of that, if the registry has been asked already. */
  readonly asked: Promise<boolean> | null;
}

/** True if the namespace has had no group at some time after this call, or after the start of the first calls. */
export function confirmMissing(
  group: ReplicaGroupClient,
  evidence: Evidence | null,
  limit: Deadline,
): Promise<boolean> {
  const ended = new AbortController();
  return confirm(group, evidence, limit.until(ended.signal)).finally(() => ended.abort());
}

async function confirm(
  group: ReplicaGroupClient,
  evidence: Evidence | null,
  deadline: Deadline,
): Promise<boolean> {
  const isRegistry = group.namespace === systemNamespace;
  const { asked = null, firstCalls = null } = evidence ?? {};
  let referring = asked === null ? findReferred(group, "main", deadline) : null;
  const empty = await findEmpty(group, { isPatient: isRegistry, firstCalls }, deadline);
  if (empty === "few") return false;
  if (isRegistry && empty === "most") referring = findReferred(group, "all", deadline);
  if (isRegistry || (empty === "all" && (await referring) !== null))
    return areAllEmpty(group, await referring, deadline);
  if (evidence === null) return false;
  // The registry may be down, or slower than the late replica.
  const byAll = async (): Promise<boolean> =>
    (empty === "all" || (await findEmpty(group, { isPatient: true }, deadline)) === "all") &&
    areAllEmpty(group, await (referring ?? findReferred(group, "main", deadline)), deadline);
  const proofs = [byAll(), asked ?? evidence.isUnregistered()];
  return (await Promise.race(proofs)) || (await Promise.all(proofs)).includes(true);
}

/** Tells how many of the entry replicas, the known voters and those in `onlyAsks` know no group. `few` also stands for a group. */
async function findEmpty(
  group: ReplicaGroupClient,
  options: ReservationOptions,
  deadline: Deadline,
): Promise<"all" | "most" | "few"> {
  const { members, known } = group;
  const startMs = Date.now();
  const onlyAsks = [...known.voters, ...(options.onlyAsks ?? [])];
  const found = await reserveMembers(group, members, deadline, { ...options, onlyAsks });
  if (typeof found === "string") return "few";
  for (const { id } of found.isComplete && !options.firstCalls ? members : [])
    noteEmpty(known, id, startMs);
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
  (referred.length === 0 ||
    (await findEmpty(group, { onlyAsks: referred, isPatient: true }, deadline)) === "all");
