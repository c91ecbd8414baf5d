import { systemNamespace } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import { newestLeader } from "../../base/statuses.ts";
import {
  findEntry,
  type RegistryEntry,
  replaceEntry,
  updateEntry,
} from "../namespaces/registry/entries.ts";
import { Problem } from "../../base/problem.ts";
import type { PlacementStep } from "./choose.ts";
import { takeNextStep } from "./next-step.ts";
import { checkWithRegistry, type PlacementSummary, summarisePlacement } from "./summary.ts";
import { abandonStep } from "./take-step.ts";
import type { Group } from "../../routing/group.ts";

/** Fewer requests may not show where the clients usually are. */
const minRequests = 1000;

/** A larger state is only moved by hand, since a Worker ends soon after its response. */
const maxBytes = 50_000_000;

/** A small state is copied within seconds, so a replica without a vote after this time cannot work. */
const maxJoinMs = 20 * 60 * 60_000;

/** For requests to the registry and for the status, in ms. */
const requestMs = 2000;

/** A Worker ends 30 s after its response. */
const stepMs = 20_000;

/** Takes the next step by itself if the namespace has the placement `auto`. */
export async function reviewPlacement(group: Group): Promise<void> {
  const { namespace } = group;
  const registry = group.ofNamespace(systemNamespace);
  try {
    // An outdated entry does no harm, since each step replaces it.
    const entry = await findEntry(registry, namespace, new Deadline(requestMs), { type: "any" });
    if (entry?.placement !== "auto") return;
    const found = await summarisePlacement(group, new Deadline(requestMs));
    const lost = findLost(found, entry);
    if (lost !== null) return await giveUp(group, registry, found, entry, lost);
    const summary = await checkWithRegistry(group, found, new Deadline(requestMs));
    const { next } = summary;
    if (next === null || !isWorthwhile(summary, next)) return;
    const added = next.type === "lead" ? entry.added : { id: nextIdOf(summary), atMs: Date.now() };
    // Another edge takes the step, or the placement has changed.
    if (!(await replaceEntry(registry, { ...entry, added }, new Deadline(requestMs)))) return;
    try {
      await takeNextStep(group, { ...summary, next }, new Deadline(stepMs));
    } catch (error) {
      const hasNotBegun = error instanceof Problem && error.outcome === "not_applied";
      if (hasNotBegun && next.type === "replace") await forgetAdded(registry, namespace, added);
      throw error;
    }
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    console.warn(`placement of ${namespace}: ${error.message}; the next review is tomorrow`);
  }
}

/** The other conditions hold whenever there is a next step. */
function isWorthwhile({ clients, replicas }: PlacementSummary, step: PlacementStep): boolean {
  const requests = [...clients.values()].reduce(
    (sum, { writes, reads, nearReads }) => sum + writes + reads + nearReads,
    0,
  );
  const bytes = replicas.map(({ status }) =>
    status?.type === "status" ? (status.storageBytes ?? Infinity) : Infinity,
  );
  if (step.type === "lead") return requests >= minRequests;
  return (step.isRepair || requests >= minRequests) && Math.max(...bytes) <= maxBytes;
}

/** The id of the next new replica. In a sleeping group, none may know that it leads. */
function nextIdOf({ replicas, leader }: PlacementSummary): string {
  const status = replicas.find(({ member }) => member.id === leader)?.status;
  return status?.type === "status" ? status.nextId : "";
}

/**
 * Removes the note of a replica that was not added after all. Otherwise one that an operator adds later, which gets the
 * same id, would count as lost.
 */
async function forgetAdded(
  registry: Group,
  namespace: string,
  added: RegistryEntry["added"],
): Promise<void> {
  const entry = await findEntry(registry, namespace, new Deadline(requestMs));
  // Another edge may have noted its own step since.
  const isOwn = entry?.added?.id === added?.id && entry?.added?.atMs === added?.atMs;
  if (entry !== null && isOwn) {
    await replaceEntry(registry, { ...entry, added: undefined }, new Deadline(requestMs));
  }
}

/** Returns the replica that the last step has added if it still has no vote. */
function findLost({ replicas }: PlacementSummary, { added }: RegistryEntry): string | null {
  if (added === undefined || Date.now() - added.atMs < maxJoinMs) return null;
  const waiting = newestLeader(replicas)?.members.filter(({ role }) => role === "learner") ?? [];
  return waiting.some(({ id }) => id === added.id) ? added.id : null;
}

/**
 * Removes a lost replica, and ends the automatic placement, so that the same step is not repeated every day. If the removal
 * fails, the next review tries again.
 */
async function giveUp(
  group: Group,
  registry: Group,
  { replicas }: PlacementSummary,
  entry: RegistryEntry,
  lost: string,
): Promise<void> {
  const { namespace } = group;
  // Another edge removes it, or the placement has changed.
  if (!(await replaceEntry(registry, entry, new Deadline(requestMs)))) return;
  await abandonStep(group, lost, newestLeader(replicas)!.members, new Deadline(stepMs));
  console.error(
    `placement of ${namespace}: THE NEW REPLICA ${lost} HAS NOT JOINED within a day, so it was removed, and no further ` +
      `replicas are moved; to try again, PUT /v1/ns/${namespace} with {"placement":"auto"}`,
  );
  await updateEntry(registry, namespace, { placement: "advise" }, new Deadline(requestMs));
}
