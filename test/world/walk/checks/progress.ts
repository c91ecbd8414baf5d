/** Checks that requests succeed in time: beside faults, beside cancelled requests, and afterwards. */
import type { Clients } from "../clients/clients.ts";
import { drawFault } from "../clients/http.ts";
import { type Call, isDefinite } from "../history.ts";
import { edges, healthyEdge } from "../plan.ts";
import type { Scene } from "../scene.ts";
import { minute, second } from "../time.ts";

/** The longest time in which a healthy majority may complete no request. */
const maxOutageMs = 15 * second;

/** Retries end after this time. It tells a slow recovery from none. */
const giveUpMs = minute;

/** The longest time until a request notices that another one was cancelled, with some time for disks, in ms. */
const maxNoticeMs = 400;

/** A write to an active group takes less from any region, in ms. An attempt that times out takes longer. */
const maxWriteMs = 1500;

const latencyOf = (call: Call): number =>
  isDefinite(call) ? call.endedMs - call.beganMs : Infinity;

/** While the faults stay as they are, a client that reaches a healthy majority must get a write and a read through. */
export async function checkProgress(scene: Scene, { reads, writes }: Clients): Promise<void> {
  const { dice, group, history, world } = scene;
  await scene.settle();
  // A deployment may still be restarting objects.
  await world.pause(400);
  // The creation of a namespace also needs the registry.
  if (!history.hasNamespace({ began: Infinity, ended: Infinity })) return;
  const at = { region: healthyEdge, isolate: 0, token: null };
  for (const client of dice.chance(50) ? [reads, writes] : [writes, reads]) {
    if (!group.hasHealthyMajority) return;
    history.count("checks of progress");
    if (group.entryReplicas(scene.plan.regions.length).every(({ fate }) => fate !== null))
      history.count("checks of progress without entry replicas");
    const beganMs = scene.nowMs;
    let call = await client.probe(at);
    while (!isDefinite(call) && scene.nowMs - beganMs < giveUpMs)
      call = await world.pause(200).then(() => client.probe(at));
    const ms = scene.nowMs - beganMs;
    if (ms >= maxOutageMs && group.hasHealthyMajority)
      return history.find(
        isDefinite(call) ? "slow" : "stuck",
        `${call.name} ends ${ms} ms of attempts with ${group.describeFaults()}`,
      );
  }
}

/** Sends requests through isolates with old knowledge or none. Without faults, the oracle accepts no failure. */
export async function sendFirstAttempts(scene: Scene, { reads, writes }: Clients): Promise<void> {
  const { dice, world } = scene;
  const isForgotten = dice.chance(50);
  for (const region of edges) {
    if (isForgotten) scene.forget(region);
    await dice.pick([reads, writes]).probe({ region, isolate: 0, token: null });
    await world.pause(dice.pick([0, 0, 15 * second]));
  }
  await writes.probe(scene.rootPlace());
}

/** Without other faults, cancelled requests fail no request that shares their calls, and delay it by one more call at most. */
export async function checkCancellation(scene: Scene, { reads, writes }: Clients): Promise<void> {
  const { dice, history, plan } = scene;
  const at = scene.rootPlace();
  // The first write wakes the group, and finds its leader.
  await writes.probe(at);
  const usualMs = latencyOf(await writes.probe(at));
  const crowd: Call[] = [];
  // Each crowd shares its calls, and loses some requests in their first steps.
  for (const clients of [[writes], [writes], [reads], [writes, reads]]) {
    const sending = Array.from({ length: dice.between(3, 5) }, () => {
      const fault = { ...drawFault(dice), atStep: dice.between(1, 6) };
      return dice.pick(clients).probe(at, dice.chance(40) ? fault : null);
    });
    crowd.push(...(await Promise.all(sending)));
  }
  const crowdMs = Math.max(...crowd.filter(({ isCancelled }) => !isCancelled).map(latencyOf));
  const laterMs = latencyOf(await writes.probe(at));
  // A batch can take a round trip more than a single write. A lost packet can delay any request.
  const isSlow = usualMs > maxWriteMs || Math.max(crowdMs, laterMs) > 4 * usualMs + maxNoticeMs;
  if (isSlow && plan.lost === 0)
    history.find(
      "cancelled",
      `${at.region}: ${usualMs} ms before, ${crowdMs} ms beside and ${laterMs} ms after cancelled requests`,
    );
}
