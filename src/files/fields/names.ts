import { quoteValue } from "../../protocol/json/quote.ts";
import { InvalidFile } from "../invalid-file.ts";

/** The most names that an error or a report lists, and the longest one. */
export const maxNames = 50;
export const maxNameChars = 200;

const ttl = "(ttl|expir(ation|y)ttl|expires?(in|after)|timetolive)(in)?";
const expiry = "expir(es?|ation|y)";
const [seconds, ms] = ["s|secs?|seconds", "ms|msecs?|millis|milliseconds"];

/** The names that columns and fields have in the files of several programs, after `normalize`. */
const usualNames = {
  key: "key|name",
  value: "value",
  value_b64: "valueb(ase)?64",
  base64: "(is)?b(ase)?64(encoded)?",
  content_type: "contenttype",
  metadata: "metadata",
  // The size of a time shows its unit.
  expires: `${expiry}(at|on|time|date|timestamp)?(utc|unix|epoch|${seconds}|${ms}|us|ns)?`,
  ttl: `${ttl}(${seconds})?`,
  ttl_ms: `pttl|${ttl}(${ms})`,
  ttl_minutes: `(${ttl}|${expiry})(mins?|minutes)`,
  ttl_hours: `(${ttl}|${expiry})(h|hrs|hours)`,
  ttl_days: `(${ttl}|${expiry})(d|days)`,
} as const;

export type Meaning = keyof typeof usualNames;

export interface Field {
  readonly name: string;
  readonly value: unknown;
  readonly meaning?: Meaning | null;
}

/** The content of a row or object, by its meaning. */
export type Fields = Readonly<Partial<Record<Meaning, Field>>>;

const patterns = Object.entries(usualNames).map(
  ([meaning, names]) => [meaning as Meaning, new RegExp(`^(${names})$`)] as const,
);

/** Keeps quotes that CSV does not know: if the names are in such quotes, all keys and values are too. */
export const normalize = (name: string): string =>
  name.length > maxNameChars
    ? name
    : name.toLowerCase().replaceAll(/[^\p{L}\p{N}\p{Pi}\p{Pf}'`]/gu, "");

export const toWords = (name: string): string =>
  name.replaceAll(/[_-]|(?<=[a-z])(?=[A-Z])/g, " ").toLowerCase();

/** Returns the meaning that a name has by itself; null if it has none. */
export function meaningOf(name: string): Meaning | null {
  const normalized = normalize(name);
  return patterns.find(([, pattern]) => pattern.test(normalized))?.[0] ?? null;
}

export const isTime = (meaning: string | null): boolean => /^(?:ttl|expires)/.test(meaning ?? "");

/** The columns or fields that the user has named. */
export interface NamedColumns {
  readonly keyColumn?: string | undefined;
  readonly valueColumn?: string | undefined;
}

export const hasNamed = (named: NamedColumns): boolean =>
  (named.keyColumn ?? named.valueColumn) !== undefined;

/** Returns the meaning of each column or field; null for those that are ignored. */
export function findMeanings(
  names: readonly string[],
  { keyColumn, valueColumn }: NamedColumns,
): readonly (Meaning | null)[] {
  const isKey = keyColumn === undefined ? [] : match(names, keyColumn);
  const isValue = valueColumn === undefined ? [] : match(names, valueColumn);
  const normalized = names.map(normalize);
  const hasKey = normalized.some((name, i) => name === "key" && !isValue[i]);
  const usual = normalized.map((name) => (name === "name" && hasKey ? null : meaningOf(name)));
  const hasOtherValue = usual.some((each, i) => each === "value" && !isValue[i] && !isKey[i]);
  return usual.map((meaning, i) => {
    if (isKey[i]) return "key";
    if (isValue[i])
      return meaning === "value_b64" || /\bb(?:ase)?64\b/.test(toWords(names[i]!))
        ? "value_b64"
        : "value";
    // In a table that was not made for a store, this can be the TTL of a DNS record, or the expiry of milk.
    if (isTime(meaning) && hasNamed({ keyColumn, valueColumn })) return null;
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
