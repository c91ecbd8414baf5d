import { quoteValue } from "../../protocol/json/quote.ts";
import { meaningOf, type NamedColumns } from "../fields/names.ts";
import { needsFormat } from "../invalid-file.ts";
import type { TextSource } from "../text/source.ts";
import { findEnvelope } from "./envelope.ts";
import { maxFields, type Outline, type OutlinedField, outlineObject } from "./outline.ts";

/**
 * How a JSON file arranges its keys:
 *
 * - `export`, `export array`: the lines of an export, and those lines as the elements of an array
 * - `array`: an element for each key
 * - `etcd`, `powershell`: such an array as a field of an object
 * - `lines`, `sequence`: an object for each key, in one line each, or with any other line breaks
 * - `object`: a field for each key
 */
export type Layout =
  | "export"
  | "export array"
  | "array"
  | "etcd"
  | "powershell"
  | "lines"
  | "sequence"
  | "object";

/** Enough for the first line of an export. */
export const headerChars = 4096;

/**
 * The text in which the last line of an export without a first line is looked for. Releases of the CLI send
 * such exports of 8 MiB.
 */
const aheadChars = 8 * 1024 * 1024 + headerChars;

export interface LayoutOptions extends NamedColumns {
  /** The longest element. */
  readonly maxChars: number;
  /** What the user has said that a single object is. */
  readonly single: "one key" | "export" | null;
}

/**
 * Recognises the layout of a file that begins with `[` or `{`, by the names and types of fields.
 *
 * @throws InvalidFile if it has two readings.
 */
export async function recognizeLayout(source: TextSource, options: LayoutOptions): Promise<Layout> {
  let text = await source.peek(headerChars);
  if (/^\s*\[/.test(text)) {
    const element = text.slice(text.indexOf("[") + 1);
    return /^\s*\{/.test(element) && isHeader(outlineObject(element)) ? "export array" : "array";
  }
  let outline = outlineObject(text);
  if (isHeader(outline)) return "export";
  if (options.single === "export" && exportFields.has(outline.fields[0]?.name ?? "")) {
    return "export";
  }
  text = await source.peek(aheadChars);
  outline = outlineObject(text);
  const envelope = findEnvelope(outline, options);
  if (envelope !== null) return envelope.type;
  if (outline.end === null && outline.fields.length < maxFields) {
    text = await source.peek(options.maxChars);
    outline = outlineObject(text);
  }
  const { fields, end } = outline;
  const isWhole = text.length <= aheadChars;
  const isOneLine = !/\n/.test(text.slice(0, end ?? text.length).trim());
  const records = isOneLine ? "lines" : "sequence";
  if (isWhole && isOneLine && endsWithTrailer(text)) return "export";
  // Only a line can have a longer value than an element.
  if (end === null) return !isWhole && isValue(fields.at(-1)) ? records : "object";
  const [gap] = /^\s*(?=\{)/.exec(text.slice(end)) ?? [];
  if (gap !== undefined) return gap.includes("\n") ? records : "sequence";
  return options.single === "one key" || isOneKey(fields, isOneLine) ? records : "object";
}

const exportFields: ReadonlySet<string> = new Set([
  "format",
  "key",
  "value",
  "value_b64",
  "content_type",
  "metadata",
  "metadata_json",
  "expires",
  "lease",
  "lease_ttl",
  "done",
]);

/** With a version in quotes, the object has a field for each key. */
const isHeader = ({ fields }: Outline): boolean =>
  fields.some(({ name, text }) => name === "format" && text === '"quorumkv-export"') &&
  fields.some(({ name, text }) => name === "version" && /^\d/.test(text));

function endsWithTrailer(file: string): boolean {
  const lines = file.trimEnd();
  const { fields } = outlineObject(lines.slice(lines.lastIndexOf("\n") + 1));
  return (
    fields.some(({ name, text }) => name === "done" && /^(?:true|false)$/.test(text)) &&
    // Settings can have a flag with this name.
    (lines.trim().includes("\n") || fields.some(({ name }) => name === "count")) &&
    !fields.some(({ name }) => meaningOf(name) === "key")
  );
}

const isValue = (field: OutlinedField | undefined): boolean =>
  meaningOf(field?.name ?? "")?.startsWith("value") ?? false;

/** True for a text, null, or an object like `{"value":"1"}`: the output of `wrangler kv bulk get` has only these. */
const canBeValue = ({ text }: OutlinedField): boolean =>
  /^["n]/.test(text) || (text.startsWith("{") && outlineObject(text).fields.some(isValue));

/**
 * Tells the fields of one key from a key for each field.
 *
 * @throws InvalidFile if the object can be both.
 */
function isOneKey(fields: readonly OutlinedField[], isOneLine: boolean): boolean {
  const keys = fields.filter(({ name }) => meaningOf(name) === "key");
  const named = keys.filter(({ name }) => /key/i.test(name));
  const [key, another] = named.length > 0 ? named : keys;
  if (key === undefined || another !== undefined || key.text.startsWith("{")) return false;
  if (fields.length === maxFields || !fields.some(isValue)) return false;
  // Settings often have a field `name`, and also numbers.
  if (key.name !== "name" && !fields.every(canBeValue)) return true;
  // ConvertTo-Json of PowerShell writes an array of one element as that element.
  const isRow = fields.every(({ name }) => meaningOf(name) !== null && name !== "name");
  if (isRow && !(isOneLine && key.name === "key")) return true;
  throw needsFormat(
    `the file has two readings, since its only object has the fields ${quoteValue(key.name)} and ${quoteValue(fields.find(isValue)!.name)}: ` +
      `for a key for each field, choose the format object; for one key, choose the format list`,
  );
}
