/** Reads what a namespace holds, so that a question can say what an operation deletes and what remains. */
import type { Connection } from "../client/connection.ts";
import { QuorumKVError } from "../client/error.ts";
import type { Query } from "../client/request.ts";
import type { History as HistoryBody } from "../protocol/bodies.ts";
import { call } from "./call.ts";
import type { Connector } from "./operation.ts";

export interface KeyCount {
  readonly count: number;
  /** False if there are more keys than `count`. */
  readonly isComplete: boolean;
  readonly revision: number;
}

/** The store counts 100,000 keys in a request, and bills each as a row that was read. */
const maxCountRequests = 20;

/** Counts the keys with a prefix, or those of them before `end`, up to two million. A namespace that does not exist has none. */
export async function countKeys(
  connection: Connection,
  prefix?: string,
  signal?: AbortSignal,
  end?: string,
): Promise<KeyCount> {
  for (let request = 1, count = 0, cursor: string | null = null; ; request++) {
    const query: Query = { count: true, prefix, end, cursor };
    const part = await call(connection, "listKeys", { query, signal, field: "count" });
    count += part.count;
    cursor = part.cursor ?? null;
    if (cursor === null || request === maxCountRequests)
      return { count, isComplete: cursor === null, revision: part.revision };
  }
}

export interface History extends HistoryBody {
  /** False if the namespace was never created, or was deleted. */
  readonly exists: boolean;
}

export async function readHistory(connection: Connection, signal?: AbortSignal): Promise<History> {
  let exists = true;
  const onHeaders = (headers: Headers): void => {
    exists = headers.get("KV-Served-By")?.split("/")[1] !== "none";
  };
  return { ...(await call(connection, "getHistory", { signal, onHeaders })), exists };
}

/** The time in which a read for a warning is retried, in ms. */
const retryMs = 5000;

/** Reads a fact that an operation can do without. It must also work if the token may not read, or if the namespace is down. */
export async function tryToRead<Fact>(
  store: Connector,
  namespace: string,
  readFact: (connection: Connection) => Promise<Fact>,
): Promise<Fact | "unknown"> {
  try {
    return await readFact(store.connect(namespace, retryMs));
  } catch (error) {
    if (error instanceof QuorumKVError) return "unknown";
    throw error;
  }
}
