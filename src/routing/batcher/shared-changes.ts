/**
 * Lets the caches of many isolates share one description of changed keys, since a replica sends only one with each response.
 * A cache accepts a description that begins before its own revision, and drops its results for one that begins later.
 */
import type { Changes, ChangesRequest, ClientRequest } from "../../protocol/client.ts";
import { maxChangedKeys } from "../../protocol/limits.ts";

export const changesAskedBy = (request: ClientRequest): ChangesRequest | undefined =>
  "changes" in request ? request.changes : undefined;

/** Returns the request that serves most of these caches; null if none has asked. */
export function mergeChangesRequests(requests: readonly ClientRequest[]): ChangesRequest | null {
  const all = requests.flatMap((request) => changesAskedBy(request) ?? []);
  if (all.length === 0) return null;
  const newest = Math.max(...all.map(({ after }) => after));
  // A cache that is far behind would make the changes too many for all others.
  const served = all.filter(
    ({ after, maxKeys }) => maxKeys > 0 && newest - after <= Math.min(maxKeys, maxChangedKeys / 2),
  );
  return {
    after: Math.min(newest, ...served.map(({ after }) => after)),
    maxKeys: served.length > 0 ? maxChangedKeys : 0,
    maxValues: Math.max(0, ...served.map(({ maxValues }) => maxValues)),
  };
}

/** Returns no more keys and values than a cache has asked for. An edge outside of a jurisdiction asks for none. */
export function changesFor({ after, maxKeys, maxValues }: ChangesRequest, all: Changes): Changes {
  if (after === all.revision) return { ...all, after, keys: [] };
  if (all.keys === null || all.after > after || all.keys.length > maxKeys)
    return { ...all, keys: null };
  return { ...all, keys: all.keys.map((changed, i) => (i < maxValues ? changed : [changed[0]])) };
}
