/**
 * Counts all records. The store's count of the prefix would include the collections and queues in the same folder, so this
 * lists the keys. After the first page it does so from both ends, until the two lists meet.
 */
import type { ListResult, QuorumKV } from "../../client/index.ts";
import { endOf, isBetween } from "../keys.ts";
import type { Limits } from "../options.ts";
import { parseCursor } from "./cursor.ts";
import type { Layout } from "./layout.ts";

export async function countAll<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  limits: Limits,
): Promise<number> {
  const { prefix } = layout;
  const list = async (cursor: string | null, reverse?: true): Promise<ListResult> =>
    kv.list({ prefix, delimiter: "/", cursor, reverse, ...limits() });
  // The keys that are left.
  let [from, to] = [prefix, endOf(prefix)];
  let count = 0;
  for (let pages = [await list(null)]; ;) {
    const cursors: string[] = [];
    for (const [i, page] of pages.entries()) {
      for (const { name } of page.keys)
        if (layout.isRecordKey(name) && isBetween(name, from, to)) count++;
      if (page.list_complete) return count;
      cursors.push(page.cursor);
      if (i === 0) ({ from } = parseCursor(page.cursor));
      else ({ to } = parseCursor(page.cursor));
      if (!isBetween(from, prefix, to)) return count;
    }
    // The first cursor also gives the reverse list its revision.
    const reads = [list(cursors[0]!), list(cursors.at(-1)!, true)];
    pages = await Promise.allSettled(reads).then(() => Promise.all(reads));
  }
}
