import { call } from "../../admin/call.ts";
import type { Connection } from "../../client/connection.ts";
import type { CallOptions } from "../../client/deadline.ts";
import { hasCode } from "../../client/error.ts";
import { type ListEntry, type ListResult, Reader } from "../../client/reader.ts";
import type { TransactionOutcome } from "../../client/transaction.ts";
import type { Entry } from "../../client/value.ts";
import { writeFields } from "../../client/write.ts";
import type { ProblemFields } from "../../protocol/problem.ts";
import {
  type ListedLetter,
  type QueueClient,
  type QueueTransaction,
  toListedLetter,
} from "../../structures/queue/admin.ts";

export type StoredLetter = ListedLetter & ListEntry;

/** The dead letters on a page. */
const pageSize = 20;

/** Returns the next dead letters, from the key `start` on, whose id, error or data contains `text`. */
export async function findLetters(
  kv: QueueClient,
  { prefix, start, text }: { prefix: string; start: string; text: string },
  signal: AbortSignal,
): Promise<{ letters: StoredLetter[]; next: string | undefined }> {
  const letters: StoredLetter[] = [];
  const range = { prefix, values: true, limit: text ? 1000 : pageSize + 1, signal } as const;
  let position: { cursor?: string } | null = {};
  while (position !== null && letters.length <= pageSize) {
    const page: ListResult<unknown, ListEntry> = await kv.list({ ...range, start, ...position });
    for (const entry of page.keys) {
      const letter = { ...entry, ...toListedLetter(entry.name.slice(prefix.length), entry.value) };
      const shown = `${letter.id}\n${letter.error}\n${JSON.stringify(letter.data)}`;
      if (shown.toLowerCase().includes(text.toLowerCase())) letters.push(letter);
    }
    position = page.list_complete ? null : { cursor: page.cursor };
  }
  return { letters: letters.slice(0, pageSize), next: letters[pageSize]?.name };
}

/** Assembles the methods that queues need, because the whole client is too large for the dashboard. */
export function queueClientOf(connection: Connection): QueueClient {
  const reader = new Reader(connection, {});
  return {
    count: (options) => reader.count(options),
    entry: (key, options) => reader.read(key, options) as Promise<Entry | null>,
    list: async (options: Parameters<QueueClient["list"]>[0]) => {
      const { cursor, ...page } = await reader.list(options, "values" in options ? "text" : null);
      const keys: ListEntry[] = [];
      for await (const key of page.keys) keys.push(key as ListEntry);
      const end =
        cursor === null ? { list_complete: true as const } : { list_complete: false, cursor };
      return { ...page, ...end, keys, cacheStatus: null };
    },
    txn: (options) => beginTransaction(connection, options),
  };
}

function beginTransaction(connection: Connection, options: CallOptions): QueueTransaction {
  const conditions: { readonly key: string }[] = [];
  const operations: object[] = [];
  return {
    check(condition) {
      conditions.push(condition);
      return this;
    },
    delete: (key) => operations.push({ op: "delete", key }),
    put: (key, value, { contentType, metadata } = {}) =>
      operations.push({ op: "put", key, value, content_type: contentType, metadata }),
    async commit() {
      const request = { json: { if: conditions, then: operations }, ...writeFields(options) };
      try {
        return (await call(connection, "transact", {
          ...request,
          field: "results",
        })) as TransactionOutcome;
      } catch (error) {
        if (!hasCode(error, "precondition_failed")) throw error;
        const failed = (error.details as ProblemFields).failed!.map((i) => conditions[i]!.key);
        return { succeeded: false, revision: null, results: [], failed };
      }
    },
  };
}
