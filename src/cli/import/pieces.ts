/** Sends a restore that replaces all keys, from a file or a backup. The store has one such restore at a time. */
import type { Connection } from "../../client/connection.ts";
import { isRetryable, QuorumKVError } from "../../client/error.ts";
import type { StoreRequest } from "../../client/request.ts";
import { ignore, pause, until } from "../../client/time.ts";
import type { ImportResult } from "../../files/report/summary.ts";
import type { Context } from "../context.ts";

/** The time in which a failed request is repeated, in ms: an import is long, and hard to continue. */
export const retryMs = 120_000;

/** The store lets another restore begin after a minute without a request of the present one. */
const reservationMs = { renewal: 30_000, lapse: 55_000 };

const lapsedMessage =
  "no key was replaced, because the store responded too slowly to keep other restores out during the safety backup: try again";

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
  /** Awaited before the request that replaces the keys, and again if another restore may have come in between. */
  readonly backUp?: () => Promise<void>;
  /** Called with true when that request is sent, and with false if another restore has held it up. */
  readonly onReplacing?: (isSent: boolean) => void;
}

export async function sendPieces(
  context: Context,
  namespace: string,
  pieces: AsyncIterable<Piece> | Iterable<Piece>,
  { signal, backUp, onReplacing }: RestoreControl,
): Promise<ImportResult> {
  const query = { replace: true, restore: crypto.randomUUID(), piece: 1 };
  const request = { method: "POST", path: "/import", query, isWrite: true } as const;
  let isWaiting = false;
  let isReserved = false;
  let reservedAtMs = -Infinity;
  /** True if the reservation has had a gap since the backup began. */
  let hasLapsed = false;
  /** Aborts the last piece if it would wait, because the backup would lack the keys of the other restore. */
  let replacing: AbortController | null = null;
  let wasHeldUp = false;
  /** The last piece that only stages keys. The store cannot discard a restore in the middle of a piece. */
  let staging: Promise<unknown> = Promise.resolve();
  const connection = context.connect(namespace, retryMs, ({ status, headers }) => {
    // Among the conflicts of an import, only `restore_in_progress` has this header.
    const seconds = status === 409 ? headers.get("Retry-After") : null;
    isWaiting = seconds !== null;
    if (isWaiting && replacing !== null) replacing.abort();
    else if (isWaiting && !signal.aborted)
      void context.tell(`waiting ${seconds} s for another restore, which runs or was interrupted`);
  });

  /**
   * Begins or renews a restore of one piece without keys, so that the piece need not wait. That piece reports lasting errors.
   * A later piece needs no reservation: it fails if another restore has come in between.
   */
  async function reserve(): Promise<void> {
    signal.throwIfAborted();
    if (query.piece > 1 || Date.now() - reservedAtMs < reservationMs.renewal) return;
    // The request would create a missing namespace without the settings of the export.
    if (!wasHeldUp && context.presence.exists(namespace) !== true) return;
    isReserved = true;
    await connection
      .send({ ...request, body: header, isIdempotent: true, signal })
      .catch((error: unknown) => {
        if (signal.aborted || wasHeldUp || isRetryable(error)) throw error;
      });
    hasLapsed ||= Date.now() - reservedAtMs > reservationMs.lapse;
    reservedAtMs = Date.now();
  }

  /** Returns false if another restore may have replaced the keys during the backup. */
  async function backUpReserved(): Promise<boolean> {
    await reserve();
    hasLapsed = false;
    const ended = new AbortController();
    const backup = backUp!().finally(() => ended.abort());
    backup.catch(ignore);
    while (!ended.signal.aborted) await pause(1000, ended.signal).catch(ignore).then(reserve);
    await backup;
    return !hasLapsed;
  }

  function send(piece: Piece, abort?: AbortSignal): Promise<ImportResult> {
    signal.throwIfAborted();
    if (piece.isLast) onReplacing?.(true);
    return piece.send(connection, { query, signal: abort }).catch((error: unknown) => {
      throw query.piece === 1 ? error : afterFirstPiece(error);
    });
  }

  async function replace(piece: Piece): Promise<ImportResult> {
    for (let attempt = 1; !(await backUpReserved()); attempt++)
      if (attempt === 3) throw new Error(lapsedMessage);
    replacing = new AbortController();
    try {
      return await send(piece, AbortSignal.any([signal, replacing.signal]));
    } catch (error) {
      if (!replacing.signal.aborted) throw error;
      [replacing, wasHeldUp, reservedAtMs] = [null, true, -Infinity];
      onReplacing?.(false);
      return replace(piece);
    }
  }

  async function sendAll(): Promise<ImportResult> {
    for await (const piece of pieces) {
      if (piece.isLast) return backUp === undefined ? send(piece, signal) : replace(piece);
      await (staging = send(piece).then(() => query.piece++));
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
