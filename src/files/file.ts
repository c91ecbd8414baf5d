import { readTable } from "./csv/csv.ts";
import type { Choices } from "./fields/ignored.ts";
import { hasNamed, hasPlainData } from "./fields/names.ts";
import type { FileFormat, StatedFormat } from "./formats.ts";
import { InvalidFile, needsFormat } from "./invalid-file.ts";
import { readJson } from "./json/json-file.ts";
import { headerChars } from "./json/layout.ts";
import { quoteLine } from "./json/stray-text.ts";
import { ImportSummary } from "./report/report.ts";
import type { FileLine } from "./text/lines.ts";
import { TextSource } from "./text/source.ts";
import { decodeText } from "./text/text.ts";

/**
 * The longest element or row that is read, in characters. Each is read into memory as a whole. Lines of
 * exports have no limit.
 */
const maxElementChars = 8 * 1024 * 1024;

export interface ImportFile {
  readonly format: FileFormat;
  /** False if a part of the file can look like a whole one, as in CSV and JSON Lines. */
  readonly hasEnd: boolean;
  /** The first line of an export. */
  readonly firstLine: string;
  /** The lines of the export, or the keys of another format as such lines. Throws an InvalidFile for a mistake. */
  readonly lines: AsyncIterable<FileLine>;
  /** Complete after the last line. */
  readonly report: ImportSummary;
}

export interface ReadOptions extends Choices {
  /** The longest element or row, for an application with more memory. */
  readonly maxChars?: number;
  /** True if the file is to replace all keys, and so can be a piece of an export. */
  readonly expectsExport?: boolean;
  /** The encoding of the text, if it has no byte-order mark and is not UTF-8. */
  readonly encoding?: string | undefined;
}

/**
 * Reads a file. Unless its format is stated, it is recognised by the structure.
 *
 * @throws InvalidFile for a mistake near the beginning, and for a file with two readings.
 */
export async function readFile(
  chunks: AsyncIterable<Uint8Array>,
  options: ReadOptions = {},
): Promise<ImportFile> {
  const { maxChars = maxElementChars, keyColumn, valueColumn } = options;
  if (keyColumn !== undefined && keyColumn === valueColumn) {
    throw new InvalidFile("the key and the value need different columns");
  }
  if (options.wholeRow && valueColumn !== undefined) {
    throw new InvalidFile("the value is either one column or the whole row: choose one of them");
  }
  const { texts, isGzip } = await decodeText(chunks, options.encoding);
  const source = new TextSource(texts);
  const start = await readStart(source);
  const stated = chooseFormat(start, options);
  const report = new ImportSummary();
  const choices = { ...options, maxChars, format: stated };
  const { format, lines } =
    stated === "csv"
      ? { format: stated, lines: readTable(source, report, maxChars, choices) }
      : await readJson(source, report, choices);
  // The fields of an object are its keys, and their contents its rows.
  const named = format === "object" ? { keyColumn, valueColumn } : options;
  const hasColumns = ["csv", "list", "jsonl", "powershell"].includes(format);
  if (format === "export" ? hasPlainData(options) : hasNamed(named) && !hasColumns) {
    throw needsFormat(
      `a file in the format ${format} has no columns to choose: import it without them, or choose the format list`,
    );
  }
  const [firstLine = ""] = start.slice(0, headerChars).split("\n", 1);
  const isArray = format !== "csv" && start.startsWith("[");
  const hasEnd = isGzip || isArray || format === "export" || format === "object";
  return { format, hasEnd, firstLine, lines: closing(lines, source), report };
}

/** Returns the first text after white space, and leaves all of it to the reader, which counts lines. */
async function readStart(source: TextSource): Promise<string> {
  for (let chars = headerChars; ; chars *= 2) {
    const text = await source.peek(chars);
    const start = text.trimStart();
    if (text.length - start.length > maxElementChars) {
      throw new InvalidFile(
        `the file begins with more than ${maxElementChars} spaces or empty lines`,
      );
    }
    if (start.length <= headerChars && text.length > chars) continue;
    if (start === "") throw new InvalidFile("the file is empty");
    return start;
  }
}

/** Returns undefined for JSON whose format has to be recognised. */
function chooseFormat(
  start: string,
  { format, isBulkFile }: ReadOptions,
): StatedFormat | undefined {
  const first = start.charAt(0);
  const isJson = first === "[" || first === "{";
  if (format === undefined && !isJson) return "csv";
  if (format === undefined && isBulkFile === true) return first === "[" ? "list" : "object";
  if (format === "csv" || (format === "object" ? first === "{" : isJson)) return format;
  const expected = format === "object" ? "{" : "[ or {";
  throw new InvalidFile(
    `a file in the format ${format} must begin with ${expected}, not with ${quoteLine(start)}`,
  );
}

async function* closing(
  lines: AsyncIterable<FileLine>,
  source: TextSource,
): AsyncGenerator<FileLine> {
  try {
    yield* lines;
  } finally {
    await source.close();
  }
}
