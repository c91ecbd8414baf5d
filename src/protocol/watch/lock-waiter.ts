import type { AcquireLockCommand } from "../../kv/command.ts";

/** The client on whose behalf an edge tries to acquire a lock. */
export interface LockWaiter {
  /** Names its place in the queue. All its attempts and watches have the same id. */
  readonly id: string;
  /** The rest of its wait. */
  readonly waitMs: number;
}

/** An attempt as an edge sends it. */
export type QueuedAttempt = AcquireLockCommand & { readonly waiter: LockWaiter };

/**
 * The messages by which a leader tells a waiter that it still leads, and whether the waiter is first in the queue.
 * The leader closes the socket when the waiter is to try again.
 */
export const waiterMessages = { first: "progress", behind: "covered" } as const;
