/**
 * Tells the replicas who has sent a request, for the lists of top.ts. The caller travels beside the request, because a replica
 * stores all fields of a write in its log.
 */

export type Caller = readonly [
  /** The id of a token or binding. */
  id: string,
  tokenName: string | null,
  /** True for a read that has overtaken the check for a revocation of its token. */
  isUnchecked: boolean,
  /** A read can go to several replicas. Only the first member among them counts it, so each call names the earlier ones. */
  earlierReplicas: readonly string[],
];

/** A field with a symbol survives copies of the request, but is never encoded. */
const origin = Symbol("origin");

interface WithOrigin {
  readonly type: string;
  readonly [origin]?: { caller: Caller };
}

export const withCaller = <T extends object>(request: T, caller: Caller | undefined): T =>
  caller === undefined ? request : { ...request, [origin]: { caller } };

export const callerOf = (request: WithOrigin): Caller | undefined => request[origin]?.caller;

/** Null stands for a request of the store itself, and true for the same caller as before, which saves the leader its decoding. */
export type CallerInBatch = Caller | null | true;

/** Records that requests are sent to a replica, and returns their callers for that call. */
export function noteSent(requests: readonly WithOrigin[], replica: string): CallerInBatch[] {
  let previous: Caller | undefined;
  return requests.map((request) => {
    const found = request[origin];
    if (found === undefined) return null;
    const { caller } = found;
    const [id, tokenName, isUnchecked, earlier] = caller;
    if (!earlier.includes(replica))
      found.caller = [id, tokenName, isUnchecked, [...earlier, replica]];
    const isRepeated = previous?.every((field, i) => field === caller[i]) === true;
    previous = caller;
    return isRepeated || caller;
  });
}

/** The earlier replicas of a new request. Callers count as the same only if they share this array. */
export const noReplicas: readonly string[] = [];

/** Shortens a key or the id of a caller. `join` makes a copy, whereas a slice would keep the whole name in memory. */
export const shorten = (name: string): string =>
  name.length > 100 ? [name.slice(0, 100).toWellFormed(), "…"].join("") : name;
