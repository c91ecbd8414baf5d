import type { Options } from "csv-parse/browser/esm/sync";
import { findMeanings, findMissing, type NamedColumns } from "../fields/names.ts";
import { InvalidFile } from "../invalid-file.ts";
import { quoteLine } from "../json/stray-text.ts";
import type { TextSource } from "../text/source.ts";

/** Spreadsheets also write semicolons or tabs, depending on the language and format. */
const delimiters = [",", ";", "\t", "|"] as const;

/** The longest text up to the end of the names of the columns. */
const maxStartChars = 64 * 1024;

export type Parse = (text: string, options: Options) => readonly (readonly string[])[];

export interface Header {
  /** The options for the parser. */
  readonly dialect: Options;
  /** The rows before the names of the columns. */
  readonly skippedRows: number;
}

/**
 * Finds the row with the names of the columns, and skips the text before it: the line `sep=;` of Excel, the line
 * `#TYPE` of PowerShell, and titles.
 *
 * @throws InvalidFile if the key or the value has no column.
 */
export async function findHeader(
  source: TextSource,
  named: NamedColumns,
  parse: Parse,
): Promise<Header> {
  const start = (await source.peek(maxStartChars)).slice(0, maxStartChars);
  const lines = start.match(/(?:"[^"]*")?[^\r\n]*(?:\r\n|\n|\r|$)/g)!;
  const skippedRows = Math.max(
    0,
    lines.findIndex(hasSeveralCells),
    lines.findIndex((line) => line.trim() !== ""),
  );
  const rest = lines.slice(skippedRows).join("");
  const row = withoutQuoted(lines[skippedRows]!);
  const readings = delimiters.map((delimiter) => {
    // A space beside the delimiter is a part of the value, unless the names have one too.
    const trim =
      delimiter !== "\t" && [`${delimiter} `, ` ${delimiter}`].some((s) => row.includes(s));
    const dialect = { delimiter, trim, record_delimiter: ["\r\n", "\n", "\r"] };
    const lenient = { to: 1, relax_quotes: true, skip_records_with_error: true };
    const [cells = []] = parse(rest, { ...dialect, ...lenient });
    const names = cells.map((cell) => cell.trim());
    return { dialect, names, known: findMeanings(names, named).filter(Boolean).length };
  });
  const { dialect, names } = readings.toSorted(
    (a, b) => b.known - a.known || b.names.length - a.names.length,
  )[0]!;
  const missing = findMissing("column", names, named);
  if (missing !== null) {
    const doubt = /\{\s*"/.test(start)
      ? `if the file is JSON, remove the text before it, from ${quoteLine(start)}. As CSV, `
      : "";
    throw new InvalidFile(`${doubt}row ${skippedRows + 1}: ${missing.message}`, missing);
  }
  source.skip(start.length - rest.length);
  return { dialect, skippedRows };
}

const withoutQuoted = (line: string): string => line.replaceAll(/"[^"]+"/g, "x");

/** A title stands alone in its row. */
const hasSeveralCells = (line: string): boolean =>
  !/^\s*#TYPE\s/i.test(line) &&
  withoutQuoted(line)
    .split(/[,;\t|]/)
    .filter((cell) => !/^["\s]*$/.test(cell)).length > 1;
