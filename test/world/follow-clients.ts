import type { Region } from "../../src/base/regions.ts";
import type { World } from "./world.ts";

/** Takes the steps that make requests faster, until there is none. */
export async function followClients(world: World, from: Region): Promise<void> {
  for (;;) {
    const { text } = await world.succeed(from, "POST", "/cluster/optimize");
    const { next, done } = JSON.parse(text) as { next: object | null; done?: boolean };
    if (next === null) return;
    // The new replica still copies the data.
    if (done === false) await world.pause(10_000);
  }
}

/** Returns the regions of the replicas, that of the leader first. */
export async function regionsOf(world: World, from: Region): Promise<string[]> {
  const { text } = await world.succeed(from, "GET", "/cluster/members");
  const { leader, members } = JSON.parse(text) as {
    leader: string;
    members: { id: string; region: string }[];
  };
  return members
    .toSorted((a, b) => Number(b.id === leader) - Number(a.id === leader))
    .map(({ region }) => region);
}
