import { splitLines } from "../../files/text/lines.ts";
import { toAscii } from "../../protocol/json/text.ts";
import { exitCodes, Failure } from "../failure.ts";
import { linesOf } from "../../admin/import/lines.ts";

/** A line of a key, as far as it decides whether a restore skips it. */
interface KeyLine {
  readonly key: string;
  readonly lease?: string;
  /** In seconds since 1970. */
  readonly expires?: number;
}

/**
 * Compares a backup with an export of the namespace into which it was restored. Both are sorted by key.
 *
 * @returns the number of equal keys.
 * @throws Failure at the first difference, other than keys that a restore skips.
 */
export async function compareExports(
  backup: AsyncIterable<string>,
  restored: AsyncIterable<string>,
): Promise<number> {
  const lines = keyLines(restored);
  let next = await lines.next();
  let equal = 0;
  for await (const text of keyLines(backup)) {
    if (next.done !== true && next.value === text) {
      equal++;
      next = await lines.next();
    } else if (!isSkipped(text)) {
      throw different(`the key ${keyOf(text)} was not restored as it is in the backup`);
    }
  }
  if (next.done === true) return equal;
  throw different(`the key ${keyOf(next.value)} is not in the backup`);
}

/** An export escapes the characters beyond ASCII, and a backup does not. */
async function* keyLines(texts: AsyncIterable<string>): AsyncGenerator<string, undefined> {
  const lines = linesOf({ format: "export", lines: splitLines(texts) });
  for await (const { type, text } of lines) if (type === "key") yield toAscii(text);
}

/** The clocks of this machine and of the store can differ by this time, in seconds. */
const maxClockSkew = 60;

function isSkipped(text: string): boolean {
  const { lease, expires } = JSON.parse(text) as KeyLine;
  const hasExpired = expires !== undefined && expires <= Date.now() / 1000 + maxClockSkew;
  return lease !== undefined || hasExpired;
}

const keyOf = (text: string): string => JSON.stringify((JSON.parse(text) as KeyLine).key);

const different = (message: string): Failure =>
  new Failure("backup_damaged", exitCodes.failed, message);
