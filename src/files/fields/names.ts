import { quoteValue } from "../../protocol/json/quote.ts";
import { InvalidFile } from "../invalid-file.ts";

/** The most names that an error or a report lists, and the longest one. */
export const maxNames = 50;
export const maxNameChars = 200;

const combine = (starts: string, ends: string): readonly string[] =>
  starts.split("|").flatMap((start) => ends.split("|").map((end) => start + end));

const ttlNames =
  "ttl|expirationttl|expiryttl|expiresin|expirein|expiresafter|expireafter|timetolive";
const expiryNames = "expire|expires|expiration|expiry";
const bothNames = `${ttlNames}|${expiryNames}`;
const [seconds, ms] = ["s|sec|secs|seconds", "ms|millis|milliseconds"];

/** The names that columns and fields have in the files of several programs, after `normalize`. */
const usualNames = {
  key: ["key", "name"],
  value: ["value"],
  value_b64: ["valueb64", "valuebase64"],
  base64: combine("base64|isbase64|b64|isb64", "|encoded"),
  content_type: ["contenttype"],
  metadata: ["metadata"],
  // The size of a time shows its unit.
  expires: combine(expiryNames, "|at|on|time|date|timestamp").flatMap((name) =>
    combine(name, `|utc|unix|epoch|${seconds}|${ms}|us|ns`),
  ),
  ttl: combine(ttlNames, `|${seconds}`),
  ttl_ms: ["pttl", ...combine(ttlNames, ms)],
  ttl_minutes: combine(bothNames, "min|mins|minutes"),
  ttl_hours: combine(bothNames, "h|hours"),
  ttl_days: combine(bothNames, "d|days"),
  ttl_other: combine(
    ttlNames,
    "us|µs|μs|micros|microseconds|ns|nanos|nanoseconds|m|weeks|months|years",
  ),
} as const;

export type Meaning = keyof typeof usualNames;

const meanings: ReadonlyMap<string, Meaning> = new Map(
  Object.entries(usualNames).flatMap(([meaning, names]) =>
    names.map((name) => [name, meaning as Meaning] as const),
  ),
);

/** Keeps quotes that CSV does not know: if the names are in such quotes, all keys and values are too. */
export const normalize = (name: string): string =>
  name.length > maxNameChars
    ? name
    : name.toLowerCase().replaceAll(/[^\p{L}\p{N}\p{Pi}\p{Pf}'`]/gu, "");

/** Returns the meaning that a name has by itself; null if it has none. */
export const meaningOf = (name: string): Meaning | null => meanings.get(normalize(name)) ?? null;

/** The columns or fields that the user has named. */
export interface NamedColumns {
  readonly keyColumn?: string | undefined;
  readonly valueColumn?: string | undefined;
}

/** Returns the meaning of each column or field; null for those that are ignored. */
export function findMeanings(
  names: readonly string[],
  { keyColumn, valueColumn }: NamedColumns,
): readonly (Meaning | null)[] {
  const isKey = keyColumn === undefined ? [] : match(names, keyColumn);
  const isValue = valueColumn === undefined ? [] : match(names, valueColumn);
  const normalized = names.map(normalize);
  const hasKey = normalized.some((name, i) => name === "key" && !isValue[i]);
  const usual = normalized.map((name) => (name === "name" && hasKey ? null : meanings.get(name)));
  const hasOtherValue = usual.some((each, i) => each === "value" && !isValue[i] && !isKey[i]);
  return usual.map((meaning = null, i) => {
    if (isKey[i]) return "key";
    if (isValue[i]) return meaning === "value_b64" ? meaning : "value";
    if (keyColumn !== undefined && meaning === "key") return null;
    // The flag belongs to the column with the name value.
    const isOfValue = isValueMeaning(meaning) || (meaning === "base64" && hasOtherValue);
    return valueColumn !== undefined && isOfValue ? null : meaning;
  });
}

/** An exact name wins, so that "Price ($)" is not "Price (€)". */
function match(names: readonly string[], wanted: string): readonly boolean[] {
  const normalized = normalize(wanted);
  const isExact = names.includes(wanted) || normalized === "";
  return names.map((name) => (isExact ? name === wanted : normalize(name) === normalized));
}

export const isValueMeaning = (meaning: Meaning | null): boolean =>
  meaning === "value" || meaning === "value_b64";

/** @throws InvalidFile if two columns or fields have the same meaning. */
export function refuseRepeated(names: readonly string[], found: readonly (Meaning | null)[]): void {
  const repeated = found.findIndex((each, i) => each !== null && found.indexOf(each) < i);
  if (repeated === -1) return;
  const first = names[found.indexOf(found[repeated]!)];
  throw new InvalidFile(
    `${quoteValue(first)} and ${quoteValue(names[repeated])} have the same meaning: leave one out`,
  );
}

/** Returns the error for columns or fields that lack the key or the value; null if they have both. */
export function findMissing(
  noun: "column" | "field",
  names: readonly string[],
  named: NamedColumns,
): InvalidFile | null {
  const found = findMeanings(names, named);
  const missing = [
    ...(found.includes("key") ? [] : (["key"] as const)),
    ...(found.some(isValueMeaning) ? [] : (["value"] as const)),
  ];
  if (missing.length === 0) return null;
  const wanted = missing.map((each) => quoteValue(named[`${each}Column`] ?? each));
  const listed = names
    .filter((name) => name !== "" && name.length <= maxNameChars)
    .slice(0, maxNames);
  return new InvalidFile(
    `has the ${noun}s ${listed.map((name) => quoteValue(name)).join(", ")}, but no ${noun} ${wanted.join(" or ")}: ` +
      `choose a ${noun} for the ${missing.join(" and another for the ")}`,
    { options: missing.map((each) => `${each}Column` as const), columns: listed },
  );
}
