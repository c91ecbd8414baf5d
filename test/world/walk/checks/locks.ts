/** Checks that waiters get a lock. The oracle cannot, because it does not know the queues, and accepts their refusals. */
import type { Clients } from "../clients/clients.ts";
import type { Lock } from "../clients/values.ts";
import type { Scene } from "../scene.ts";
import { minute, second } from "../time.ts";

/**
 * No other client uses this key. A shared lock may rightly stay closed for a long TTL, or have a waiter ahead whose
 * client has gone unnoticed.
 */
const key = "l/healed";

/** The longest time for which a waiter may wait while the lock is free. It allows for cold starts and an election. */
const maxDelayMs = 15 * second;

/** The wait and the TTL are much longer than the check, so neither a last attempt nor an expiry can pass it. */
const request = { key, ttlMs: 10 * minute, waitMs: minute, fault: null };

/** In a healed group, a waiting request must get a free lock, and a second one must get the lock after its release. */
export async function checkWaiters(scene: Scene, { leases, writes }: Clients): Promise<void> {
  const { dice, history, world } = scene;
  // The put creates the namespace if the walk has deleted it.
  await writes.probe(scene.rootPlace());

  let freeSinceMs = scene.nowMs;
  const wait = async (what: string): Promise<Lock | null> => {
    const { call, lock } = await leases.acquireLock(scene.rootPlace(), request);
    const delayMs = call.endedMs - freeSinceMs;
    if (lock !== null && delayMs <= maxDelayMs) history.count(`waiters that got a ${what} lock`);
    else
      history.find(
        "lock",
        `${call.name} gets ${call.status} after ${delayMs} ms with a ${what} lock`,
      );
    return lock;
  };

  const first = await wait("free");
  if (first === null) return;
  const waiting = wait("released");
  // The second request has time to reach the queue. In some walks it waits long enough to try again.
  await world.pause(dice.between(3 * second, 12 * second));
  freeSinceMs = scene.nowMs;
  await leases.releaseLock(scene.rootPlace(), first, null);
  const next = await waiting;
  if (next !== null) await leases.releaseLock(scene.rootPlace(), next, null);
}
