import type { Connection } from "../../client/connection.ts";
import { pause } from "../../client/time.ts";
import type { Members } from "../../protocol/bodies.ts";
import type { MemberStatus } from "../../protocol/management.ts";
import { call } from "../call.ts";
import { Stopped } from "../operation.ts";
import { chooseRegion, findDisplaced, planMove, type RegionMove, type Step } from "./plan.ts";

/** A new member that the namespace needs after a failure. A second run cannot find that out. */
export interface Repair {
  readonly region: string;
  readonly replaces?: string;
}

/** A namespace whose new replica needs longer than these polls finishes the change by itself. */
const maxPolls = 30;
const pollMs = 1000;

const regionsOfVoters = (members: readonly MemberStatus[]): readonly string[] =>
  members.filter(({ role }) => role === "voter").map(({ region }) => region);

/**
 * Replaces the members of one namespace that are in a region.
 *
 * @returns false if a change continues.
 * @throws Error if a change was refused or cancelled. It is a `Stopped<Repair>` if the namespace then needs a new member.
 */
export async function leaveRegion(connection: Connection, move: RegionMove): Promise<boolean> {
  const query = { deleted: true };
  const readMembers = (): Promise<Members> => call(connection, "getMembers", { query });
  const changed = new Set<string>();
  let { members } = await readMembers();
  const displaced = findDisplaced(members, move.from);
  const plan = (): readonly Step[] => planMove(members, move, displaced).steps;
  try {
    for (let polls = 0; polls < maxPolls;) {
      const [step] = plan();
      if (step === undefined) return true;
      if (step.type === "wait") {
        polls++;
        await pause(pollMs);
        ({ members } = await readMembers());
        continue;
      }
      if (changed.has(step.id)) throw new Error(`the change of replica ${step.id} was cancelled`);
      changed.add(step.id);
      const voters = regionsOfVoters(members).length;
      const result = await (step.type === "cancel"
        ? call(connection, "removeMember", { id: step.id, query })
        : call(connection, "addMember", {
            json: { region: step.region, replaces: step.id },
            query,
          }));
      // The members in the response to an unfinished change can be from before it.
      ({ members } = result.done ? result : await readMembers());
      // The request that cancels a learner also removes a voter, which the learner may have become meanwhile.
      const remaining = regionsOfVoters(members);
      if (step.type === "cancel" && remaining.length < voters) {
        const message = `replica ${step.id} got its vote before it was removed, so the namespace lacks a replica`;
        throw new Stopped({ region: chooseRegion(move.to, remaining) }, new Error(message));
      }
    }
  } catch (error) {
    const left = plan().find(({ type, id }) => type === "replace" && displaced.includes(id));
    throw left?.type === "replace"
      ? new Stopped({ region: left.region, replaces: left.id }, error)
      : error;
  }
  return plan().length === 0;
}
