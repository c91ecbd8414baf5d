/** Finds the earlier values of a key by reads at earlier revisions, for `quorumkv/history` and the dashboard. */
import type { Connection } from "./connection.ts";
import type { CallOptions } from "./deadline.ts";
import { hasCode } from "./error.ts";

interface Changes {
  readonly events: readonly { readonly type: string; readonly revision: number }[];
  readonly revision: number;
}

/**
 * Returns the revision that has last deleted a key, between two revisions. If the changes that the replicas know have none of
 * the key, returns the first revision of those changes. Returns null if neither is known, as for a token that cannot watch the key.
 */
export async function findDeletion(
  connection: Connection,
  key: string,
  { first, before = Infinity }: { readonly first: number; readonly before?: number },
  options: CallOptions = {},
): Promise<number | null> {
  let deletion: number | null = null;
  let isUnchanged = true;
  for (let from = first; ;) {
    try {
      const query = { key, from, wait: 0 };
      const request = { method: "GET", path: "/watch", query, isWrite: false, ...options } as const;
      const { events, revision } = await connection.json<Changes>(request, "events");
      const last = events.findLast((event) => event.revision < before);
      isUnchanged &&= last === undefined;
      if (isUnchanged && revision >= before - 1) return Math.min(from + 1, before);
      if (last !== undefined) deletion = last.type === "put" ? null : last.revision;
      if (last === undefined || last !== events.at(-1)) return deletion;
      from = revision;
    } catch (error) {
      if (hasCode(error, "forbidden")) return deletion;
      if (!hasCode(error, "compacted")) throw error;
      // Replicas know only the newest changes.
      if ((error.revision ?? 0) <= from) return deletion;
      from = error.revision!;
    }
  }
}

/**
 * Loads the value that a key had before a revision. If it had none for a while, looks for an earlier one at growing
 * distances, and can then miss values that existed only shortly.
 *
 * @param first the earliest revision that can be read.
 * @param load reads the key at a revision.
 * @param scanned the number of revisions to read one by one, before the distances grow.
 * @returns null if there is none.
 */
export async function loadEarlier<Value>(
  { before, first }: { readonly before: number; readonly first: number },
  load: (revision: number) => Promise<Value | null>,
  scanned = 1,
): Promise<Value | null> {
  try {
    /** The key has no value from here to `before`. */
    let end = before;
    let found: Value | null = null;
    let present = before;
    for (let distance = 1; found === null; distance += distance < scanned ? 1 : distance) {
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
