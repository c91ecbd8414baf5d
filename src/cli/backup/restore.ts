import type { StoreRequest } from "../../client/request.ts";
import type { Piece, PieceResult } from "../import/pieces.ts";
import type { Progress } from "../terminal/progress.ts";
import type { Manifest } from "./source.ts";

/** The time in which a failed request is repeated, in ms. */
export const retryMs = 120_000;

/**
 * The time that the store may take to make a backup or to restore a file, in ms. Node ends a request without a
 * response after 5 minutes.
 */
export const maxWaitMs = 5 * 60_000;

/** Returns the pieces of a restore of a backup. Its files do not pass through this machine. */
export const piecesOfBackup = (
  { namespace, id, files }: Manifest,
  progress: Progress,
): readonly Piece[] =>
  files.map(({ bytes }, i): Piece => {
    const isLast = i === files.length - 1;
    const send: Piece["send"] = async (target, fields) => {
      const request: StoreRequest = {
        method: "POST",
        path: "/import",
        ...fields,
        query: { ...fields.query, backup: `${namespace}/${id}` },
        isWrite: true,
        // The store continues an interrupted piece.
        isIdempotent: true,
        waitMs: maxWaitMs,
      };
      const result = await target.json<PieceResult>(request, isLast ? "imported" : "received");
      await progress.add(bytes);
      return result;
    };
    return { isLast, send };
  });
