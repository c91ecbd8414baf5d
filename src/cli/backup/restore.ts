import type { Connection } from "../../client/connection.ts";
import type { StoreRequest } from "../../client/request.ts";
import type { ImportResult } from "../../files/report/summary.ts";
import { afterFirstPiece, cancelRestore, type PieceResult } from "../import/send.ts";
import type { Progress } from "../terminal/progress.ts";
import type { Manifest } from "./source.ts";

/** The time in which a failed request is repeated, in ms. */
export const retryMs = 120_000;

/**
 * The time that the store may take to make a backup or to restore a file, in ms. Node ends a request without a
 * response after 5 minutes.
 */
export const maxWaitMs = 5 * 60_000;

/**
 * Replaces all keys of a namespace by those of a backup, once the store has read all of its files. They do not
 * pass through this machine.
 *
 * @param signal ends the restore after the present file.
 * @param beforeLastPiece awaited before the request that replaces the keys.
 */
export async function restoreBackup(
  target: Connection,
  { namespace, id, files }: Manifest,
  progress: Progress,
  signal?: AbortSignal,
  beforeLastPiece?: () => Promise<void>,
): Promise<ImportResult> {
  const restore = crypto.randomUUID();
  for (const [i, { bytes }] of files.entries()) {
    signal?.throwIfAborted();
    const request: StoreRequest = {
      method: "POST",
      path: "/import",
      query: { replace: true, restore, piece: i + 1, backup: `${namespace}/${id}` },
      isWrite: true,
      // The store continues an interrupted piece.
      isIdempotent: true,
      waitMs: maxWaitMs,
    };
    const isLast = i === files.length - 1;
    const cancel = async (error: unknown): Promise<never> => {
      await cancelRestore(target, { restore, piece: i + 1 }, error);
      throw error;
    };
    if (isLast) await beforeLastPiece?.().catch(cancel);
    const result = await target
      .json<PieceResult>(request, isLast ? "imported" : "received")
      .catch((error: unknown) => cancel(i === 0 ? error : afterFirstPiece(error)));
    await progress.add(bytes);
    if (isLast) return result;
  }
  throw new Error(`the backup ${id} has no files`);
}
