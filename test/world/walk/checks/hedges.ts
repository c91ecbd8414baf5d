/** Checks that a request without any fault sends no hedge, which would multiply its price. */
import type { BatcherResponse } from "../../../../src/routing/calls/batcher-messages.ts";
import type { ClientBatchResult } from "../../../../src/protocol/client.ts";
import type { ObservedCall } from "../../network.ts";
import type { Clients } from "../clients/clients.ts";
import { edges } from "../plan.ts";
import type { Scene } from "../scene.ts";
import { second } from "../time.ts";
import { checkedPutsName } from "../verdict.ts";

/** True if an edge gets the result of a put. A hedge gets it too, but a refused attempt does not. */
function hasResultOfPut({ from, response }: ObservedCall): boolean {
  const { results, attempt } = response as Partial<ClientBatchResult & BatcherResponse>;
  return !from.includes("/") && (results?.[0] ?? attempt?.result)?.type === "put";
}

/** Sends puts from new and known isolates, with and without a location, to a group that is awake, asleep or evicted. */
export async function checkHedges(scene: Scene, { writes }: Clients): Promise<void> {
  const { dice, history, plan, world } = scene;
  // A lost packet is a fault.
  if (plan.lost > 0) return;
  // No edge can tell a leader that hangs from one that starts much more slowly than its followers.
  const longPauseMs = plan.hasVaryingColdStarts ? 6 * second : 70 * second;
  for (const region of edges) {
    await world.pause(dice.pick([0, 6 * second, longPauseMs, longPauseMs]));
    if (dice.chance(60)) scene.forget(region);
    let results = 0;
    scene.observeCalls((call) => void (hasResultOfPut(call) && results++));
    const hasLocation = dice.chance(50);
    const { name } = await writes.probe({ region, isolate: 0, token: null, hasLocation });
    await world.pause(900);
    scene.observeCalls(null);
    history.count(checkedPutsName);
    if (results === 0)
      history.find("availability", `${name} from ${region} has had no attempt with a result`);
    if (results > 1)
      history.find("hedges", `${name} from ${region} has had ${results} attempts with a result`);
  }
}
