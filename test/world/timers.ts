import { AsyncLocalStorage } from "node:async_hooks";
import type { Scheduler } from "../simulation/scheduler.ts";
import { currentConnections, withConnections } from "./connections.ts";
import { currentRequest } from "./worker-request.ts";

/** The instance of an object whose code sets a timer. */
export interface TimerOwner {
  /** The lead of its clock over the true time, in ms. */
  readonly clockLeadMs: number;
  readonly isOver: boolean;
  /** Keeps the instance in memory until the result is called. */
  hold(): () => void;
}

interface Timer {
  readonly cancel: () => void;
}

const owners = new AsyncLocalStorage<TimerOwner | null>();

/** Runs code of an object. Its timers, also those after an `await`, belong to the owner. */
export const inside = <T>(owner: TimerOwner, work: () => T): T => owners.run(owner, work);

/** The instance whose code runs; null outside of objects. */
export const currentOwner = (): TimerOwner | null => owners.getStore() ?? null;

export const outsideObjects = <T>(work: () => T): T => owners.run(null, work);

/** Runs code of an edge whose clock may be wrong. */
export const inEdge = <T>(clockLeadMs: number, work: () => T): T =>
  owners.run(clockLeadMs === 0 ? null : { clockLeadMs, isOver: false, hold: () => () => {} }, work);

const clearRealTimeout = clearTimeout;

/**
 * Returns global timer functions. A timer of an object prevents its eviction, and ends with it. A timer of a
 * `WorkerRequest` ends with that request.
 */
export const timerGlobals = (agenda: Scheduler): Record<string, unknown> => ({
  setTimeout: (callback: () => void, ms = 0): Timer => {
    const owner = owners.getStore() ?? null;
    const request = currentRequest();
    const connections = currentConnections();
    const fire = (): void => withConnections(connections, callback);
    const release = owner?.hold();
    const event = agenda.after(ms, () => {
      release?.();
      if (request !== null) request.step(fire);
      else if (owner?.isOver !== true) owners.run(owner, fire);
    });
    return {
      cancel: () => {
        event.isCancelled = true;
        release?.();
      },
    };
  },
  // A request of an earlier test can still have a real timer.
  clearTimeout: (timer?: Timer | NodeJS.Timeout | null): void =>
    timer && "cancel" in timer ? timer.cancel() : clearRealTimeout(timer ?? undefined),
});
