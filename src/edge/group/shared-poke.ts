import { isCallerLimit } from "../../protocol/caller-limits.ts";
import type { StatusResult } from "../../protocol/management.ts";
import type { ReplicaGroupClient } from "./client.ts";
import type { KnownGroup } from "./known-group.ts";

/** A search waits this long for the response to a poke, in ms. */
const pokeWaitMs = 1000;

/** Null without a response; an error if the runtime has refused the call for a limit of its caller. */
type PokeResult = StatusResult | null | Error;

interface PendingPoke {
  /** The time by which the poke has ended, even if its request was cancelled and never says so. */
  readonly endMs: number;
  readonly waiters: Set<(result: PokeResult) => void>;
}

const isolatePokes = new WeakMap<KnownGroup, Map<string, PendingPoke>>();

/**
 * Pokes a replica, together with the other requests of the isolate. Returns null without a response in time.
 *
 * Each request that has lost its leader pokes all replicas. With a poke of its own for each, slow replicas would handle
 * little else, and mostly for requests that have given up. So one poke is in flight, and it outlives its request.
 *
 * @throws Error if this request has reached a limit of the runtime.
 */
export async function pokeShared(
  group: ReplicaGroupClient,
  id: string,
  signal: AbortSignal,
): Promise<StatusResult | null> {
  const earlier = group.canBatch ? pendingPoke(group, id) : null;
  if (earlier !== null) {
    const shared = await waitFor(earlier, signal);
    // Only a poke that began after the request can show that a namespace was missing when the request arrived.
    if (!(shared instanceof Error) && shared?.type !== "uninitialised") return shared;
  }
  const own = !group.canBatch
    ? await poke(group, id, AbortSignal.any([signal, AbortSignal.timeout(pokeWaitMs)]))
    : await waitFor(beginPoke(group, id), signal);
  if (own instanceof Error) throw own;
  return own;
}

const poke = (group: ReplicaGroupClient, id: string, signal: AbortSignal): Promise<PokeResult> =>
  group.poke(id, signal).catch((error: unknown) => (isCallerLimit(error) ? error : null));

function pendingPoke({ known }: ReplicaGroupClient, id: string): PendingPoke | null {
  const pending = isolatePokes.get(known)?.get(id);
  return pending !== undefined && Date.now() < pending.endMs ? pending : null;
}

function beginPoke(group: ReplicaGroupClient, id: string): PendingPoke {
  const timeoutMs = Math.max(pokeWaitMs, group.settings.electionMinMs);
  const pokes = isolatePokes.get(group.known) ?? new Map<string, PendingPoke>();
  const pending: PendingPoke = { endMs: Date.now() + timeoutMs, waiters: new Set() };
  isolatePokes.set(group.known, pokes.set(id, pending));
  const end = (result: PokeResult): void => {
    if (pokes.get(id) === pending) pokes.delete(id);
    for (const waiter of pending.waiters) waiter(result);
  };
  group.waitUntil(poke(group, id, AbortSignal.timeout(timeoutMs)).then(end));
  return pending;
}

/** The promise and the timer belong to the waiting request: see `waitForWake` in queue.ts. */
async function waitFor({ waiters }: PendingPoke, signal: AbortSignal): Promise<PokeResult> {
  if (signal.aborted) return null;
  const { promise, resolve } = Promise.withResolvers<PokeResult>();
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
