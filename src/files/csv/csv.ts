import type { CsvError, Info } from "csv-parse/browser/esm/sync";
import { lazy } from "../../lazy.ts";
import { quoteValue } from "../../protocol/json/quote.ts";
import { isText, parseMetadataCell, toFields, toLine } from "../fields/fields.ts";
import type { Choices } from "../fields/ignored.ts";
import {
  type Field,
  type Fields,
  findMeanings,
  isValueMeaning,
  maxNameChars,
  type Meaning,
  meaningOf,
  type NamedColumns,
  normalize,
  refuseRepeated,
} from "../fields/names.ts";
import { InvalidFile, withPlace } from "../invalid-file.ts";
import type { FileLine } from "../text/lines.ts";
import type { TextSource } from "../text/source.ts";
import type { ImportSummary } from "../report/report.ts";
import { splitRows } from "./rows.ts";
import { findHeader } from "./table-header.ts";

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
  source: TextSource,
  report: ImportSummary,
  maxRowChars: number,
  choices: Choices,
): AsyncGenerator<FileLine> {
  let columns: readonly Column[] | null = null;
  let last: Fields | null = null;
  for await (const { cells, place } of readRows(source, maxRowChars, choices)) {
    try {
      if (columns === null) {
        columns = readColumns(cells, choices);
        continue;
      }
      if (last === null && isRule(cells)) throw new InvalidFile(underlined);
      if (isHeader(cells, columns)) throw new InvalidFile(repeatedHeader);
      if (cells[0]!.startsWith("\ufeff") || (cells[0] === "sep=" && isEmpty(cells.slice(1)))) {
        throw new InvalidFile(`begins with a byte-order mark or sep=, ${joined}`);
      }
      last = toFields(readCells(columns, cells, report), report, "csv", choices);
      yield { text: toLine(last, report), place };
    } catch (error) {
      throw withPlace(error, place);
    }
  }
  const key = String(last?.key?.value).trim();
  if (/^(?:(?:grand |sub-?)?totals?|sum):?$/i.test(key)) report.note({ total_row: key });
}

/** Few requests need the parser, and the Worker starts sooner without it. */
const loadParser = lazy(() => import("csv-parse/browser/esm/sync"));

async function* readRows(
  source: TextSource,
  maxRowChars: number,
  named: NamedColumns,
): AsyncGenerator<Row> {
  const { parse } = await loadParser();
  const { dialect, skippedRows } = await findHeader(source, named, parse);
  const options = { ...dialect, info: true, skip_empty_lines: true, relax_column_count: true };
  let before = skippedRows;
  for await (const text of splitRows(source, maxRowChars)) {
    let rows: readonly Parsed[];
    try {
      // The parser would take longer to encode the text.
      const bytes = new TextEncoder().encode(text);
      rows = parse(bytes, options) as unknown as readonly Parsed[];
    } catch (error) {
      throw explain(error, before);
    }
    for (const { record, info } of rows) {
      if (isEmpty(record)) continue;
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

/** Markdown and the tools of some databases have a line below the names. */
const isRule = (cells: readonly string[]): boolean =>
  cells.every((cell) => /^\s*(?:[:+]?-{3}[-+:]*\s*)?$/.test(cell));

const underlined = "underlines the names of the columns, as in Markdown: remove this row";

/** True if a row names a key column and a value column, in any order. */
function isHeader(cells: readonly string[], columns: readonly Column[]): boolean {
  const own = columns.filter(({ meaning }) => isText(meaning));
  const found = cells.map((cell) => {
    if (cell.length > maxNameChars) return null;
    const text = cell.trim().toLowerCase();
    const column = own.find(
      ({ name, alias }) =>
        name.toLowerCase() === text || (alias !== "" && alias === normalize(text)),
    );
    // Data like "/name" or "${value}" is no name.
    return column?.meaning ?? (/^(?:key|name|value)[\w -]*$/.test(text) ? meaningOf(text) : null);
  });
  return found.includes("key") && found.some(isValueMeaning);
}

const joined =
  "as in files that were joined: import each file by itself. If the row is data, import that key as JSON";
const repeatedHeader = `names the columns again, ${joined}`;

interface Column {
  readonly name: string;
  readonly meaning: Meaning | null;
  /** The normalized name, by which the user can have chosen the column. Empty for a usual name. */
  readonly alias: string;
}

function readColumns(cells: readonly string[], named: NamedColumns): readonly Column[] {
  const names = cells.map((cell) => cell.trim());
  const meanings = findMeanings(names, named);
  refuseRepeated(names, meanings);
  return names.map((name, i) => ({
    name,
    meaning: meanings[i]!,
    alias: meaningOf(name) === null ? normalize(name) : "",
  }));
}

function readCells(
  columns: readonly Column[],
  cells: readonly string[],
  report: ImportSummary,
): readonly Field[] {
  if (cells.some((cell, i) => cell !== "" && !columns[i]?.name)) {
    throw new InvalidFile(
      "has more cells than the first row; a value with a delimiter must be in quotes",
    );
  }
  if (cells.length < columns.length) {
    const count = `${cells.length} cells instead of ${columns.length}`;
    throw new InvalidFile(`has ${count}, and begins with ${quoteValue(cells[0])}`);
  }
  return columns.flatMap(({ name, meaning }, i) => {
    const cell = cells[i]!;
    if (cell.trim() === "" && !isText(meaning)) return [];
    if (meaning === "key" && cell !== cell.trim()) report.count("spaced");
    return { name, meaning, value: meaning === "metadata" ? parseMetadataCell(cell) : cell };
  });
}

const explanations: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: "a quote is not closed",
  CSV_INVALID_CLOSING_QUOTE: "a quote inside a quoted cell must be written twice",
  INVALID_OPENING_QUOTE:
    "a cell that contains a quote must be in quotes, with the inner quote twice",
};

/** @param before the rows before the text with the mistake. */
function explain(error: unknown, before: number): unknown {
  const { code, message, field, records, empty_lines: emptyLines } = error as CsvError & Info;
  if (code === undefined) return error;
  // The row after the last complete one.
  const place = `row ${before + records + emptyLines + 1}`;
  // The byte-order mark of a second file stands before its first quote.
  const cause = field === "\ufeff" ? repeatedHeader : (explanations[code] ?? message);
  return new InvalidFile(`${place}: ${cause}`);
}
