import { decodeBase64Url } from "hono/utils/encode";
import type { KeyRange } from "../../kv/key-range.ts";
import { maxKeyBytes } from "../../protocol/limits.ts";
import { invalidValue } from "./invalid-value.ts";

/** Formats a cursor as an opaque text for clients. */
export function formatCursor({ range: { from, to }, revision }: ListCursor): string {
  const text = JSON.stringify([1, from, to, ...(revision === null ? [] : [revision])]);
  return new TextEncoder().encode(text).toBase64({ alphabet: "base64url", omitPadding: true });
}

export interface ListCursor {
  /** The rest of the list. */
  readonly range: KeyRange;
  /** The revision of all pages; null if each page shows the revision current at its time. */
  readonly revision: number | null;
}

/**
 * Collections read this format, and add an element to it (src/structures/collection/cursor.ts).
 *
 * @throws Problem if the text is not a cursor.
 */
export function parseCursor(cursor: string): ListCursor {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(
      decodeBase64Url(cursor),
    );
    const [version, from, to, at = null] = JSON.parse(text) as readonly unknown[];
    const isRevision = at === null || (Number.isSafeInteger(at) && Number(at) >= 0);
    if (version === 1 && isRangeBound(from) && (to === null || isRangeBound(to)) && isRevision) {
      return { range: { from, to }, revision: at as number | null };
    }
  } catch {
    // Reported below.
  }
  const accepted = "a cursor exactly as received, or left out to begin again";
  throw invalidValue("bad_cursor", "cursor", cursor, accepted);
}

/** A bound is a key, or the text right after one, which has one byte more. */
const isRangeBound = (value: unknown): value is string =>
  typeof value === "string" &&
  value.isWellFormed() &&
  new TextEncoder().encode(value).byteLength <= maxKeyBytes + 1;
