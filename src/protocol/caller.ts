/**
 * Tells the replicas who has sent a request, for the lists of top.ts. The caller travels beside the request, because a replica
 * stores all fields of a write in its log.
 */

/** The id of a token or binding, and the name of the token. */
export type Caller = readonly [id: string, tokenName: string | null];

/** A read can go to several replicas. Only the first member among them counts it, so each call names the earlier ones. */
export type CallerInBatch = readonly [...Caller, earlierReplicas: readonly string[]];

/** A field with a symbol survives copies of the request, but is never encoded. */
const origin = Symbol("origin");

interface WithOrigin {
  readonly type: string;
  readonly [origin]?: { readonly caller: Caller; replicas: readonly string[] };
}

export const withCaller = <T extends object>(request: T, caller: Caller | undefined): T =>
  caller === undefined ? request : { ...request, [origin]: { caller, replicas: [] } };

export const callerOf = (request: WithOrigin): Caller | undefined => request[origin]?.caller;

/** Records that a request is sent to a replica. Returns null for a request of the store itself. */
export function noteSent(request: WithOrigin, replica: string): CallerInBatch | null {
  const found = request[origin];
  if (found === undefined) return null;
  const { caller, replicas } = found;
  if (!replicas.includes(replica)) found.replicas = [...replicas, replica];
  return [caller[0], caller[1], replicas];
}

/** Shortens a key or the id of a caller. `join` makes a copy, whereas a slice would keep the whole name in memory. */
export const shorten = (name: string): string =>
  name.length > 100 ? [name.slice(0, 100).toWellFormed(), "…"].join("") : name;
