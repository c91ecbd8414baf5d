import { parseExactJson } from "../../protocol/json/text.ts";
import { leaseIdPattern } from "../../protocol/limits.ts";
import { addKeyOf } from "../export-lines.ts";
import { toLine, withJson } from "../fields/fields.ts";
import { findMissing, hasNamed, hasPlainData, meaningOf } from "../fields/names.ts";
import { InvalidFile, withPlace } from "../invalid-file.ts";
import type { FileLine } from "../text/lines.ts";
import { type Element, type JsonObject, parseElement } from "./elements.ts";
import type { RecordReader } from "./record-reader.ts";

/** Returns the line of an export for an element. */
export type Convert = (element: JsonObject, text: string, reader: RecordReader) => string;

/** Converts elements that each have the same form. */
export async function* readElements(
  elements: AsyncIterable<Element>,
  reader: RecordReader,
  convert: Convert,
): AsyncGenerator<FileLine> {
  for await (const { text, place } of elements) {
    if (typeof text !== "string") {
      if (hasPlainData(reader.choices)) throw new InvalidFile(`${place}: ${tooLong}`);
      addKeyOf(text, reader.report);
      // Only the reader of exports can stream a value. It refuses all fields that an export lacks.
      yield { text, place };
      continue;
    }
    const element = parseElement(text, place);
    try {
      yield { text: convert(element, text, reader), place };
    } catch (error) {
      throw withPlace(error, place);
    }
  }
}

/** Converts an object such as those for `wrangler kv bulk put`. */
function convertPair(element: JsonObject, text: string, reader: RecordReader): string {
  const { report, choices } = reader;
  const fields = reader.read(element, text);
  const { value } = fields;
  const hasValue = choices.wholeRow || value !== undefined || fields.value_b64 !== undefined;
  if (!hasValue || fields.key === undefined) {
    const names = Object.keys(element);
    const canChoose = names.some((name) => meaningOf(name) === null);
    const missing = findMissing("field", names, choices);
    if (missing !== null && (canChoose || hasNamed(choices))) throw missing;
    if (fields.key?.name === "name") throw new InvalidFile(namesOnly);
  }
  if (Array.isArray(fields.key?.value)) throw new InvalidFile(keyInParts);
  const content = choices.wholeRow ? parseExactJson(text) : value?.value;
  if (content === null && fields.value_b64 === undefined) {
    throw new InvalidFile(`${value!.name}: is null: give the record a value, or leave it out`);
  }
  // Workers KV takes only text.
  const isJson = typeof (content ?? "") !== "string" && !choices.isBulkFile;
  return toLine(isJson ? withJson(fields, JSON.stringify(content)) : fields, report);
}

const tooLong = "is too long to choose its fields: put this value by itself";

const namesOnly =
  "key: must be of type string, but is missing; a list of names, like the output of wrangler kv key list, " +
  "has no values: get them with wrangler kv bulk get";

const keyInParts =
  'key: is a list of parts, as in Deno KV, but must be of type string: join the parts, like "users/1"';

/**
 * Converts an element of a bulk write, whose response lists the keys that have expired, however long ago.
 *
 * Refuses an element of more than `maxChars` that has a character beyond Latin-1. V8 then takes two bytes for each of its
 * characters, and the conversion holds five copies.
 */
export function convertBulk(
  element: JsonObject,
  text: string,
  reader: RecordReader,
  maxChars: number,
): string {
  if (text.length > maxChars && /[\u0100-\uffff]|\\u(?!00)/.test(text)) {
    throw new InvalidFile(`has more than ${maxChars} characters: put this value by itself`);
  }
  const [time, yearAgo] = [Number(element["expiration"]), Date.now() / 1000 - 365 * 86_400];
  const isOld = time > 0 && time < yearAgo;
  const pair = isOld ? { ...element, expiration: yearAgo } : element;
  return convertPair(pair, text, reader);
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
  reader: RecordReader,
  isLine = false,
): string {
  if (hasPlainData(reader.choices)) return convertPair(element, text, reader);
  const { key, format, done, lease, lease_ttl: ttl, metadata_json: json } = element;
  if (isLine && key === undefined && (format === "quorumkv-export" || typeof done === "boolean"))
    return text;
  const pattern = isLine || typeof ttl === "number" ? leaseIdPattern : datedLeasePattern;
  const hasLease = typeof lease === "string" && pattern.test(lease);
  const isOfExport = hasLease || (typeof json === "string" && json !== "");
  if (typeof key !== "string" || !isOfExport) return convertPair(element, text, reader);
  reader.report.addKey(key);
  // The text can have several lines, and lacks the key if that is the name of its field.
  const fields = Object.entries({ ...(parseExactJson(text) as JsonObject), key });
  return JSON.stringify(Object.fromEntries(fields.filter(([, value]) => value !== null)));
}
