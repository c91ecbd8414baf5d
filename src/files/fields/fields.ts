import { parseExactJson } from "../../protocol/json/text.ts";
import { quoteValue } from "../../protocol/json/quote.ts";
import { maxTtlMs } from "../../protocol/limits.ts";
import { readTime, readTtl } from "./expiry.ts";
import { checkIgnored, type Choices } from "./ignored.ts";
import { isBrokenJson, type TypedValue } from "./json-value.ts";
import { type Field, type Fields, hasNamed, type Meaning } from "./names.ts";
import { without } from "../dumps/base64.ts";
import { InvalidFile, refuseExcess } from "../invalid-file.ts";
import type { ImportSummary } from "../report/report.ts";

/** Other text is data in base64. Spreadsheets translate true, as into VERDADEIRO. */
const canBeFlag = ({ value }: Field): boolean =>
  typeof value !== "string" || /^\s*(?:\p{L}{1,10}|[^=]{1,7})\s*$/u.test(value);

/** Sorts the content of a row or object by its meanings, and reports what has none. */
export function toFields(all: readonly Field[], report: ImportSummary, choices: Choices): Fields {
  const fields: Partial<Record<Meaning, Field>> = {};
  const isData = (field: Field): boolean =>
    !field.meaning || (field.meaning === "base64" && hasNamed(choices) && !canBeFlag(field));
  for (const field of all) if (!isData(field)) fields[field.meaning!] = field;
  for (const field of all.filter(isData)) {
    checkIgnored(field, fields, choices);
    if (!choices.wholeRow) report.ignore(field.name);
  }
  return fields;
}

/** Returns the fields of a key whose value is this JSON. */
export const withJson = (fields: Fields, json: string): Fields => ({
  ...fields,
  value: { name: "value", value: json, ...fields.value, json },
});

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
  const value = readValue(fields);
  const line = {
    key,
    ...value,
    ...readContentType(fields),
    ...readMetadata(fields),
    ...readExpiry(fields, report),
  };
  report.addKey(key);
  const statesEncoding = fields.base64 !== undefined || fields.value_b64 !== undefined;
  report.noteValue(statesEncoding || value.content_type ? null : readText(fields, "value"));
  if (isBrokenJson(line)) report.count("invalid_json");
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
  const isEncoded = readFlag(fields);
  if ((value?.json ?? value?.value) && base64?.value) {
    throw new InvalidFile(`has both ${value.name} and ${base64.name}: leave one of them empty`);
  }
  if (value?.json !== undefined && !isEncoded) {
    return { value: value.json, content_type: "application/json" };
  }
  if (base64 !== undefined && !value?.value) {
    return { value_b64: withoutSpaces(readText(fields, "value_b64")) };
  }
  const text = readText(fields, "value");
  return isEncoded ? { value_b64: withoutSpaces(text) } : { value: text };
}

/** Programs such as base64 write lines of 76 characters. */
const withoutSpaces = (text: string): string => without(text, /\s/);

function readFlag({ base64: field }: Fields): boolean {
  if (field === undefined) return false;
  const text = typeof field.value === "string" ? field.value.trim() : JSON.stringify(field.value);
  if (/^(?:true|t|yes|y|1)$/i.test(text)) return true;
  if (/^(?:false|f|no|n|0)$/i.test(text)) return false;
  throw new InvalidFile(`${field.name} is ${quoteValue(field.value)}, but must be true or false`, {
    options: ["otherColumns"],
  });
}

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

const ttlUnitsMs = [
  ["ttl", 1000],
  ["ttl_ms", 1],
  ["ttl_minutes", 60_000],
  ["ttl_hours", 3_600_000],
  ["ttl_days", 86_400_000],
] as const;

/** As in Workers KV, the TTL takes precedence. A field with 0 or -1 counts as not set. */
function readExpiry(fields: Fields, report: ImportSummary): object {
  const times = ttlUnitsMs.map(([meaning, unitMs]) => {
    const ttl = fields[meaning];
    return ttl && readTtl(ttl.value, ttl.name, unitMs);
  });
  const { expires } = fields;
  if (expires && !times.some(Boolean)) times.push(readTime(expires.value, expires.name));
  const time = times.find(Boolean);
  if (!time && times.includes(0)) report.count("zero_expiry");
  if (!time) return {};
  if (time * 1000 <= Date.now() + maxTtlMs) return { expires: time };
  report.count("distant_expiry");
  return {};
}
