import type { Connection } from "../../client/connection.ts";
import { QuorumKVError } from "../../client/error.ts";
import type { StoredValue } from "../model/value.ts";
import { type LoadOptions, loadValue } from "./keys.ts";
import { hasCode, readJson } from "./read.ts";

/**
 * Returns the revision that has deleted a key. Returns null if that was too long ago, or the token cannot
 * watch the key.
 *
 * @param first the revision at which to begin.
 */
export async function findDeletion(
  connection: Connection,
  key: string,
  first: number,
): Promise<number | null> {
  let deletion: number | null = null;
  for (let from = first; ;) {
    try {
      const { events, revision } = await readJson<{
        readonly events: readonly { readonly revision: number }[];
        readonly revision: number;
      }>(connection, "/watch", undefined, { key, from, wait: 0 });
      if (events.length === 0) return deletion;
      deletion = events.at(-1)!.revision;
      from = revision;
    } catch (error) {
      // Replicas know only the newest changes.
      const isCompacted = error instanceof QuorumKVError && error.code === "compacted";
      if (!isCompacted || (error.revision ?? 0) <= from) return deletion;
      from = error.revision!;
    }
  }
}

/**
 * Loads the value that a key had before a revision. If it had none for a while, looks for an earlier one at growing
 * distances, and can then miss values that existed only shortly.
 *
 * @param first the earliest revision that can be read.
 * @returns null if there is none.
 */
export async function loadEarlier(
  connection: Connection,
  key: string,
  { before, first }: { readonly before: number; readonly first: number },
  options: LoadOptions,
): Promise<StoredValue | null> {
  const load = (revision: number): Promise<StoredValue | null> =>
    loadValue(connection, key, { ...options, revision });
  try {
    /** The key has no value from here to `before`. */
    let end = before;
    let found: StoredValue | null = null;
    let present = before;
    for (let distance = 1; found === null; distance *= 2) {
      if (end <= first) return null;
      present = Math.max(first, before - distance);
      found = await load(present);
      if (found === null) end = present;
    }
    while (end - present > 1) {
      const middle = Math.floor((present + end) / 2);
      const value = await load(middle);
      if (value === null) end = middle;
      else [present, found] = [middle, value];
    }
    return found;
  } catch (error) {
    // Earlier revisions can be deleted meanwhile.
    if (hasCode(error, "compacted")) return null;
    throw error;
  }
}
