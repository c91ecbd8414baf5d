import type { Fault, Scene } from "./faults.ts";

/**
 * Takes one process away until the others have acknowledged a write. Other faults end after a few seconds, which
 * would hide a majority that never takes over.
 *
 * @param begin returns the function that ends the outage.
 */
const outage = (name: string, begin: (scene: Scene) => Promise<() => unknown>): Fault => ({
  name: `${name} until the next write`,
  isAlone: true,
  isTolerated: true,
  async strike(scene) {
    const { stalls, victim, log } = scene;
    log(`${name}: ${victim}, until the next write`);
    const end = await stalls.excuse(() => begin(scene));
    await stalls.waitForWrite(victim);
    await stalls.excuse(async () => end());
  },
});

export const outages: readonly Fault[] = [
  outage("a dead replica", async ({ cluster, victim }) => {
    const process = cluster.replicas.get(victim)!;
    await process.kill();
    return () => process.start();
  }),
  outage("a stopped replica", async ({ cluster, victim }) => {
    const process = cluster.replicas.get(victim)!;
    process.stop();
    return () => process.resume();
  }),
  outage("an unreachable replica", async ({ cluster: { ids, edges, links }, victim }) => {
    const others = [...ids.filter((id) => id !== victim), ...edges.keys()];
    for (const other of others) {
      links.cut(victim, other, true);
      links.cut(other, victim, true);
    }
    return () => links.mend();
  }),
];
