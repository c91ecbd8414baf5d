import type { PeerRequest } from "../../src/protocol/peer.ts";
import { replicaPaths } from "../../src/protocol/replica-call.ts";
import { hasQuiesceFlag } from "../../src/raft/messages.ts";
import type { World } from "./world.ts";

/** True if a replica sends a message of an active group during the work, or in the 10 s after it. */
export async function wakes(world: World, work: () => Promise<unknown>): Promise<boolean> {
  let isWoken = false;
  world.observeCalls(({ path, request }) => {
    if (path !== replicaPaths.peer) return;
    isWoken ||= !(request as PeerRequest).messages.every(hasQuiesceFlag);
  });
  await work();
  await world.pause(10_000);
  world.observeCalls(null);
  return isWoken;
}
