import { convertConsul, convertEtcd } from "../dumps/convert.ts";
import { type Origin, type Recognized, recognizeOrigin } from "../dumps/origin.ts";
import { requireValues } from "../dumps/values.ts";
import { readExport, toExportLines } from "../export-lines.ts";
import type { NamedColumns } from "../fields/names.ts";
import type { FileFormat, StatedFormat } from "../formats.ts";
import type { ImportSummary } from "../report/report.ts";
import { type FileLine, splitLines } from "../text/lines.ts";
import type { TextSource } from "../text/source.ts";
import { type Element, numberElements, splitSequence } from "./elements.ts";
import { readEnvelopes } from "./envelope.ts";
import { splitElements } from "./json-elements.ts";
import { readObject } from "./json-object.ts";
import {
  type Convert,
  convertPair,
  convertPlainPair,
  forBulkWrite,
  keepingExportKeys,
  keepingExportLines,
  readElements,
} from "./json.ts";
import { type Layout, recognizeLayout } from "./layout.ts";

/** The most text whose elements wait for a decision, however much memory there is. */
const maxHeldChars = 64 * 1024 * 1024;

export interface JsonOptions extends NamedColumns {
  /** The longest element, in characters. */
  readonly maxChars: number;
  /** The format that the user has stated. */
  readonly stated: Exclude<StatedFormat, "csv"> | undefined;
  /** True if the file can be a piece of an export. */
  readonly expectsExport: boolean;
  /** True if the file can only be for Workers KV, which ignores the fields of an export. */
  readonly isBulkFile: boolean;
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
  const { maxChars, stated } = options;
  const layout = await chooseLayout(source, options);
  switch (layout) {
    case "export":
      return { format: "export", lines: readExport(source, report) };
    case "export array": {
      const texts = toExportLines(splitElements(source, maxChars));
      return { format: "export", lines: readExport(texts, report) };
    }
    case "object": {
      const lines = readObject(splitElements(source, maxChars), report, stated !== undefined);
      return { format: "object", lines };
    }
    default:
      return readRecords(source, report, layout, options);
  }
}

async function chooseLayout(
  source: TextSource,
  { maxChars, stated, expectsExport }: JsonOptions,
): Promise<Layout> {
  if (stated === "object") return "object";
  if (stated === "export") return /^\s*\[/.test(await source.peek(0)) ? "export array" : "export";
  if (stated === undefined) {
    return recognizeLayout(source, { maxChars, single: expectsExport ? "export" : null });
  }
  const layout = await recognizeLayout(source, { maxChars, single: "one key" });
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

const dumpConverters: Readonly<Record<Origin, Convert>> = {
  consul: convertConsul,
  etcd: convertEtcd,
};

async function readRecords(
  source: TextSource,
  report: ImportSummary,
  layout: RecordLayout,
  { maxChars, stated, isBulkFile, ...named }: JsonOptions,
): Promise<Content> {
  const heldChars = Math.min(maxChars, maxHeldChars);
  const convert = (elements: AsyncIterable<Element>, each: Convert): AsyncIterable<FileLine> =>
    readElements(elements, report, each);
  const keeping = (each: typeof convertPair): Convert => {
    if (isBulkFile) return forBulkWrite(each, maxChars / 2);
    if ((named.keyColumn ?? named.valueColumn) !== undefined) {
      return (element, text) => each(element, text, report, named);
    }
    const isLine = layout === "lines";
    return keepingExportKeys(isLine ? keepingExportLines(each) : each, isLine);
  };
  if (stated !== undefined) {
    const isDump = stated === "consul" || stated === "etcd";
    const elements = splitRecords(source, report, layout, maxChars);
    return {
      format: stated,
      lines: convert(elements, isDump ? dumpConverters[stated] : keeping(convertPair)),
    };
  }
  if (layout === "etcd") {
    // Each response can be the result of other options.
    const pages = readEnvelopes(source, report, maxChars);
    const elements = flatten(pages, (page) => requireValues(page, "etcd", heldChars));
    return { format: "etcd", lines: convert(elements, convertEtcd) };
  }
  const all = splitRecords(source, report, layout, maxChars);
  const { origin, elements }: Recognized = await recognizeOrigin(all, heldChars);
  if (origin === null) {
    return { format: plainFormats[layout], lines: convert(elements, keeping(convertPlainPair)) };
  }
  const withValues = requireValues(elements, origin, heldChars);
  return { format: origin, lines: convert(withValues, dumpConverters[origin]) };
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
