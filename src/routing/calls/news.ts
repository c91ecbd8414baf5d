/** Wakes the late calls of an isolate when there is _news_ about their group: a status, a replica that has started, or another leader. */
import { canWakeOtherRequests } from "../../base/runtime-flags.ts";
import type { ReplicaGroupClient } from "./client.ts";
import { isLate } from "./lateness.ts";

/** Without news, a late call looks at its schedule again after this time, in ms. */
const newsPollMs = 250;

/** By the known group, or by the client of a request that no other one may wake. */
const allWaiters = new WeakMap<object, Set<() => void>>();

export function announceNews(group: ReplicaGroupClient): void {
  for (const key of [group.known, group]) {
    for (const wake of allWaiters.get(key) ?? []) wake();
    allWaiters.delete(key);
  }
}

/** Waits for news, or for `ms`. Returns false if the call has ended. Knowledge also expires, so no wait exceeds `newsPollMs`. */
export async function isStillOpen(
  group: ReplicaGroupClient,
  call: Promise<unknown>,
  ms: number,
): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const [wake, end] = [(): void => resolve(true), (): void => resolve(false)];
  call.then(end, end);
  const key = canWakeOtherRequests && group.request.canOutliveClient ? group.known : group;
  const waiters = allWaiters.get(key) ?? new Set();
  allWaiters.set(key, waiters.add(wake));
  const waiting = isLate(promise, Math.min(ms, newsPollMs));
  // The runtime warns if one request resolves a promise of another that has ended.
  group.request.waitUntil(waiting);
  const hasTimedOut = await waiting;
  waiters.delete(wake);
  if (hasTimedOut) return true;
  // The call may have brought the news itself, and then ends before any timer.
  return (await promise) && isLate(call, 0);
}
