import { parseExactJson } from "../../protocol/json/text.ts";
import { quoteValue } from "../../protocol/json/quote.ts";
import { readTime, readTtl } from "./expiry.ts";
import { isBrokenJson, type TypedValue } from "./json-value.ts";
import { without } from "../dumps/base64.ts";
import { InvalidFile, refuseExcess } from "../invalid-file.ts";
import type { ImportSummary } from "../report/report.ts";

/**
 * The names that columns and fields have in the files of several programs, in lower case and without other
 * characters than letters and digits.
 */
const usualNames = {
  key: ["key", "name"],
  value: ["value"],
  value_b64: ["valueb64", "valuebase64"],
  base64: ["base64", "isbase64"],
  content_type: ["contenttype"],
  metadata: ["metadata"],
  expires: [
    "expires",
    "expiresat",
    "expire",
    "expireat",
    "expiration",
    "expirationtime",
    "expirationdate",
    "expiry",
    "expirytime",
    "expirydate",
  ],
  ttl: ["ttl", "ttlseconds", "expirationttl", "expiryttl", "expiresin", "expirein", "timetolive"],
  ttl_ms: ["ttlms", "pttl", "expirationttlms", "expiresinms"],
} as const;

export type Meaning = keyof typeof usualNames;

const meanings: ReadonlyMap<string, Meaning> = new Map(
  Object.entries(usualNames).flatMap(([meaning, names]) =>
    names.map((name) => [name, meaning as Meaning] as const),
  ),
);

export const normalize = (name: string): string => without(name.toLowerCase(), /[^\p{L}\p{N}]/u);

/** Returns the meaning that a name has by itself; null if it has none. */
export const meaningOf = (name: string): Meaning | null => meanings.get(normalize(name)) ?? null;

/**
 * Returns the meaning of each column or field; null for those that are ignored.
 *
 * @throws InvalidFile if two have the same meaning.
 */
export function findMeanings(names: readonly string[]): readonly (Meaning | null)[] {
  const normalized = names.map(normalize);
  const hasKey = normalized.includes("key");
  const found = normalized.map((name) =>
    name === "name" && hasKey ? null : (meanings.get(name) ?? null),
  );
  const repeated = found.findIndex((each, i) => each !== null && found.indexOf(each) < i);
  if (repeated === -1) return found;
  const first = names[found.indexOf(found[repeated]!)];
  throw new InvalidFile(
    `${quoteValue(first)} and ${quoteValue(names[repeated])} have the same meaning: leave one out`,
  );
}

/** True if an empty text is a value, and not a field that was left out. */
export const isText = (meaning: Meaning | null): boolean =>
  meaning === "key" || meaning === "value" || meaning === "value_b64";

/** The content of a row or object, by its meaning. */
export type Fields = Readonly<Partial<Record<Meaning, { readonly name: string; value: unknown }>>>;

/**
 * Returns the line of an export for a key.
 *
 * @throws InvalidFile with the field and the mistake if one is invalid.
 */
export function toLine(fields: Fields, report: ImportSummary): string {
  const key = readText(fields, "key");
  if (key === "") {
    throw new InvalidFile("the key is empty: a key must have at least one character");
  }
  const line = {
    key,
    ...readValue(fields),
    ...readContentType(fields),
    ...readMetadata(fields),
    ...readExpiry(fields, report),
  };
  report.addKey(key);
  const statesEncoding = fields.base64 !== undefined || fields.value_b64 !== undefined;
  report.noteValue(statesEncoding ? null : readText(fields, "value"));
  if (isBrokenJson(line)) report.noteBrokenJson();
  return JSON.stringify(line);
}

function readText(fields: Fields, meaning: "key" | "value" | "value_b64"): string {
  const value = fields[meaning]?.value;
  if (typeof value === "string") return value;
  const found = value === undefined ? "but is missing" : `not ${quoteValue(value)}`;
  throw new InvalidFile(`${fields[meaning]?.name ?? meaning}: must be of type string, ${found}`);
}

function readValue(fields: Fields): TypedValue {
  const { value, value_b64: base64 } = fields;
  if (value?.value && base64?.value) {
    throw new InvalidFile(`has both ${value.name} and ${base64.name}: leave one of them empty`);
  }
  if (base64 !== undefined && !value?.value) {
    return { value_b64: withoutSpaces(readText(fields, "value_b64")) };
  }
  const text = readText(fields, "value");
  return isTrue(fields.base64?.value) ? { value_b64: withoutSpaces(text) } : { value: text };
}

/** Programs such as base64 write lines of 76 characters. */
const withoutSpaces = (text: string): string => without(text, /\s/);

const isTrue = (value: unknown): boolean =>
  value === true || value === 1 || (typeof value === "string" && /^(?:true|1)$/i.test(value));

function readContentType({ content_type: field }: Fields): object {
  const value = typeof field?.value === "string" ? field.value.trim() : field?.value;
  return value ? { content_type: value } : {};
}

const readMetadata = ({ metadata: field }: Fields): object =>
  field === undefined ? {} : { metadata: field.value };

/** Parses the metadata of a cell, with each digit of its numbers. */
export function parseMetadataCell(text: string): unknown {
  refuseExcess(text);
  try {
    return parseExactJson(text);
  } catch (error) {
    throw new InvalidFile(`metadata is not JSON: ${(error as Error).message}`);
  }
}

/** As in Workers KV, the TTL takes precedence. A field with 0 counts as not set. */
function readExpiry({ expires, ttl, ttl_ms: ttlMs }: Fields, report: ImportSummary): object {
  const times = [
    ttl && readTtl(ttl.value, ttl.name, 1000),
    ttlMs && readTtl(ttlMs.value, ttlMs.name, 1),
    expires && readTime(expires.value, expires.name),
  ];
  const time = times.find((each) => each !== undefined && each !== 0);
  if (time === undefined && times.includes(0)) report.noteZeroExpiry();
  return typeof time === "number" ? { expires: time } : {};
}
