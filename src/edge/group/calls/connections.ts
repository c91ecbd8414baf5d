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
  /** True if the call has little chance. It then lets other calls pass, and gives them its connection at any time. */
  readonly isLow: boolean;
  /** Returns true if the request can do without the open call, which began at `startMs`. */
  readonly isSpare: (startMs: number) => boolean;
}

interface Call {
  readonly priority: Priority | null;
  readonly end: AbortController | null;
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
    return waiting.find((call) => !isLow(call)) ?? waiting[0];
  }

  /**
   * Makes a call as soon as it has a connection: usually before this method returns.
   *
   * @param priority null if only `signal` may end the call.
   */
  async use(
    signal: AbortSignal,
    priority: Priority | null,
    send: (signal: AbortSignal) => Promise<Response>,
  ): Promise<Response> {
    const call: Call = { priority, end: priority && new AbortController(), startMs: 0 };
    this.#waiting.add(call);
    while (!signal.aborted && !(this.#next === call && this.#makeRoom(call))) {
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

  /** Returns false if all connections are in use, and no call gives way. */
  #makeRoom(next: Call): boolean {
    if (this.#open.size < this.#limit) return true;
    const spare = [...this.#open].find(
      (call) => (isLow(call) && !isLow(next)) || call.priority?.isSpare(call.startMs),
    );
    spare?.end?.abort();
    return spare !== undefined && this.#open.delete(spare);
  }
}

const isLow = ({ priority }: Call): boolean => priority?.isLow === true;

/** Returns the connections of a request. All its clients of replicas share them. */
export function connectionsOf(c: Context): Connections {
  let connections = c.get("connections") as Connections | undefined;
  if (connections === undefined)
    c.set("connections", (connections = new Connections(maxOpenCalls)));
  return connections;
}

/** Lets a request that examines many namespaces open as many calls as the platform allows. */
export function liftConnectionLimit(c: Context): void {
  c.set("connections", new Connections(Infinity));
}
