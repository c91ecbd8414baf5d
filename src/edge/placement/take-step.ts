import type { Deadline } from "../../base/deadline.ts";
import {
  changeMembers,
  type KnownMember,
  type MemberChangeProgress,
  waitForMembers,
} from "../cluster/change-members.ts";
import { transferLeadership } from "../cluster/transfer-leadership.ts";
import { Problem } from "../../base/problem.ts";
import type { PlacementStep } from "./choose.ts";
import type { Group } from "../../routing/group.ts";

type Replacement = Extract<PlacementStep, { type: "replace" }>;

/** A step that has begun. */
export interface StepProgress {
  /** The new replica; null if the step adds none. */
  readonly added: string | null;
  /** False while the new replica copies the data, so that it can be removed. */
  readonly isDone: boolean;
  /** Waits for the new replica, and lets the best region lead; null if it does. */
  readonly complete: ((deadline: Deadline) => Promise<boolean>) | null;
}

/**
 * Takes a step towards a better placement.
 *
 * @param members those for which the step was chosen.
 * @throws Problem if the step has not begun, or if that is unknown.
 */
export async function takeStep(
  group: Group,
  step: PlacementStep,
  members: readonly KnownMember[],
  deadline: Deadline,
): Promise<StepProgress> {
  if (step.type === "lead") {
    await transferLeadership(group, { replica: step.id }, deadline, { ifHealthy: true });
    return { added: null, isDone: true, complete: null };
  }
  const progress = await changeMembers(group, changeOf(step), deadline, members);
  const complete = (end: Deadline): Promise<boolean> => completeStep(group, step, progress, end);
  const { id: added, isComplete: isDone } = progress;
  const isComplete = isDone && (await complete(deadline));
  return { added, isDone, complete: isComplete ? null : complete };
}

/**
 * Steps are chosen only while no region is uncertain. The change stores that, because the round trips that have
 * confirmed a region may be those of the replaced replica, and the next step needs the confirmation too.
 */
const changeOf = ({ region, id: replaces }: Replacement) =>
  ({ type: "add", region, replaces, confirmsRegions: true }) as const;

/**
 * Waits for the new replica, and lets the best region lead. The group replaces the old replica in any case, and the next
 * step corrects the leader.
 *
 * @returns false if the time was too short.
 */
async function completeStep(
  group: Group,
  step: Replacement,
  progress: MemberChangeProgress,
  deadline: Deadline,
): Promise<boolean> {
  const { isComplete } = progress.isComplete
    ? progress
    : await waitForMembers(group, changeOf(step), progress, deadline);
  if (!isComplete || deadline.isOver) return false;
  try {
    await transferLeadership(group, { region: step.leaderRegion }, deadline, { ifHealthy: true });
    return true;
  } catch (error) {
    if (error instanceof Problem) return false;
    throw error;
  }
}

/**
 * Removes a replica that a step has added, and that has no vote yet.
 *
 * @param members those among which it waits for its vote. If it votes meanwhile, it stays: the group would lose a voter.
 * @throws Problem if the removal has not begun, or if that is unknown.
 */
export async function abandonStep(
  group: Group,
  id: string,
  members: readonly KnownMember[],
  deadline: Deadline,
): Promise<void> {
  await changeMembers(group, { type: "remove", id }, deadline, members);
}
