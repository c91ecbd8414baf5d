/** Reads what a namespace holds, so that a question can say what an operation deletes and what remains. */
import type { Connection } from "../client/connection.ts";
import { QuorumKVError } from "../client/error.ts";
import { type Connector, read } from "./operation.ts";

export interface KeyCount {
  readonly count: number;
  /** False if there are more keys than `count`. */
  readonly isComplete: boolean;
  readonly revision: number;
}

/** The store counts 100,000 keys in a request, and bills each as a row that was read. */
const maxCountRequests = 20;

/** Counts the keys with a prefix, up to two million. A namespace that does not exist has none. */
export async function countKeys(
  connection: Connection,
  prefix?: string,
  signal?: AbortSignal,
): Promise<KeyCount> {
  for (let request = 1, count = 0, cursor: string | null = null; ; request++) {
    const query = { count: true, prefix, cursor };
    const part: KeyCount & { cursor?: string } = await read(
      connection,
      "/keys",
      "count",
      signal,
      query,
    );
    count += part.count;
    cursor = part.cursor ?? null;
    if (cursor === null || request === maxCountRequests)
      return { count, isComplete: cursor === null, revision: part.revision };
  }
}

export interface History {
  /** The retention time of replaced values, in seconds; null without a history. */
  readonly keep: number | null;
  readonly readable_from: number | null;
  /** The present revision. */
  readonly revision: number;
  /** False if the namespace was never created, or was deleted. */
  readonly exists: boolean;
}

export async function readHistory(connection: Connection, signal?: AbortSignal): Promise<History> {
  let exists = true;
  const onHeaders = (headers: Headers): void => {
    exists = headers.get("KV-Served-By")?.split("/")[1] !== "none";
  };
  const request = { method: "GET", path: "/history", isWrite: false, signal, onHeaders } as const;
  return { ...(await connection.json<History>(request, "keep")), exists };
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
