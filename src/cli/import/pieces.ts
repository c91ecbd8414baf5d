/** Sends a restore that replaces all keys, from a file or a backup. The store has one such restore at a time. */
import type { Connection } from "../../client/connection.ts";
import { isRetryable, QuorumKVError } from "../../client/error.ts";
import type { StoreRequest } from "../../client/request.ts";
import { ignore, until } from "../../client/time.ts";
import type { ImportResult } from "../../files/report/summary.ts";
import type { Context } from "../context.ts";

/** The time in which a failed request is repeated, in ms: an import is long, and hard to continue. */
export const retryMs = 120_000;

/** The first line of an export of no particular namespace. */
export const header = '{"format":"quorumkv-export","version":1,"namespace":"","revision":0}';

/** The response to a piece of a restore. Only the last piece gets the result, and the others only `received`. */
export type PieceResult = ImportResult & { readonly received?: number };

export interface Piece {
  readonly isLast: boolean;
  /** @param fields those of the request that make it a piece of the restore. */
  send(
    connection: Connection,
    fields: Pick<StoreRequest, "query" | "signal">,
  ): Promise<ImportResult>;
}

export interface RestoreControl {
  /** Cancels the restore. */
  readonly signal: AbortSignal;
  /** Awaited after any other restore has ended, and before the request that replaces the keys. */
  readonly beforeLastPiece?: () => Promise<void>;
}

export async function sendPieces(
  context: Context,
  namespace: string,
  pieces: AsyncIterable<Piece> | Iterable<Piece>,
  { signal, beforeLastPiece }: RestoreControl,
): Promise<ImportResult> {
  const query = { replace: true, restore: crypto.randomUUID(), piece: 1 };
  const request = { method: "POST", path: "/import", query, isWrite: true } as const;
  let isWaiting = false;
  let isReserved = false;
  /** The last piece that only stages keys. The store cannot discard a restore in the middle of a piece. */
  let staging: Promise<unknown> = Promise.resolve();
  const connection = context.connect(namespace, retryMs, ({ status, headers }) => {
    // Among the conflicts of an import, only `restore_in_progress` has this header.
    const seconds = status === 409 ? headers.get("Retry-After") : null;
    isWaiting = seconds !== null;
    if (isWaiting && !signal.aborted)
      void context.tell(`waiting ${seconds} s for another restore, which runs or was interrupted`);
  });

  /** Begins the restore without keys, so that its only piece need not wait. That piece reports lasting errors. */
  async function reserve(): Promise<void> {
    // The request would create a missing namespace without the settings of the export.
    if (context.presence.exists(namespace) !== true) return;
    isReserved = true;
    await connection
      .send({ ...request, body: header, isIdempotent: true, signal })
      .catch((error: unknown) => {
        if (signal.aborted || isRetryable(error)) throw error;
      });
  }

  async function sendAll(): Promise<ImportResult> {
    for await (const piece of pieces) {
      if (piece.isLast && beforeLastPiece !== undefined) {
        if (query.piece === 1) await reserve();
        signal.throwIfAborted();
        await beforeLastPiece();
      }
      signal.throwIfAborted();
      const sent = piece
        .send(connection, { query, ...(piece.isLast && { signal }) })
        .catch((error: unknown) => {
          throw query.piece === 1 ? error : afterFirstPiece(error);
        });
      if (piece.isLast) return sent;
      await (staging = sent.then(() => query.piece++));
    }
    throw new Error("the last piece is missing");
  }

  try {
    return await until(signal, sendAll());
  } catch (error) {
    if (!isWaiting) await staging.catch(ignore);
    // After a retryable error, the store would not respond to this request either.
    if ((isReserved || query.piece > 1) && !isRetryable(error)) {
      // A last line with a wrong count discards the restore, which would hold up the next one for a minute.
      const body = JSON.stringify({ done: true, count: Number.MAX_SAFE_INTEGER, revision: 0 });
      const next = { ...query, piece: Math.max(2, query.piece) };
      await connection.send({ ...request, query: next, body, timeout: "10s" }).catch(ignore);
    }
    throw error;
  }
}

/** The first piece can create the namespace or change its settings, which a later error does not undo. */
function afterFirstPiece(error: unknown): unknown {
  if (!(error instanceof QuorumKVError) || error.outcome !== "not_applied") return error;
  const { code, status, retryable, message, details } = error;
  return new QuorumKVError(message, { code, status, retryable, outcome: "applied" }, details);
}
