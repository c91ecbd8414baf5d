import type { Info, Options } from "csv-parse/browser/esm/sync";
import { findMeanings, findMissing, type NamedColumns } from "../fields/names.ts";
import { InvalidFile } from "../invalid-file.ts";
import { quoteLine } from "../json/stray-text.ts";
import type { TextSource } from "../text/source.ts";

/** Spreadsheets also write semicolons or tabs, depending on the language and format. */
const delimiters = [",", ";", "\t", "|"] as const;

/** The longest text, and the most rows, up to the end of the names of the columns. */
const maxStartChars = 64 * 1024;
const maxStartRows = 100;

/** With `info`, the parser returns this for a row. */
export interface Parsed {
  readonly record: readonly string[];
  readonly info: Info;
}

export type Parse = (bytes: Uint8Array, options: Options) => readonly Parsed[];

/** The header that a table has with one delimiter. */
interface Header {
  /** The options for the parser. */
  readonly dialect: Options;
  readonly lastTitle: Info | undefined;
  readonly names: readonly string[];
  /** The number of names that have a meaning. */
  readonly known: number;
  readonly missing: InvalidFile | null;
  readonly row: number;
  /** The lowest one is the most likely: a row with the key and the value, then a clear one, then the first. */
  readonly rank: number;
}

/** A column without a name, like the index that pandas and R write, is called by its position. */
export const toNames = (cells: readonly string[]): readonly string[] =>
  cells.map((cell, i) => cell.trim() || `column ${i + 1}`);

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
  const bytes = new TextEncoder().encode(start);
  const header = delimiters
    .map((delimiter) => readHeader(bytes, delimiter, named, parse))
    .toSorted(
      (a, b) => a.rank - b.rank || b.known - a.known || b.names.length - a.names.length,
    )[0]!;
  const { names, row, lastTitle, missing } = header;
  if (missing !== null) {
    const doubt = /\{\s*"/.test(start)
      ? `if the file is JSON, remove the text before it, from ${quoteLine(start)}. As CSV, `
      : "";
    const cause = names.length === 0 ? "a quote is not closed" : missing.message;
    throw new InvalidFile(`${doubt}row ${row}: ${cause}`, missing);
  }
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  source.skip(decoder.decode(bytes.subarray(0, lastTitle?.bytes ?? 0)).length);
  return header;
}

export const rowOf = (info?: Info): number => (info ? info.records + info.empty_lines : 0);

function readHeader(
  bytes: Uint8Array,
  delimiter: string,
  named: NamedColumns,
  parse: Parse,
): Header {
  const dialect = {
    delimiter,
    record_delimiter: ["\r\n", "\n", "\r"],
    info: true,
    skip_empty_lines: true,
    relax_column_count: true,
  };
  const lenient = { ...dialect, relax_quotes: true, skip_records_with_error: true };
  const rows = parse(bytes, { ...lenient, to: maxStartRows });
  const countKnown = (cells: readonly string[] = []): number =>
    findMeanings("column", toNames(cells), named).filter(Boolean).length;
  const first = rows.findIndex(({ record }) => countFilled(record) > 0);
  // A title stands alone in its row.
  const wide = rows.findIndex(
    ({ record }) => !/^\s*#TYPE\s/i.test(record[0]!) && countFilled(record) > 1,
  );
  // So does the name in a table that has only one, as pandas writes it after its index.
  const isFirst = wide === -1 || countKnown(rows[first]?.record) > countKnown(rows[wide]?.record);
  const at = isFirst ? first : wide;
  const { record = [], info } = rows[Math.max(0, at)] ?? {};
  const lastTitle = rows[at - 1]?.info;
  // A space beside the delimiter is a part of the value, unless the names have one too.
  const trimmed = { ...lenient, trim: delimiter !== "\t", to: 1 };
  const cells = parse(bytes.subarray(lastTitle?.bytes ?? 0), trimmed)[0]?.record ?? record;
  const trim = cells.join(delimiter).trim() !== record.join(delimiter).trim();
  const names = toNames(cells);
  const known = countKnown(cells);
  // With another delimiter than the file's, the quotes of its cells stay in the text.
  const hasStrayQuote = known === 0 && names.some((name) => name.includes('"'));
  const isDoubtful = wide === -1 || names.length < 2 || hasStrayQuote;
  const row = Math.max(1, rowOf(info));
  const missing = findMissing("column", names, named);
  const rank = row + maxStartChars * ((missing ? 2 : 0) + (isDoubtful ? 1 : 0));
  return { dialect: { ...dialect, trim }, names, known, missing, row, rank, lastTitle };
}

export const countFilled = (cells: readonly string[]): number =>
  cells.filter((cell) => cell.trim() !== "").length;
