import type { CsvError, Info } from "csv-parse/browser/esm/sync";
import { lazy } from "../../lazy.ts";
import { quoteValue } from "../../protocol/json/quote.ts";
import { parseMetadataCell, toFields, toLine, withJson } from "../fields/fields.ts";
import type { Choices } from "../fields/ignored.ts";
import {
  type Field,
  type Fields,
  findMeanings,
  hasNamed,
  isText,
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
import {
  countFilled,
  findHeader,
  type Parse,
  type Parsed,
  rowOf,
  toNames,
} from "./table-header.ts";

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
      if (isHeader(cells, columns, choices)) throw new InvalidFile(repeatedHeader);
      if (cells[0]!.startsWith("\ufeff") || (cells[0] === "sep=" && countFilled(cells) === 1)) {
        throw new InvalidFile(`begins with a byte-order mark or sep=, ${joined}`);
      }
      checkCells(columns, cells, choices);
      last = toFields(readCells(columns, cells, report), report, choices);
      if (choices.wholeRow) last = withJson(last, toJson(columns, cells));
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
  const parse = (await loadParser()).parse as unknown as Parse;
  const { dialect, lastTitle } = await findHeader(source, named, parse);
  let before = rowOf(lastTitle);
  for await (const text of splitRows(source, maxRowChars)) {
    let rows: readonly Parsed[];
    try {
      // The parser would take longer to encode the text.
      rows = parse(new TextEncoder().encode(text), dialect);
    } catch (error) {
      throw explain(error, before);
    }
    for (const { record, info } of rows) {
      // Spreadsheets also save rows without content.
      if (countFilled(record) === 0) continue;
      yield { cells: record, place: `row ${before + rowOf(info)}` };
    }
    before += countRows(text, rows.at(-1)?.info);
  }
}

/** The rows of a piece of the file: empty ones after its last content are not in the result. */
function countRows(text: string, last: Info | undefined): number {
  const [after] = /(?:\r\n|\n|\r)*$/.exec(text)!;
  const lineEnds = after.match(/\r\n|\n|\r/g)?.length ?? 0;
  if (last === undefined) return lineEnds;
  return rowOf(last) + Math.max(0, lineEnds - 1);
}

/** Markdown and the tools of some databases have a line below the names. */
const isRule = (cells: readonly string[]): boolean =>
  cells.every((cell) => /^\s*(?:[:+]?-{3}[-+:]*\s*)?$/.test(cell));

const underlined = "underlines the names of the columns, as in Markdown: remove this row";

/** True if a row names a key column and a value column, in any order. */
function isHeader(
  cells: readonly string[],
  columns: readonly Column[],
  named: NamedColumns,
): boolean {
  if (named.wholeRow) {
    const texts = new Set(cells);
    return columns.every(({ name, isNamed }) => !isNamed || texts.has(name));
  }
  const own = columns.filter(({ meaning }) => isText(meaning));
  const found = cells.map((cell, i) => {
    if (cell.length > maxNameChars) return null;
    const text = cell.trim().toLowerCase();
    const column = own.find(
      ({ name, alias }) =>
        name.toLowerCase() === text || (alias !== "" && alias === normalize(text)),
    );
    if (column !== undefined) return column.meaning;
    if (hasNamed(named) && !own.includes(columns[i]!)) return null;
    // Data like "/name" or "${value}" is no name.
    return /^(?:key|name|value)[\w -]*$/.test(text) ? meaningOf(text) : null;
  });
  return found.includes("key") && found.some(isValueMeaning);
}

const joined =
  "as in files that were joined: import each file by itself. If the row is data, import that key as JSON";
const repeatedHeader = `names the columns again, ${joined}`;

interface Column {
  readonly name: string;
  readonly isNamed: boolean;
  readonly meaning: Meaning | null;
  /** The normalized name, by which the user can have chosen the column. Empty for a usual name. */
  readonly alias: string;
}

function readColumns(cells: readonly string[], named: NamedColumns): readonly Column[] {
  const names = toNames(cells);
  const meanings = findMeanings("column", names, named);
  refuseRepeated(names, meanings);
  const twice = names.toSorted().find((name, i, sorted) => name === sorted[i + 1]);
  if (named.wholeRow && twice !== undefined) {
    throw new InvalidFile(`has two columns ${quoteValue(twice)}: give one of them another name`);
  }
  return names.map((name, i) => ({
    name,
    isNamed: cells[i]!.trim() !== "",
    meaning: meanings[i]!,
    alias: meaningOf(name) === null ? normalize(name) : "",
  }));
}

function checkCells(
  columns: readonly Column[],
  cells: readonly string[],
  named: NamedColumns,
): void {
  const advice = "a value with a delimiter must be in quotes";
  const last = cells.findLastIndex((cell) => cell !== "");
  if (last >= columns.length) throw new InvalidFile(`has more cells than the first row; ${advice}`);
  // A spreadsheet that has split a value fills the first row with empty cells.
  const isBeyond = columns.slice(last).every(({ isNamed, meaning }) => !isNamed && !meaning);
  if (isBeyond && !named.wholeRow && named.otherColumns === undefined) {
    throw new InvalidFile(
      `has ${quoteValue(cells[last])} in a last column without a name: ${advice}. If the column is other data, set the other columns to ignore`,
      { options: ["otherColumns"] },
    );
  }
  if (cells.length < columns.length) {
    const count = `${cells.length} cells instead of ${columns.length}`;
    throw new InvalidFile(`has ${count}, and begins with ${quoteValue(cells[0])}`);
  }
}

/** Builds the text itself, since an object would put names like 2027 first. */
function toJson(columns: readonly Column[], cells: readonly string[]): string {
  const fields = columns.flatMap(({ name, isNamed }, i) =>
    isNamed || cells[i] !== "" ? `${JSON.stringify(name)}:${JSON.stringify(cells[i])}` : [],
  );
  return `{${fields.join(",")}}`;
}

function readCells(
  columns: readonly Column[],
  cells: readonly string[],
  report: ImportSummary,
): readonly Field[] {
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
