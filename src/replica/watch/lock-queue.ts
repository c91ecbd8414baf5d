/**
 * The waiters of one lock, in their order of arrival. A waiter alternates between an attempt and a watch, and is
 * woken by the end of that watch.
 *
 * A waiter is "present" during an attempt or a watch, and for a short time between the two. Only present waiters
 * make others wait. An absent one keeps its place a little longer, since its client may send another request.
 *
 * Invariant: a place has an attempt in flight, a watch that ends when it is the place's turn, or a timer that leads to its
 * removal. Only the edge ends the watch of a polling place, so such a place keeps its timer. The polls keep the object in
 * memory anyway; other watches have no timer, so that the object can hibernate.
 */
import { logError } from "../../protocol/error-log.ts";
import { type LockWaiter, waiterMessages } from "../../protocol/watch/lock-waiter.ts";
import type { ControlledWatch, WatchController } from "./sockets.ts";

/** The time in which a waiter must follow an attempt with a watch, or a watch with an attempt, in ms. */
const returnMs = 1500;

/** The time for which an absent waiter keeps its place, in ms. */
const keepPlaceMs = 5000;

/** The shortest interval between two messages to a waiter that is not first, in ms. */
const informIntervalMs = 2000;

class Place {
  readonly id: string;
  /** A retry of a request can overlap the original, so there may be several. */
  readonly watches = new Set<ControlledWatch>();
  isPresent = true;
  /** True if its last attempt has found the lock held without a key. No change shows that release, so the edge polls. */
  isPolling = false;
  /** The end of its wait. */
  endMs = 0;
  informedMs = -Infinity;
  timer: ReturnType<typeof setTimeout> | null = null;

  constructor(id: string) {
    this.id = id;
  }
}

export interface LockQueuePorts {
  /** True if the key has a value that makes an attempt wait. */
  readonly isHeld: () => boolean;
  readonly onEmpty: () => void;
}

export class LockQueue {
  readonly #ports: LockQueuePorts;
  readonly #places = new Map<string, Place>();

  constructor(ports: LockQueuePorts) {
    this.#ports = ports;
  }

  /** Begins an attempt, and returns true if no present waiter is ahead. A client that does not wait gets no place. */
  beginAttempt({ id, waitMs }: LockWaiter): boolean {
    const known = this.#places.get(id);
    if (known === undefined && waitMs === 0) return this.#first === undefined;
    const place = known ?? new Place(id);
    place.isPresent = true;
    place.endMs = Date.now() + waitMs;
    this.#places.set(id, place);
    stopTimer(place);
    return this.#first === place;
  }

  /** Ends an attempt after which the waiter may continue. */
  keep(id: string, isPolling: boolean): void {
    const place = this.#places.get(id);
    if (place === undefined) return;
    place.isPolling = isPolling;
    this.#awaitReturn(place);
    // A watch of an earlier request may be open, which was not ended while the place was polling.
    this.#wakeFirstIfFree();
  }

  remove(id: string): void {
    const place = this.#places.get(id);
    if (place === undefined) return;
    this.#places.delete(id);
    wake(place);
    stopTimer(place);
    if (this.#places.size === 0) this.#ports.onEmpty();
    this.#wakeFirstIfFree();
  }

  /** Returns the controller for a new watch of a waiter; null if it has no place. */
  controllerFor(id: string): WatchController | null {
    const place = this.#places.get(id);
    if (place === undefined) return null;
    return {
      onOpen: (watch) => {
        place.watches.add(watch);
        place.informedMs = -Infinity;
        place.isPresent = true;
        this.#awaitReturn(place);
        this.#wakeFirstIfFree();
        this.inform();
      },
      onChange: () => {
        if (place === this.#first) this.#wakeFirstIfFree();
      },
      onEnd: (watch, hasEdgeLeft) => {
        place.watches.delete(watch);
        if (hasEdgeLeft && place.watches.size === 0) this.#markAbsent(place);
        else this.#awaitReturn(place);
      },
    };
  }

  /** To be called after a commit. The waiters then need no attempt to find out whether this replica still leads. */
  inform(): void {
    const [first, nowMs] = [this.#first, Date.now()];
    for (const place of this.#places.values()) {
      const isDue = place === first || nowMs - place.informedMs >= informIntervalMs;
      if (!isDue || place.watches.size === 0) continue;
      place.informedMs = nowMs;
      for (const watch of place.watches)
        watch.send(place === first ? waiterMessages.first : waiterMessages.behind);
    }
  }

  get #first(): Place | undefined {
    for (const place of this.#places.values()) if (place.isPresent) return place;
    return undefined;
  }

  #wakeFirstIfFree(): void {
    const first = this.#first;
    if (first === undefined || first.watches.size === 0 || first.isPolling) return;
    try {
      if (!this.#ports.isHeld()) wake(first);
    } catch (error) {
      // Timers call this too. The next attempt of the waiter reads the key again.
      logError("the check of a lock", error);
      wake(first);
    }
  }

  #awaitReturn(place: Place): void {
    const leftMs = place.endMs - Date.now();
    if (leftMs <= 0 && place.watches.size === 0) return this.#markAbsent(place);
    this.#setTimer(place, Math.min(returnMs, leftMs), () => {
      // Those behind it may have gone too, or another replica leads. If all must return now, their delays do not add up.
      if (place === this.#first && leftMs > returnMs) this.#places.forEach(wake);
      this.#markAbsent(place);
    });
  }

  #markAbsent(place: Place): void {
    place.isPresent = false;
    this.#setTimer(place, keepPlaceMs, () => this.remove(place.id));
    this.#wakeFirstIfFree();
  }

  #setTimer(place: Place, ms: number, callback: () => void): void {
    stopTimer(place);
    if (place.watches.size === 0 || place.isPolling) place.timer = setTimeout(callback, ms);
  }
}

function wake({ watches }: Place): void {
  for (const watch of watches) watch.end();
}

function stopTimer({ timer }: Place): void {
  if (timer !== null) clearTimeout(timer);
}
