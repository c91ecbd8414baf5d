/**
 * Keeps the open calls of one request within its connections (docs/internals/raft-rules.md, W4).
 *
 * Cloudflare lets six calls of a request wait for a response, and queues the others
 * (developers.cloudflare.com/workers/platform/limits, 2026). Calls that hang keep their connections, so the call to a new
 * leader would wait behind those to the old one. A request therefore ends its oldest _spare_ call (priority.ts) if another call
 * needs the connection.
 */
import type { Context } from "hono";

/** The sixth connection remains for the application, which shares them with the store. */
const maxOpenCalls = 5;

/** A waiting call looks for a spare call this often, in ms. */
const checkMs = 20;

/** Says when a call gives way to others. */
export interface Priority {
  /** False if the call neither waits nor makes others wait, except at the platform. */
  readonly isLimited: boolean;
  /** True for the attempt of a request, unlike a copy or a call that only helps it. */
  readonly isUrgent?: boolean;
  /** Returns true if the open call, which began at `startMs`, gives way to the next one. By default, it never does. */
  readonly isSpare?: (startMs: number, next: Priority) => boolean;
}

interface Call extends Priority {
  readonly signal: AbortSignal;
  readonly end: AbortController | undefined;
  startMs: number;
  wake?: () => void;
}

export class Connections {
  readonly #limit: number;
  /** From the oldest call. */
  readonly #open = new Set<Call>();
  readonly #waiting = new Set<Call>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  get #next(): Call | undefined {
    const waiting = [...this.#waiting];
    return waiting.find(({ isUrgent }) => isUrgent) ?? waiting[0];
  }

  /** True if a further call might wait at the platform. */
  get isCrowded(): boolean {
    return this.#open.size > this.#limit;
  }

  /** Makes a call as soon as it has a connection: usually before this method returns. */
  async use(
    signal: AbortSignal,
    priority: Priority,
    send: (signal: AbortSignal) => Promise<Response>,
  ): Promise<Response> {
    const call: Call = {
      ...priority,
      signal,
      end: priority.isSpare && new AbortController(),
      startMs: 0,
    };
    if (call.isLimited) this.#waiting.add(call);
    else this.#makeRoom(call);
    while (this.#waiting.has(call) && !signal.aborted) {
      if (this.#next === call && this.#makeRoom(call)) break;
      const { promise, resolve } = Promise.withResolvers<void>();
      call.wake = resolve;
      const timer = setTimeout(resolve, checkMs);
      await promise;
      clearTimeout(timer);
    }
    this.#waiting.delete(call);
    this.#next?.wake?.();
    call.startMs = Date.now();
    if (!signal.aborted) this.#open.add(call);
    try {
      return await send(call.end ? AbortSignal.any([signal, call.end.signal]) : signal);
    } finally {
      this.#open.delete(call);
      this.#next?.wake?.();
    }
  }

  /** Ends spare calls until a connection is free. Returns false if the next call has to wait. */
  #makeRoom(next: Priority): boolean {
    if (this.#open.size < this.#limit) return true;
    for (const call of this.#open) if (call.signal.aborted) this.#open.delete(call);
    for (const call of this.#open) {
      if (this.#open.size < this.#limit) break;
      if (call.isSpare?.(call.startMs, next) !== true) continue;
      this.#open.delete(call);
      call.end!.abort();
    }
    return [...this.#open].filter(({ isLimited }) => isLimited).length < this.#limit;
  }
}

/** Returns the connections of a request. All its clients of replicas share them. */
export function connectionsOf(c: Context): Connections {
  let connections = c.get("connections") as Connections | undefined;
  if (connections === undefined)
    c.set("connections", (connections = new Connections(maxOpenCalls)));
  return connections;
}
