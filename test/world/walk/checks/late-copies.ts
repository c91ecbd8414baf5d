/** Checks that the late copies of some operations change nothing. */
import { fates, sequels, tryLateCopies, writeOperations } from "../../late-copies.ts";
import type { Clients } from "../clients/clients.ts";
import type { Scene } from "../scene.ts";
import { hour, minute, second } from "../time.ts";

/** Must be at the end of a walk, because the oracle does not get these requests. */
export async function checkLateCopies(scene: Scene, { http }: Clients): Promise<void> {
  const { dice, history, plan, world } = scene;
  // The previous release has no such rule.
  if (plan.worker !== undefined) return;
  const headers = http.authorization(null);
  // The faults of some walks leave a group that no longer accepts writes.
  if ((await world.ask("enam", "PUT", "/keys/other", { headers, body: "1" })).status >= 300) return;
  for (let left = 2; left > 0; left--) {
    const trial = {
      operation: dice.pick(writeOperations),
      fates: dice.pick(fates),
      sequel: dice.pick(sequels),
      delayMs: dice.pick([0, 5 * second, 2 * minute, hour]),
    };
    const states = await tryLateCopies(world, { ...trial, headers });
    if (states === null) continue;
    history.count("operations with late copies");
    if (states.after !== states.before)
      history.find(
        "late copy",
        `${trial.operation.id} changes ${states.before} to ${states.after}`,
      );
  }
}
