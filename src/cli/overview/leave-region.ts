import type { Connection } from "../../client/connection.ts";
import type { StoreRequest } from "../../client/request.ts";
import type { MemberStatus } from "../../protocol/management.ts";
import { planMove, type RegionMove } from "./region-plan.ts";

/** A namespace whose new replica needs longer than these polls finishes the change by itself. */
const maxPolls = 30;
const pollMs = 1000;

/**
 * Replaces the members of one namespace that are in a region.
 *
 * @returns false if a change continues.
 * @throws Error if a change was refused or cancelled.
 */
export async function leaveRegion(connection: Connection, move: RegionMove): Promise<boolean> {
  const send = (method: StoreRequest["method"], path = "", body?: object) =>
    connection.json<{ readonly done?: boolean; readonly members: readonly MemberStatus[] }>(
      {
        method,
        path: `/cluster/members${path}`,
        body: body && JSON.stringify(body),
        isWrite: method !== "GET",
      },
      "members",
    );
  const changed = new Set<string>();
  let { members } = await send("GET");
  for (let polls = 0; polls < maxPolls;) {
    const [step] = planMove(members, move).steps;
    if (step === undefined) return true;
    if (step.type === "wait") {
      polls++;
      await new Promise((resolve) => setTimeout(resolve, pollMs));
      ({ members } = await send("GET"));
      continue;
    }
    if (changed.has(step.id)) throw new Error(`the change of replica ${step.id} was cancelled`);
    changed.add(step.id);
    const result = await (step.type === "cancel"
      ? send("DELETE", `/${encodeURIComponent(step.id)}`)
      : send("POST", "", { region: step.region, replaces: step.id }));
    // The members in the response to an unfinished change can be from before it.
    ({ members } = result.done === true ? result : await send("GET"));
  }
  return planMove(members, move).steps.length === 0;
}
