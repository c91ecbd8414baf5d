/**
 * Remembers the errors with which the calls of this isolate to replicas have failed. The cluster status shows them, and
 * a request stops retrying when they show a limit of the Cloudflare account.
 *
 * A request can depend on the call of another one, in a batch or a shared leader check, so the errors belong to the
 * isolate. An error never affects a request that begins later: that request finds out by its own calls whether the
 * limit still applies.
 */
import { accountLimitIn } from "../../protocol/platform-errors.ts";
import { messageOf } from "../../protocol/error-log.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { type KnownGroup, perGroup } from "./known-group.ts";

export interface CallError {
  readonly message: string;
  /** Unix time in ms. */
  readonly atMs: number;
}

interface RecordedError extends CallError {
  /** Cloudflare's message if the error is a limit of the account. */
  readonly limit: string | null;
  readonly position: number;
}

/** The cluster status shows an error for this long, in ms. */
const shownMs = 60_000;

/**
 * A limit counts for this long after a call has met it, in ms. A search for the leader repeats its calls sooner, and a
 * long request, such as a watch, must not fail for a limit that has been raised since.
 */
const limitMs = 1000;

/** The number of errors in this isolate so far. It orders errors and requests, because the clock may stand still. */
let errorCount = 0;

const errorsOf = perGroup(() => new Map<string, RecordedError>());

/** The last limit that any namespace has met, by the binding of the replicas, as in known-group.ts. */
const lastLimits = new WeakMap<object, RecordedError>();

/** The last time at which a call has shown an incomplete deployment, by the binding of the replicas. */
const lastMixedMs = new WeakMap<object, number>();

/** The errors of the calls to one group, as a request that begins now sees them. */
export class CallErrors {
  readonly #env: EdgeBindings;
  readonly #known: KnownGroup;
  readonly #earlierCount = errorCount;

  constructor(env: EdgeBindings, known: KnownGroup) {
    this.#env = env;
    this.#known = known;
  }

  note(id: string, error: unknown): void {
    const limit = accountLimitIn(error);
    const recorded = { message: messageOf(error), atMs: Date.now(), limit, position: ++errorCount };
    errorsOf(this.#known).set(id, recorded);
    if (limit !== null) lastLimits.set(this.#env.REPLICA ?? this.#env, recorded);
  }

  /** Records that a replica has refused a call for its release, or has reported such a refusal. */
  noteMixedReleases(): void {
    lastMixedMs.set(this.#env.REPLICA ?? this.#env, Date.now());
  }

  /** Returns the last error of a replica, unless it is older than a minute. */
  lastOf(id: string): CallError | null {
    const last = errorsOf(this.#known).get(id);
    return last !== undefined && Date.now() - last.atMs < shownMs ? last : null;
  }

  /** Returns Cloudflare's message for each replica that has just failed at a limit, since this request began. */
  get limits(): ReadonlyMap<string, string> {
    const limits = new Map<string, string>();
    for (const [id, { limit, atMs, position }] of errorsOf(this.#known)) {
      const isCurrent = position > this.#earlierCount && Date.now() - atMs < limitMs;
      if (limit !== null && isCurrent) limits.set(id, limit);
    }
    return limits;
  }
}

/** Returns Cloudflare's message if a call of this isolate has met a limit of an account since a time. */
export function accountLimitSince(env: EdgeBindings, sinceMs: number): string | null {
  const last = lastLimits.get(env.REPLICA ?? env);
  return last !== undefined && last.atMs >= sinceMs ? last.limit : null;
}

/** True if a call of this isolate has shown an incomplete deployment since a time. */
export const hasMixedReleasesSince = (env: EdgeBindings, sinceMs: number): boolean =>
  (lastMixedMs.get(env.REPLICA ?? env) ?? -Infinity) >= sinceMs;
