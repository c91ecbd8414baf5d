import { convertConsul, convertEtcd } from "../dumps/convert.ts";
import { recognizeOrigin } from "../dumps/origin.ts";
import { requireValues } from "../dumps/values.ts";
import { readExport, toExportLines } from "../export-lines.ts";
import type { Choices } from "../fields/ignored.ts";
import { hasNamed } from "../fields/names.ts";
import type { FileFormat } from "../formats.ts";
import type { ImportSummary } from "../report/report.ts";
import { type FileLine, splitLines } from "../text/lines.ts";
import type { TextSource } from "../text/source.ts";
import { type Element, numberElements, splitSequence } from "./elements.ts";
import { readEnvelopes } from "./envelope.ts";
import { splitElements } from "./json-elements.ts";
import { readObject } from "./json-object.ts";
import { convertBulk, type Convert, convertRecord, readElements } from "./json.ts";
import { type Layout, recognizeLayout } from "./layout.ts";
import { RecordReader } from "./record-reader.ts";

/** The most text whose elements wait for a decision, however much memory there is. */
const maxHeldChars = 64 * 1024 * 1024;

export interface JsonOptions extends Choices {
  /** The longest element, in characters. */
  readonly maxChars: number;
  /** True if the file can be a piece of an export. */
  readonly expectsExport?: boolean;
}

export interface Content {
  readonly format: FileFormat;
  readonly lines: AsyncIterable<FileLine>;
}

/** Reads a file that begins with `[` or `{`. */
export async function readJson(
  source: TextSource,
  report: ImportSummary,
  options: JsonOptions,
): Promise<Content> {
  const { maxChars } = options;
  const layout = await chooseLayout(source, options);
  switch (layout) {
    case "export":
      return { format: "export", lines: readExport(source, report) };
    case "export array": {
      const texts = toExportLines(splitElements(source, maxChars));
      return { format: "export", lines: readExport(texts, report) };
    }
    case "object": {
      const lines = readObject(splitElements(source, maxChars), new RecordReader(report, options));
      return { format: "object", lines };
    }
    default:
      return readRecords(source, report, layout, options);
  }
}

async function chooseLayout(source: TextSource, options: JsonOptions): Promise<Layout> {
  const { format: stated, expectsExport } = options;
  if (stated === "object") return "object";
  if (stated === "export") return /^\s*\[/.test(await source.peek(0)) ? "export array" : "export";
  if (stated === undefined && !hasNamed(options)) {
    return recognizeLayout(source, { ...options, single: expectsExport ? "export" : null });
  }
  const layout = await recognizeLayout(source, { ...options, single: "one key" });
  if (layout === "export array") return "array";
  return layout === "export" || layout === "object" ? "lines" : layout;
}

/** The layouts with an object for each key, and their formats unless the objects are a dump. */
const plainFormats = {
  array: "list",
  lines: "jsonl",
  sequence: "jsonl",
  powershell: "powershell",
  etcd: "etcd",
} as const satisfies Partial<Record<Layout, FileFormat>>;

type RecordLayout = keyof typeof plainFormats;

async function readRecords(
  source: TextSource,
  report: ImportSummary,
  layout: RecordLayout,
  options: JsonOptions,
): Promise<Content> {
  const { maxChars, isBulkFile } = options;
  const heldChars = Math.min(maxChars, maxHeldChars);
  const convertPlain: Convert = (element, text, reader) =>
    isBulkFile
      ? convertBulk(element, text, reader, maxChars / 2)
      : convertRecord(element, text, reader, layout === "lines");
  const read = (format: FileFormat, elements: AsyncIterable<Element>): Content => {
    const convert =
      format === "consul" ? convertConsul : format === "etcd" ? convertEtcd : convertPlain;
    const reader = new RecordReader(report, format === "consul" ? { ...options, format } : options);
    return { format, lines: readElements(elements, reader, convert) };
  };
  const all = splitRecords(source, report, layout, maxChars);
  if (options.format !== undefined) return read(options.format, all);
  if (layout === "etcd") {
    // Each response can be the result of other options.
    const pages = readEnvelopes(source, report, maxChars);
    return read(
      "etcd",
      flatten(pages, (page) => requireValues(page, "etcd", heldChars)),
    );
  }
  if (hasNamed(options)) return read(plainFormats[layout], all);
  const { origin, elements } = await recognizeOrigin(all, heldChars);
  if (origin === null) return read(plainFormats[layout], elements);
  return read(origin, requireValues(elements, origin, heldChars));
}

function splitRecords(
  source: TextSource,
  report: ImportSummary,
  layout: RecordLayout,
  maxChars: number,
): AsyncIterable<Element> {
  if (layout === "array") return numberElements(splitElements(source, maxChars));
  if (layout === "sequence") return numberElements(splitSequence(source, maxChars));
  if (layout === "lines") return splitLines(source, maxChars);
  return flatten(readEnvelopes(source, report, maxChars), (page) => page);
}

async function* flatten(
  pages: AsyncIterable<AsyncIterable<Element>>,
  read: (page: AsyncIterable<Element>) => AsyncIterable<Element>,
): AsyncGenerator<Element> {
  for await (const page of pages) yield* read(page);
}
