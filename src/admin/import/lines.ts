import type { ImportFile } from "../../files/file.ts";
import { InvalidFile } from "../../files/invalid-file.ts";
import { partialExportRefused } from "../../files/formats.ts";

/** A line of an export. */
export interface ImportLine {
  readonly type: "first" | "key" | "last";
  readonly text: string;
  /** The place in the input, for errors. */
  readonly place: string;
}

/**
 * Returns the lines to send.
 *
 * @param replaces true if the keys replace all existing ones.
 * @throws InvalidFile if the file is an export that is incomplete, or has lines after its last one.
 */
export async function* linesOf(
  { format, lines }: Pick<ImportFile, "format" | "lines">,
  replaces = false,
): AsyncGenerator<ImportLine> {
  let keys = 0;
  let hasBegun = false;
  let total: number | null = null;
  for await (const { text: content, place } of lines) {
    const text = typeof content === "string" ? content : await join(content);
    const { format: first, partial, done, count, skipped } = parseShortLine(text);
    if (total !== null) throw new InvalidFile(`${place}: follows the last line of the export`);
    if (first !== undefined && hasBegun) {
      throw new InvalidFile(`${place}: is the first line of another export`);
    }
    hasBegun = true;
    if (first !== undefined) {
      if (partial === true && replaces) throw new InvalidFile(partialExportRefused);
      // Adding keys needs no first line.
      if (partial !== true) yield { type: "first", text, place };
    } else if (done === undefined) {
      keys++;
      yield { type: "key", text, place };
    } else {
      if (skipped !== undefined && replaces) throw new InvalidFile(partialExportRefused);
      if (done !== true && skipped === undefined)
        throw incomplete("it was interrupted, as its last line says");
      if (count !== keys)
        throw incomplete(`its last line counts ${JSON.stringify(count)} keys, but it has ${keys}`);
      total = keys;
      yield { type: "last", text, place };
    }
  }
  if (format === "export" && total === null) throw incomplete("its last line is missing");
}

const incomplete = (reason: string): InvalidFile =>
  new InvalidFile(`the export is incomplete: ${reason}`);

async function join(pieces: AsyncIterable<string>): Promise<string> {
  const all: string[] = [];
  for await (const piece of pieces) all.push(piece);
  return all.join("");
}

interface ShortLine {
  readonly format?: unknown;
  readonly partial?: unknown;
  readonly done?: unknown;
  readonly count?: unknown;
  /** Set in the export of a damaged replica. */
  readonly skipped?: unknown;
}

/** Parses the first and last line, which are short unless they name skipped ranges. The store checks those of keys. */
function parseShortLine(text: string): ShortLine {
  const isShort = text.length <= 1000 || text.startsWith('{"done":');
  if (!isShort || !/"(?:done|format)"/.test(text)) return {};
  try {
    return (JSON.parse(text) as ShortLine | null) ?? {};
  } catch {
    return {};
  }
}

/** Returns the key of a line; empty if it has none. Parsing each value would slow the import. */
export function keyOf({ text }: ImportLine): string {
  try {
    return JSON.parse(/"key"\s*:\s*("(?:[^"\\]|\\.)*")/.exec(text)?.[1] ?? '""') as string;
  } catch {
    // The store reports the mistake.
    return "";
  }
}
