import type { StatusResult } from "../../protocol/management.ts";
import type { ReplicaGroupClient } from "./client.ts";
import type { KnownGroup } from "./known-group.ts";

/** A search waits this long for the response to a poke, in ms. */
const pokeWaitMs = 1000;

interface PendingPoke {
  /** The time by which the poke has ended, even if its request was cancelled and never says so. */
  readonly endMs: number;
  readonly waiters: Set<(status: StatusResult | null) => void>;
}

const isolatePokes = new WeakMap<KnownGroup, Map<string, PendingPoke>>();

/**
 * Pokes a replica, together with the other requests of the isolate. Returns null without a response in time.
 *
 * Each request that has lost its leader pokes all replicas. With a poke of its own for each, slow replicas would handle
 * little else, and mostly for requests that have given up. So one poke is in flight, and it outlives its request.
 */
export async function pokeShared(
  group: ReplicaGroupClient,
  id: string,
  signal: AbortSignal,
): Promise<StatusResult | null> {
  if (!group.canBatch)
    return group
      .poke(id, AbortSignal.any([signal, AbortSignal.timeout(pokeWaitMs)]))
      .catch(() => null);
  const earlier = pendingPoke(group, id);
  const status = await waitFor(earlier ?? beginPoke(group, id), signal);
  // Only a poke that began after the request can show that a namespace was missing when the request arrived.
  if (earlier === null || status?.type !== "uninitialised") return status;
  return waitFor(pendingPoke(group, id) ?? beginPoke(group, id), signal);
}

function pendingPoke({ known }: ReplicaGroupClient, id: string): PendingPoke | null {
  const poke = isolatePokes.get(known)?.get(id);
  return poke !== undefined && Date.now() < poke.endMs ? poke : null;
}

function beginPoke(group: ReplicaGroupClient, id: string): PendingPoke {
  const timeoutMs = Math.max(pokeWaitMs, group.settings.electionMinMs);
  const pokes = isolatePokes.get(group.known) ?? new Map<string, PendingPoke>();
  const poke: PendingPoke = { endMs: Date.now() + timeoutMs, waiters: new Set() };
  isolatePokes.set(group.known, pokes.set(id, poke));
  const end = (status: StatusResult | null): void => {
    if (pokes.get(id) === poke) pokes.delete(id);
    for (const waiter of poke.waiters) waiter(status);
  };
  group.waitUntil(group.poke(id, AbortSignal.timeout(timeoutMs)).then(end, () => end(null)));
  return poke;
}

/** The promise and the timer belong to the waiting request: see `waitForWake` in queue.ts. */
async function waitFor(
  { waiters }: PendingPoke,
  signal: AbortSignal,
): Promise<StatusResult | null> {
  if (signal.aborted) return null;
  const { promise, resolve } = Promise.withResolvers<StatusResult | null>();
  const giveUp = (): void => resolve(null);
  const timer = setTimeout(giveUp, pokeWaitMs);
  signal.addEventListener("abort", giveUp);
  waiters.add(resolve);
  const status = await promise;
  waiters.delete(resolve);
  signal.removeEventListener("abort", giveUp);
  clearTimeout(timer);
  return status;
}
