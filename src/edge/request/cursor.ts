import { decodeBase64Url } from "hono/utils/encode";
import type { KeyRange } from "../../kv/key-range.ts";
import { maxKeyBytes } from "../../protocol/limits.ts";
import { invalidValue } from "./invalid-value.ts";

/** Formats a cursor as an opaque text for clients. */
export function formatCursor({ range: { from, to }, revision, atMs }: ListCursor): string {
  const pinned = atMs === undefined ? [revision] : [revision, null, null, atMs];
  const text = JSON.stringify([1, from, to, ...(revision === null ? [] : pinned)]);
  return new TextEncoder().encode(text).toBase64({ alphabet: "base64url", omitPadding: true });
}

export interface ListCursor {
  /** The rest of the list. */
  readonly range: KeyRange;
  /** The revision of all pages; null if each page shows the revision current at its time. */
  readonly revision: number | null;
  /** The Unix time in ms for which the revision stands, if the list has the parameter `at`. */
  readonly atMs?: number | undefined;
}

/**
 * Collections read this format, and use the two elements after the revision (src/structures/collection/cursor.ts).
 *
 * @throws Problem if the text is not a cursor.
 */
export function parseCursor(cursor: string): ListCursor {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(
      decodeBase64Url(cursor),
    );
    const [version, from, to, at = null, , , atMs] = JSON.parse(text) as readonly unknown[];
    const isRevision = at === null || isCount(at);
    const isTime = atMs === undefined || (at !== null && isCount(atMs) && atMs < maxTimeMs);
    if (
      version === 1 &&
      isRangeBound(from) &&
      (to === null || isRangeBound(to)) &&
      isRevision &&
      isTime
    ) {
      return { range: { from, to }, revision: at, atMs };
    }
  } catch {
    // Reported below.
  }
  const accepted = "a cursor exactly as received, or left out to begin again";
  throw invalidValue("bad_cursor", "cursor", cursor, accepted);
}

/** Later than any time that `at` accepts, and earlier than those that replicas refuse. */
const maxTimeMs = 1e14;

const isCount = (value: unknown): value is number =>
  Number.isSafeInteger(value) && Number(value) >= 0;

/** A bound is a key, or the text right after one, which has one byte more. */
const isRangeBound = (value: unknown): value is string =>
  typeof value === "string" &&
  value.isWellFormed() &&
  new TextEncoder().encode(value).byteLength <= maxKeyBytes + 1;
