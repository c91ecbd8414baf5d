/** The cursor carries a check from one request to the next, so that a finding outlasts the replacement of its replica. */
import { decodeBase64Url } from "hono/utils/encode";
import * as z from "zod/mini";
import { type CheckedReplica, checkResults } from "../../../protocol/check.ts";
import { invalidValue } from "../../request/invalid-value.ts";

export interface CheckCursor {
  readonly namespace: string;
  /** The id of the scan at each replica. */
  readonly scan: string;
  /** The highest commit index at the start of the check; 0 until a member has named one. */
  readonly index: number;
  readonly replicas: readonly CheckedReplica[];
}

const count = z.int().check(z.minimum(0));
const schema = z.object({
  namespace: z.string(),
  scan: z.string(),
  index: count,
  replicas: z.array(
    z.object({
      id: z.string(),
      region: z.string(),
      result: z.enum(checkResults),
      scannedBytes: count,
      cause: z.nullable(z.string()),
    }),
  ),
});

export const formatCheckCursor = (cursor: CheckCursor): string =>
  new TextEncoder()
    .encode(JSON.stringify(cursor))
    .toBase64({ alphabet: "base64url", omitPadding: true });

/**
 * @param text undefined for a new check.
 * @throws Problem if the text is no cursor of this namespace.
 */
export function parseCheckCursor(namespace: string, text: string | undefined): CheckCursor {
  if (text === undefined) return { namespace, scan: crypto.randomUUID(), index: 0, replicas: [] };
  try {
    const cursor = schema.parse(JSON.parse(new TextDecoder().decode(decodeBase64Url(text))));
    if (cursor.namespace === namespace) return cursor;
  } catch {
    // Reported below.
  }
  const accepted = "a cursor exactly as received, or left out to begin again";
  throw invalidValue("bad_cursor", "cursor", text, accepted);
}
