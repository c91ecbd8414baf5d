import { type HistoryTable, oldestReadableRevision } from "../../kv/history.ts";
import type { MachineState } from "../../kv/state-machine.ts";
import { toVersionedValue } from "../../kv/transaction.ts";
import type { GetRetentionRequest, HistoryItem, ReadData } from "../../protocol/client.ts";
import { maxListBytes, maxListKeys } from "../../protocol/limits.ts";

/** Lists the values of a key, the newest first. Each value and each deletion takes one step, however many revisions lie between them. */
export function listKeyHistory(
  key: string,
  { limit = maxListKeys, at }: GetRetentionRequest,
  history: Pick<HistoryTable, "atRevision" | "changedAt">,
  { revision, retention }: Pick<MachineState, "revision" | "retention">,
): ReadData {
  const oldest = oldestReadableRevision(retention);
  if (oldest === null) return { type: "forgotten", from: null, revision };
  let last = at ?? revision;
  if (last > revision) return { type: "future", revision };
  const items: HistoryItem[] = [];
  let bytes = 0;
  while (last >= oldest) {
    const row = history.atRevision(last).get(key);
    if (row !== null) {
      bytes += row.value.byteLength + (row.metadata?.length ?? 0);
      const isFull = items.length >= limit || (items.length > 0 && bytes > maxListBytes);
      if (isFull) return { type: "history", items, rest: last, revision };
      items.push({ found: toVersionedValue(row, Infinity)!, lastRevision: last });
    }
    last = (row?.modRevision ?? history.changedAt(key, last)) - 1;
  }
  return { type: "history", items, rest: null, revision };
}
