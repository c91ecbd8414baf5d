import type { Connection } from "../../client/connection.ts";
import type { CallOptions } from "../../client/deadline.ts";
import { hasCode } from "../../client/error.ts";
import { type ListEntry, Reader } from "../../client/reader.ts";
import type { TransactionOutcome } from "../../client/transaction.ts";
import type { Entry } from "../../client/value.ts";
import { writeFields } from "../../client/write.ts";
import type { QueueClient, QueueTransaction } from "../../structures/queue/admin.ts";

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
      const body = JSON.stringify({ if: conditions, then: operations });
      const request = { method: "POST", path: "/txn", body, ...writeFields(options) } as const;
      try {
        return await connection.json<TransactionOutcome>(request, "results");
      } catch (error) {
        if (!hasCode(error, "precondition_failed")) throw error;
        const failed = (error.details["failed"] as number[]).map((i) => conditions[i]!.key);
        return { succeeded: false, revision: null, results: [], failed };
      }
    },
  };
}
