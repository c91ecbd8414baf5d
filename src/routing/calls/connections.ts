/**
 * Keeps the open calls of one request within its connections (docs/internals/edge-rules.md, W4).
 *
 * Cloudflare lets six calls of a request wait for a response, and queues the others
 * (developers.cloudflare.com/workers/platform/limits, 2026). Calls that hang keep their connections, so the call to a new
 * leader would wait behind those to the old one. A request therefore ends its oldest _preemptible_ call (priority.ts) if
 * another call needs the connection.
 *
 * Requests that arrive through a binding share the connections of their caller, and the edge cannot tell which ones do. So a delayed call
 * also ends once nobody needs it and the whole isolate has more than five open calls (W9). Each call checks that with its own timer.
 */
import type { Context } from "hono";
import { maxDelayMs } from "../../protocol/cold-starts.ts";
import { Deadline } from "../../base/deadline.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { edgeOf } from "../known/known-group.ts";
import { Running } from "../known/running.ts";

/** The sixth connection remains for the application, which shares them with the store. */
const maxOpenCalls = 5;

/** A waiting call looks for a preemptible call this often, in ms. */
const checkMs = 20;

/** A delayed call checks this often whether it has to give way to other requests, in ms. */
const crowdCheckMs = 50;

/** The call of a cancelled request counts for this long, in ms. */
const maxCountedMs = 10_000;

const callsOfEdges = new WeakMap<object, Running>();

/**
 * Waiting calls leave in this order. An `unlimited` call never waits, and only a `low` call waits for it. The platform can
 * delay each of them.
 */
const ranks = ["unlimited", "urgent", "usual", "low"] as const;

export interface Priority {
  readonly rank: (typeof ranks)[number];
  readonly isOfOtherRequest?: boolean;
  /** Returns true if the open call gives way to the next one. By default, it never does. */
  readonly isPreemptible?: (open: OpenCall, next: Priority) => boolean;
}

export interface OpenCall {
  startMs: number;
  /** The time of the first response to another call of the request since then; null without one. */
  overtakenMs: number | null;
  /** True once the read or write that has made the call has ended. */
  isOrphaned?: boolean;
}

/** The signal of one call, and the function that aborts it. `Deadline.during` provides both. */
export interface CallLimit {
  readonly signal: AbortSignal;
  readonly abort: () => void;
}

interface Call extends Priority, OpenCall, CallLimit {
  wake?: () => void;
}

export class Connections {
  readonly #limit: number;
  /** From the oldest call. */
  readonly #open = new Set<Call>();
  #waiting: Call[] = [];
  #operations = 0;

  /** Each returns true while another request waits for a call of this one. */
  readonly #claims = new Set<() => boolean>();
  readonly #ofIsolate: Running | null;

  /** @param ofIsolate the open calls of all requests with which this one may share its connections. */
  constructor(limit: number, ofIsolate: Running | null = null) {
    this.#limit = limit;
    this.#ofIsolate = ofIsolate;
  }

  /** The number of calls that may use a connection in turn before the platform sends a further one. */
  get turnsAhead(): number {
    return Math.floor(this.#open.size / (this.#limit + 1));
  }

  /** Follows a read or write. A request can run several at once, so their calls are orphaned when the last one ends. */
  follow<T>(operation: Promise<T>): Promise<T> {
    this.#operations++;
    return operation.finally(() => {
      if (--this.#operations === 0) for (const call of this.#open) call.isOrphaned = true;
    });
  }

  /** True if this request has sent a batch of others that has no response yet. */
  get isCarrying(): boolean {
    return this.#claims.size > 0;
  }

  /** Keeps the calls of this request from being orphaned while other requests wait for a batch. */
  carry(batch: Promise<unknown>, isWanted: () => boolean): void {
    this.#claims.add(isWanted);
    void batch.then(() => this.#claims.delete(isWanted));
  }

  /** Makes a call as soon as it has a connection: usually before this method returns. */
  async use(
    { signal, abort }: CallLimit,
    priority: Priority,
    send: () => Promise<Response>,
  ): Promise<Response> {
    const call: Call = { ...priority, signal, abort, startMs: 0, overtakenMs: null };
    this.#waiting.push(call);
    this.#waiting.sort((a, b) => ranks.indexOf(a.rank) - ranks.indexOf(b.rank));
    while (!signal.aborted && !(this.#waiting[0] === call && this.#makeRoom(call))) {
      const { promise, resolve } = Promise.withResolvers<void>();
      call.wake = resolve;
      const timer = setTimeout(resolve, checkMs);
      await promise;
      clearTimeout(timer);
    }
    this.#waiting = this.#waiting.filter((each) => each !== call);
    this.#waiting[0]?.wake?.();
    call.startMs = Date.now();
    this.#open.add(call);
    const close = this.#countInIsolate(call);
    try {
      const response = await send();
      for (const other of this.#open) other.overtakenMs ??= Date.now();
      return response;
    } finally {
      close?.();
      this.#open.delete(call);
      this.#waiting[0]?.wake?.();
    }
  }

  /** Counts an open call, and ends it once it is preemptible and the isolate has too many. Returns the function for its end. */
  #countInIsolate(call: Call): (() => void) | null {
    const ofIsolate = this.#ofIsolate;
    if (ofIsolate === null) return null;
    const remove = ofIsolate.add(new Deadline(maxCountedMs));
    const check = (): void => {
      const isCrowded = ofIsolate.exceeds(Math.max(this.#limit, this.#open.size));
      if (isCrowded && this.#givesWay(call, { rank: "low", isOfOtherRequest: true })) {
        remove();
        call.abort();
      } else if (!call.signal.aborted) timer = setTimeout(check, crowdCheckMs);
    };
    let timer = call.isPreemptible ? setTimeout(check, maxDelayMs) : null;
    return () => {
      remove();
      if (timer !== null) clearTimeout(timer);
    };
  }

  #givesWay(call: Call, next: Priority): boolean {
    const isKept = call.isOrphaned === true && [...this.#claims].some((isWanted) => isWanted());
    return call.isPreemptible?.(isKept ? { ...call, isOrphaned: false } : call, next) === true;
  }

  /** Ends preemptible calls until a connection is free. Returns false if the next call has to wait. */
  #makeRoom(next: Priority): boolean {
    if (this.#open.size < this.#limit) return true;
    for (const call of this.#open) if (call.signal.aborted) this.#open.delete(call);
    for (const call of this.#open) {
      if (this.#open.size < this.#limit || !this.#givesWay(call, next)) continue;
      this.#open.delete(call);
      call.abort();
    }
    const counted = [...this.#open].filter(
      ({ rank }) => rank !== "unlimited" || next.rank === "low",
    );
    return next.rank === "unlimited" || counted.length < this.#limit;
  }
}

/** Returns the connections of a request. All its clients of replicas share them. */
export function connectionsOf(c: Context): Connections {
  let connections = c.get("connections") as Connections | undefined;
  if (connections !== undefined) return connections;
  const edge = edgeOf(c.env as EdgeBindings);
  const ofIsolate = callsOfEdges.getOrInsertComputed(edge, () => new Running());
  c.set("connections", (connections = new Connections(maxOpenCalls, ofIsolate)));
  return connections;
}
