import type { CsvError, Info } from "csv-parse/browser/esm/sync";
import {
  type Fields,
  findMeanings,
  isText,
  type Meaning,
  parseMetadataCell,
  toLine,
} from "../fields/fields.ts";
import { InvalidFile, withPlace } from "../invalid-file.ts";
import type { FileLine } from "../text/lines.ts";
import type { ImportSummary } from "../report/report.ts";
import { splitRows } from "./rows.ts";
import { findHeader, type Header } from "./table-header.ts";

/** With `info`, the parser returns this for a row. */
interface Parsed {
  readonly record: readonly string[];
  readonly info: Info;
}

interface Row {
  readonly cells: readonly string[];
  readonly place: string;
}

/**
 * Converts a table in CSV, or with another delimiter, whose first row names the columns.
 *
 * @param maxRowChars the longest row. Each is read into memory as a whole.
 */
export async function* readTable(
  texts: AsyncIterable<string>,
  report: ImportSummary,
  maxRowChars: number,
): AsyncGenerator<FileLine> {
  const header = await findHeader(texts);
  let columns: readonly Column[] | null = null;
  let lastRow: readonly string[] = [];
  for await (const { cells, place } of readRows(header, maxRowChars)) {
    if (columns !== null) lastRow = cells;
    try {
      if (columns === null) columns = readColumns(cells);
      else yield { text: toLine(toFields(columns, cells, report), report), place };
    } catch (error) {
      throw withPlace(error, place);
    }
  }
  const key = lastRow[columns?.findIndex(({ meaning }) => meaning === "key") ?? 0];
  if (key !== undefined && totalLabel.test(key.trim())) report.noteTotalRow(key);
}

/** The labels that spreadsheets and people give to a row of sums, in several languages. */
const totalLabel =
  /^(?:(?:grand |sub-?)?totals?|sum|total g\u00e9n\u00e9ral|total general|totale|totaal|summe|gesamt(?:summe|ergebnis)?|ergebnis|\u0438\u0442\u043e\u0433\u043e?|\u5408\u8a08|\u5408\u8ba1|\u603b\u8ba1)\s?:?$/i;

async function* readRows(header: Header, maxRowChars: number): AsyncGenerator<Row> {
  // Few requests need the parser, and the Worker starts sooner without it.
  const { parse } = await import("csv-parse/browser/esm/sync");
  const options = {
    delimiter: header.delimiter,
    // A space beside the delimiter is a part of the value, unless the names have one too.
    ltrim: header.isAligned,
    rtrim: header.isAligned,
    info: true,
    skip_empty_lines: true,
    relax_column_count: true,
    record_delimiter: ["\r\n", "\n", "\r"],
  };
  let before = header.skippedRows;
  for await (const text of splitRows(header.texts, maxRowChars)) {
    let rows: readonly Parsed[];
    try {
      // The parser would take longer to encode the text.
      const bytes = new TextEncoder().encode(text);
      rows = parse(bytes, options) as unknown as readonly Parsed[];
    } catch (error) {
      throw explain(error, before);
    }
    for (const { record, info } of rows) {
      if (isEmpty(record) || isRule(record)) continue;
      yield { cells: record, place: `row ${before + info.records + info.empty_lines}` };
    }
    before += countRows(text, rows.at(-1)?.info);
  }
}

/** The rows of a piece of the file: empty ones after its last content are not in the result. */
function countRows(text: string, last: Info | undefined): number {
  const [after] = /(?:\r\n|\n|\r)*$/.exec(text)!;
  const lineEnds = after.match(/\r\n|\n|\r/g)?.length ?? 0;
  if (last === undefined) return lineEnds;
  return last.records + last.empty_lines + Math.max(0, lineEnds - 1);
}

/** Spreadsheets also save rows without content. */
const isEmpty = (cells: readonly string[]): boolean => cells.every((cell) => cell.trim() === "");

/** Tables in Markdown have a line below the names. */
const isRule = (cells: readonly string[]): boolean => {
  const filled = cells.map((cell) => cell.trim()).filter((cell) => cell !== "");
  return filled.length > 1 && filled.every((cell) => /^:?-{3,}:?$/.test(cell));
};

interface Column {
  readonly name: string;
  readonly meaning: Meaning | null;
}

/** Text in apostrophes or in typographic quotes, like ‘a’, “a” or „a“. */
const inOtherQuotes = /^['\u2018\u2019\u201c\u201d\u201e].*['\u2018\u2019\u201c\u201d]$/;

function readColumns(cells: readonly string[]): readonly Column[] {
  const names = cells.map((cell) => cell.trim());
  const quoted = names.find((name) => inOtherQuotes.test(name));
  if (quoted !== undefined) {
    throw new InvalidFile(`the cells are in other quotes than ", like ${quoted}: replace them`);
  }
  const meanings = findMeanings(names);
  if (meanings.includes("value") || meanings.includes("value_b64")) {
    return names.map((name, i) => ({ name, meaning: meanings[i]! }));
  }
  throw new InvalidFile(
    "the column value is missing: a file needs the columns key and value, or value_b64. For the rows of a collection, see docs/guides/recipes.md#import-records-into-a-collection",
  );
}

/** Excel writes numbers of more than 11 digits like this. */
const shortenedNumber = /^\d[.,]\d{1,5}E\+\d\d$/;

function toFields(
  columns: readonly Column[],
  cells: readonly string[],
  report: ImportSummary,
): Fields {
  if (cells.some((cell, i) => cell !== "" && !columns[i]?.name)) {
    throw new InvalidFile(
      "has more cells than the first row; a value with a delimiter must be in quotes",
    );
  }
  if (cells.length < columns.length) {
    throw new InvalidFile(`has ${cells.length} cells instead of ${columns.length}`);
  }
  const fields: Partial<Record<Meaning, { name: string; value: unknown }>> = {};
  for (const [i, { name, meaning }] of columns.entries()) {
    const cell = cells[i]!;
    if (cell.trim() === "" && !isText(meaning)) continue;
    if (meaning === "key" && cell !== cell.trim()) report.noteSpaces();
    if (isText(meaning) && shortenedNumber.test(cell)) report.noteShortened();
    if (meaning === null) report.ignore(name);
    else fields[meaning] = { name, value: meaning === "metadata" ? parseMetadataCell(cell) : cell };
  }
  return fields;
}

const explanations: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: "a quote is not closed",
  CSV_INVALID_CLOSING_QUOTE: "a quote inside a quoted cell must be written twice",
  INVALID_OPENING_QUOTE:
    "a cell that contains a quote must be in quotes, with the inner quote twice",
};

/** @param before the rows before the text with the mistake. */
function explain(error: unknown, before: number): unknown {
  const { code, message, records, empty_lines: emptyLines } = error as CsvError & Info;
  if (code === undefined) return error;
  // The row after the last complete one.
  const place = `row ${before + records + emptyLines + 1}`;
  return new InvalidFile(`${place}: ${explanations[code] ?? message}`);
}
