import { parseExactJson } from "../../protocol/json/text.ts";
import { leaseIdPattern } from "../../protocol/limits.ts";
import { addKeyOf } from "../export-lines.ts";
import { isText, toFields, toLine } from "../fields/fields.ts";
import type { Choices } from "../fields/ignored.ts";
import {
  type Fields,
  findMeanings,
  findMissing,
  hasNamed,
  meaningOf,
  refuseRepeated,
} from "../fields/names.ts";
import { InvalidFile, withPlace } from "../invalid-file.ts";
import type { ImportSummary } from "../report/report.ts";
import type { FileLine } from "../text/lines.ts";
import { type Element, type JsonObject, parseElement } from "./elements.ts";

/** Returns the line of an export for an element. */
export type Convert = (element: JsonObject, text: string, report: ImportSummary) => string;

/** Converts elements that each have the same form. */
export async function* readElements(
  elements: AsyncIterable<Element>,
  report: ImportSummary,
  convert: Convert,
): AsyncGenerator<FileLine> {
  for await (const { text, place } of elements) {
    if (typeof text !== "string") {
      addKeyOf(text, report);
      // Only the reader of exports can stream a value. It refuses all fields that an export lacks.
      yield { text, place };
      continue;
    }
    const element = parseElement(text, place);
    try {
      yield { text: convert(element, text, report), place };
    } catch (error) {
      throw withPlace(error, place);
    }
  }
}

/** Converts an object such as those for `wrangler kv bulk put`. */
function convertPair(
  element: JsonObject,
  text: string,
  report: ImportSummary,
  choices: Choices,
): string {
  const fields = readFields(element, text, report, choices);
  const hasValue = fields.value !== undefined || fields.value_b64 !== undefined;
  if (!hasValue || fields.key === undefined) {
    const names = Object.keys(element);
    const canChoose = names.some((name) => meaningOf(name) === null);
    const missing = findMissing("field", names, choices);
    if (missing !== null && (canChoose || hasNamed(choices))) throw missing;
    if (fields.key?.name === "name") throw new InvalidFile(namesOnly);
  }
  if (Array.isArray(fields.key?.value)) throw new InvalidFile(keyInParts);
  return toLine(fields, report);
}

const namesOnly =
  "key: must be of type string, but is missing; a list of names, like the output of wrangler kv key list, " +
  "has no values: get them with wrangler kv bulk get";

const keyInParts =
  'key: is a list of parts, as in Deno KV, but must be of type string: join the parts, like "users/1", ' +
  "and write each value as text";

/**
 * Converts an element of a bulk write, whose response lists the keys that have expired, however long ago.
 *
 * Refuses an element of more than `maxChars` that has a character beyond Latin-1. V8 then takes two bytes for each of its
 * characters, and the conversion holds five copies.
 */
export function convertBulk(
  element: JsonObject,
  text: string,
  report: ImportSummary,
  maxChars: number,
): string {
  if (text.length > maxChars && /[\u0100-\uffff]|\\u(?!00)/.test(text)) {
    throw new InvalidFile(`has more than ${maxChars} characters: put this value by itself`);
  }
  const [time, yearAgo] = [Number(element["expiration"]), Date.now() / 1000 - 365 * 86_400];
  const isOld = time > 0 && time < yearAgo;
  const pair = isOld ? { ...element, expiration: yearAgo } : element;
  return convertPair(pair, text, report, { isBulkFile: true });
}

/** The id of a lease with the time of its grant, like `10.mjkq1x2a`. */
const datedLeasePattern = /^\d+(?:-\d+)?\.[\da-z]{8,9}$/;

/**
 * Converts an object, unless only an export has such fields: then it is a key of one, or its first or last line.
 *
 * @param isLine true in JSON Lines, where any id counts as a lease: old exports have ids like `42`, and no `lease_ttl`.
 */
export function convertRecord(
  element: JsonObject,
  text: string,
  report: ImportSummary,
  choices: Choices,
  isLine = false,
): string {
  if (hasNamed(choices)) return convertPair(element, text, report, choices);
  const { key, format, done, lease, lease_ttl: ttl, metadata_json: json } = element;
  if (isLine && key === undefined && (format === "quorumkv-export" || typeof done === "boolean"))
    return text;
  const pattern = isLine || typeof ttl === "number" ? leaseIdPattern : datedLeasePattern;
  const hasLease = typeof lease === "string" && pattern.test(lease);
  const isOfExport = hasLease || (typeof json === "string" && json !== "");
  if (typeof key !== "string" || !isOfExport) return convertPair(element, text, report, choices);
  report.addKey(key);
  // The text can have several lines, and lacks the key if that is the name of its field.
  const fields = Object.entries({ ...(parseExactJson(text) as JsonObject), key });
  return JSON.stringify(Object.fromEntries(fields.filter(([, value]) => value !== null)));
}

export function readFields(
  element: JsonObject,
  text: string,
  report: ImportSummary,
  choices: Choices,
): Fields {
  const entries = Object.entries(element).filter(([, value]) => value !== null);
  const names = entries.map(([name]) => name);
  const meanings = findMeanings(names, choices);
  refuseRepeated(names, meanings);
  const all = entries.flatMap(([name, value], i) => {
    const meaning = meanings[i]!;
    if (value === "" && meaning !== null && meaning !== "metadata" && !isText(meaning)) return [];
    const column =
      meaning === "key" ? choices.keyColumn : meaning === "value" ? choices.valueColumn : undefined;
    const isLiteral = column !== undefined && ["number", "boolean"].includes(typeof value);
    if (meaning !== "metadata" && !isLiteral) return { name, meaning, value };
    // With each digit of its numbers, which JSON.parse has rounded.
    const exact = (parseExactJson(text) as JsonObject)[name];
    return { name, meaning, value: isLiteral ? JSON.stringify(exact) : exact };
  });
  const fields = { ...toFields(all, report, "list", choices) };
  // A field with null counts as left out, but an error about a required one names the null.
  for (const [name, value] of Object.entries(element)) {
    const meaning = value === null ? findMeanings([name], choices)[0] : null;
    if (meaning === "key" || meaning === "value") fields[meaning] ??= { name, value };
  }
  return fields;
}
