import { QuorumKVError } from "../../client/error.ts";
import type { Query, StoreRequest } from "../../client/request.ts";
import type { Context } from "../context.ts";
import { formatKeys } from "../terminal/format.ts";
import { Progress } from "../terminal/progress.ts";
import { maxWaitMs, retryMs } from "./restore.ts";
import type { Manifest } from "./source.ts";

/** A backup begins again if a replica has restarted, which holds its state in memory. */
const maxAttempts = 3;

/** The response after a part that was not the last one. */
interface Part {
  readonly id: string;
  /** The number of keys so far. */
  readonly count: number;
}

/**
 * Backs up a namespace, with a request for each part.
 *
 * @param query the parameters of the first request.
 */
export async function createBackup(
  context: Context,
  namespace: string,
  query: Query = {},
): Promise<Manifest> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await writeParts(context, namespace, query);
    } catch (error) {
      const isLost = error instanceof QuorumKVError && error.code === "backup_not_found";
      if (!isLost || attempt === maxAttempts) throw error;
    }
  }
}

async function writeParts(context: Context, namespace: string, query: Query): Promise<Manifest> {
  const connection = context.connect(namespace, retryMs);
  const post = (
    path: string,
    fields: Pick<StoreRequest, "headers" | "query"> = {},
  ): Promise<Part | Manifest> =>
    connection.json<Part | Manifest>(
      {
        method: "POST",
        path,
        ...fields,
        isWrite: true,
        // A part is written once. If the response to the first one is lost, another backup begins.
        isIdempotent: true,
        waitMs: maxWaitMs,
      },
      "id",
    );
  const progress = new Progress(context.io.stderr, null, formatKeys);
  try {
    let result = await post("/backups", { headers: { Prefer: "respond-async" }, query });
    for (let written = 0; !("files" in result);) {
      const { id, count } = result;
      await progress.add(count - written);
      written = count;
      result = await post(`/backups/${id}`);
    }
    return result;
  } finally {
    await progress.end();
  }
}
