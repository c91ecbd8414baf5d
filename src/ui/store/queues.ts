import { call, send } from "../../admin/call.ts";
import { recover } from "../../admin/operation.ts";
import type { Connection } from "../../client/connection.ts";
import type { CallOptions } from "../../client/deadline.ts";
import { hasCode } from "../../client/error.ts";
import type { ListEntry, ListResult } from "../../client/reader.ts";
import type { Query } from "../../client/request.ts";
import type { TransactionOutcome } from "../../client/transaction.ts";
import { toEntry } from "../../client/value.ts";
import type { ProblemFields } from "../../protocol/problem.ts";
import {
  type ListedLetter,
  type QueueClient,
  type QueueTransaction,
  toListedLetter,
} from "../../structures/queue/admin.ts";
import { isEmpty, isName, type NamedStats, readQueues } from "../../structures/queue/discover.ts";

export type StoredLetter = ListedLetter & ListEntry;

/** The dead letters on a page. */
const pageSize = 20;

export const includesText = (whole: string, part: string): boolean =>
  whole.toLowerCase().includes(part.toLowerCase());

/** Returns the queue with this name, unless it has no keys or no queue can have the name. */
export const readNamedQueue = async (
  kv: QueueClient,
  name: string,
  signal: AbortSignal,
): Promise<NamedStats[]> =>
  isName(name)
    ? (await readQueues(kv, [name], () => ({ signal }))).filter((each) => !isEmpty(each))
    : [];

/** Returns the next dead letters, from the key `start` on, whose id, error or data contains `text`. */
export async function findLetters(
  kv: QueueClient,
  { prefix, start, text }: { prefix: string; start: string; text: string },
  signal: AbortSignal,
): Promise<{ letters: StoredLetter[]; next: string | undefined }> {
  const letters: StoredLetter[] = [];
  const range = { prefix, values: true, limit: text ? 1000 : pageSize + 1, signal } as const;
  // The data is searched as JSON, in which quotes and backslashes are escaped.
  const forms = [text, JSON.stringify(text).slice(1, -1)];
  let position: { cursor?: string } | null = {};
  while (position !== null && letters.length <= pageSize) {
    const page: ListResult<unknown, ListEntry> = await kv.list({ ...range, start, ...position });
    for (const entry of page.keys) {
      const letter = { ...entry, ...toListedLetter(entry.name.slice(prefix.length), entry.value) };
      const shown = `${letter.id}\n${letter.error}\n${JSON.stringify(letter.data)}`;
      if (forms.some((form) => includesText(shown, form))) letters.push(letter);
    }
    position = page.list_complete ? null : { cursor: page.cursor };
  }
  return { letters: letters.slice(0, pageSize), next: letters[pageSize]?.name };
}

/** Assembles the methods that queues need, because the whole client is too large for the dashboard. All reads are linearizable. */
export function queueClientOf(connection: Connection): QueueClient {
  const entry: QueueClient["entry"] = (key, { signal }) =>
    send(connection, "getKey", { key, signal }).then(
      async (response) => toEntry(await response.text(), response),
      recover(null, "key_not_found"),
    );
  return {
    entry,
    count: async ({ signal, ...range }) => {
      let total = 0;
      let cursor: string | null | undefined;
      do {
        const query: Query = { ...(range as Query), cursor, count: true };
        const part = await call(connection, "listKeys", { query, signal, field: "count" });
        total += part.count;
        ({ cursor } = part);
      } while (cursor);
      return total;
    },
    list: async ({ signal, ...range }: Parameters<QueueClient["list"]>[0]) => {
      const query = { limit: 1000, ...(range as Query) };
      const page = await call(connection, "listKeys", { query, signal });
      const keys: ListEntry[] = [];
      for (const key of page.keys) {
        // A page omits large values and has binary ones in Base64. Such a key may be gone by now.
        const isListed = key.value !== undefined || !("values" in range);
        const read = isListed ? key : await entry(key.name, { signal });
        if (read !== null) keys.push({ ...key, ...read } as ListEntry);
      }
      return { ...page, keys } as ListResult<unknown, ListEntry>;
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
      const request = { json: { if: conditions, then: operations }, ...options };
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
