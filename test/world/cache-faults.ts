/** Faults that the tests of the edge cache need besides those of the world. Tests must restore all mocks afterwards. */
import { vi } from "vitest";
import { replicaPaths } from "../../src/protocol/replica-call.ts";
import { Replica } from "../../src/replica/replica.ts";
import { currentOwner } from "./timers.ts";
import type { World } from "./world.ts";

export interface BatchFaults {
  /** Returns the delay of the response to a batch, in ms. */
  delayMs: () => number;
}

/** Applies faults to all batches of client requests. Changes of the returned object take effect at once. */
export function interceptBatches(world: World): BatchFaults {
  const faults: BatchFaults = { delayMs: () => 0 };
  const { value: handle } = Object.getOwnPropertyDescriptor(Replica.prototype, "fetch")!;
  vi.spyOn(Replica.prototype, "fetch").mockImplementation(async function (this: Replica, call) {
    if (!call.url.endsWith(replicaPaths.client)) return handle.call(this, call);
    const delayMs = faults.delayMs();
    const response = await handle.call(this, call);
    if (delayMs > 0) await world.pause(delayMs);
    return response;
  });
  return faults;
}

/** Lets the clocks of all edges lag behind the true time by `lagMs`. The end of `world.run` restores the clock. */
export function controlEdgeClocks(): { lagMs: number } {
  const clocks = { lagMs: 0 };
  const now = Date.now.bind(Date);
  Date.now = () => now() - (currentOwner() === null ? clocks.lagMs : 0);
  return clocks;
}

/** Cuts a replica off from the other replicas. Edges still reach it. */
export function isolateReplica(world: World, id: string): void {
  for (const other of replicaIds(world)) if (other !== id) world.cut(id, other);
}

/** The ids of all objects of the namespace, including former members. */
export const replicaIds = (world: World): string[] =>
  world.replicas().map(({ name }) => name.split("/")[1]!);

/** Rebuilds the group of replicas 1 to 3 from replica 3, after the other two have lost their storage. */
export async function rebuildFromReplica3(world: World): Promise<void> {
  const lost = ["1", "2"];
  for (const id of lost) world.wipe(id);
  world.mend();
  // The survivor must notice that it has no leader.
  await world.ask("oc", "GET", "/keys/a");
  const confirm = "I accept that acknowledged writes may be lost";
  const body = JSON.stringify({ survivor: "3", lost, confirm });
  await world.succeed("oc", "POST", "/cluster/rebuild", { body });
}

/** All replicas lose their storage, and an administrator frees the name. The next write creates a group at revision 1. */
export async function loseAllStorage(world: World): Promise<void> {
  const ids = replicaIds(world);
  // A message in flight would tell an empty replica that it has lost its storage, and it would never join again.
  for (const id of ids) world.strike(id, "dead");
  await world.pause(2000);
  for (const id of ids) {
    world.wipe(id);
    world.strike(id, null);
  }
  world.forget("oc");
  await world.ask("oc", "DELETE", "?confirm=shop");
}

/** The body of an import with these keys and values. */
export function exportOf(values: Readonly<Record<string, string>>): string {
  const records = Object.entries(values).map(([key, value]) => ({ key, value }));
  const header = { format: "quorumkv-export", version: 1, namespace: "shop", revision: 1 };
  const end = { done: true, count: records.length, revision: 1 };
  return [header, ...records, end].map((line) => `${JSON.stringify(line)}\n`).join("");
}

/** The body of a transaction that puts one value at all these keys. */
export const putsOf = (keys: readonly string[], value: string): string =>
  JSON.stringify({ then: keys.map((key) => ({ op: "put", key, value })) });

/** Returns `count` keys with a prefix. */
export const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);
