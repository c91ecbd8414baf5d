import type { Region } from "../../src/base/regions.ts";
import type { World } from "./world.ts";

/** The operations of each client, in this order: a session reads what it has just written. */
export type OperationKind = "put" | "session" | "linearizable" | "bounded" | "any";

/** The latency of each request by its kind, in ms. */
export type Latencies = Readonly<Record<OperationKind, readonly number[]>>;

/**
 * Runs a client that writes and reads its own key about once a second, until `isOver`. Throws if any request
 * fails.
 */
export async function workUntil(
  world: World,
  from: Region,
  isOver: () => boolean,
): Promise<Latencies> {
  const key = `/keys/${from}`;
  const taken: Record<OperationKind, number[]> = {
    put: [],
    session: [],
    linearizable: [],
    bounded: [],
    any: [],
  };
  const read = async (kind: OperationKind, query = "", headers = {}): Promise<void> => {
    const path = `${key}?consistency=${kind}${query}`;
    taken[kind].push((await world.succeed(from, "GET", path, { headers })).ms);
  };
  await world.pause(1000 * Math.random());
  // The first request has to find the leader, so it is not measured.
  await world.succeed(from, "PUT", key, { body: "first" });
  while (!isOver()) {
    const { ms, headers } = await world.succeed(from, "PUT", key, { body: "more" });
    taken.put.push(ms);
    await read("session", "", { "KV-Bookmark": headers.get("KV-Bookmark")! });
    await read("linearizable");
    await world.pause(1000 * Math.random());
    await read("bounded", "&max_staleness=10s");
    await read("any");
    await world.pause(1000 * Math.random());
  }
  return taken;
}

/** Runs clients in several regions until `work` is done. */
export async function whileWorking(
  world: World,
  clients: readonly Region[],
  work: () => Promise<void>,
): Promise<ReadonlyMap<Region, Latencies>> {
  let isOver = false;
  const working = clients.map((from) => workUntil(world, from, () => isOver));
  const [taken] = await Promise.all([Promise.all(working), work().finally(() => (isOver = true))]);
  return new Map(clients.map((from, i) => [from, taken[i]!]));
}

/** Returns the median time of puts that follow each other at once, and so keep the group awake. */
export async function timeBusyPuts(world: World, from: Region): Promise<number> {
  const timesMs: number[] = [];
  for (let i = 0; i < 60; i++)
    timesMs.push((await world.succeed(from, "PUT", "/keys/a", { body: "1" })).ms);
  return medianOf(timesMs);
}

export const medianOf = (all: readonly number[]): number =>
  all.toSorted((a, b) => a - b)[Math.floor(all.length / 2)]!;
