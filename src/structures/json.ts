/** Converts values to JSON, and finds what that conversion loses. */
import { QuorumKVError } from "../client/error.ts";
import { describe } from "./describe.ts";
import { isDate, isStream, tagOf } from "./kinds.ts";

/** Returns undefined for text that is not JSON. Editors on Windows begin a file with a byte order mark. */
export function parseJson(text: string, parse: (json: string) => unknown = JSON.parse): unknown {
  try {
    return parse(text.replace(/^\uFEFF/, ""));
  } catch {
    return undefined;
  }
}

/** Writes null for a value that JSON lacks, so that `checkPreserved` can name its field. */
export function toJson(subject: string, value: unknown): string {
  try {
    const replace = (_name: string, part: unknown): unknown =>
      typeof part === "bigint" ? null : part;
    return JSON.stringify(value, replace) ?? "null";
  } catch (cause) {
    const message = `${subject} cannot be JSON: ${describe(cause)}`;
    throw new QuorumKVError(message, { code: "bad_value" }, {}, { cause });
  }
}

/** Returns the same text for equal JSON values, whatever the order of their fields. */
export const toSortedJson = (json: unknown): string =>
  JSON.stringify(json, (_name, part: unknown) =>
    isObject(part) && !Array.isArray(part)
      ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)))
      : part,
  );

/** Receives the error for an object that `toJSON` converts without a loss, such as a date that returns as text. */
type OnConversion = (error: QuorumKVError) => void;

export const refuse: OnConversion = (error) => {
  throw error;
};

export const placeOf = (subject: string, path: readonly string[]): string =>
  path.length > 0 ? `the field ${path.join(".")} of ${subject}` : subject;

export function unreadStream(subject: string, path: readonly string[] = []): QuorumKVError {
  const message = `${placeOf(subject, path)} cannot be a stream, a request or a response: read it first, and store its text or JSON`;
  return new QuorumKVError(message, { code: "bad_value" }, { path });
}

/**
 * Compares a value with what a read returns for it.
 *
 * @throws QuorumKVError `bad_value`, with the path of the first field that differs.
 */
export function checkPreserved(
  subject: string,
  written: unknown,
  read: unknown,
  onConversion: OnConversion,
  path: readonly string[] = [],
): void {
  if (written === read) return;
  const error = (): QuorumKVError => {
    const message = `${placeOf(subject, path)} (${kindOf(written)}) would be read back as another value (${kindOf(read)}): store only what JSON can express, or what the schema restores from JSON`;
    return new QuorumKVError(message, { code: "bad_value" }, { path });
  };
  const isSameKind = kindOf(written) === kindOf(read);
  if (typeof (written as Partial<Date> | null)?.toJSON === "function") {
    if (isDate(written) && Number.isNaN(written.getTime())) throw error();
    return isSameKind ? undefined : onConversion(error());
  }
  if (!isObject(written) || !isObject(read) || tagOf(written) !== tagOf(read)) throw error();
  if (isStream(written)) throw unreadStream(subject, path);
  // A Map, or a class with only private fields, has content that JSON does not see.
  const names = Object.keys(Array.isArray(written) ? Array.from(written) : written);
  if (names.length === 0 && !Array.isArray(written) && kindOf(written) !== "Object") throw error();
  for (const name of names) {
    // A schema can add a method to each value that it reads.
    if (typeof written[name] === "function" && typeof read[name] === "function") continue;
    checkPreserved(subject, written[name], read[name], onConversion, [...path, name]);
  }
}

/** Returns the path of the first field in which two JSON texts differ; null if they differ at most in their form and the order of fields. */
export const findDifference = (one: string, other: string): readonly string[] | null =>
  one === other ? null : differenceOf(parseJson(one), parseJson(other));

function differenceOf(one: unknown, other: unknown): readonly string[] | null {
  if (!isObject(one) || !isObject(other) || Array.isArray(one) !== Array.isArray(other))
    return one === other ? null : [];
  for (const name of Object.keys({ ...one, ...other })) {
    const isInBoth = Object.hasOwn(one, name) && Object.hasOwn(other, name);
    const path = isInBoth ? differenceOf(one[name], other[name]) : [];
    if (path !== null) return [name, ...path];
  }
  return null;
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null;

function kindOf(value: unknown): string {
  if (isObject(value))
    return (Object.getPrototypeOf(value) as object | null)?.constructor?.name ?? "Object";
  const isSpecial = value === null || (typeof value === "number" && !Number.isFinite(value));
  return isSpecial ? String(value) : typeof value;
}
