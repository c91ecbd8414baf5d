import { quoteValue } from "../../protocol/json/quote.ts";
import type { ColumnUse } from "../formats.ts";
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
  /** The text to store for a value that is JSON. */
  readonly json?: string;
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

export const isValueMeaning = (meaning: Meaning | null): boolean =>
  meaning === "value" || meaning === "value_b64";

/** True if an empty text is a value, and not a field that was left out. */
export const isText = (meaning: Meaning | null): boolean =>
  meaning === "key" || isValueMeaning(meaning);

/** What the user has said about the columns or fields. */
export interface NamedColumns {
  readonly keyColumn?: string | undefined;
  readonly valueColumn?: string | undefined;
  /** True if the value is the whole row or record, as JSON. */
  readonly wholeRow?: boolean | undefined;
  readonly otherColumns?: ColumnUse | undefined;
}

export const hasNamed = (named: NamedColumns): boolean =>
  (named.keyColumn ?? named.valueColumn) !== undefined || named.wholeRow === true;

/** True if the user has said that fields are data, also if they resemble those of an export. */
export const hasPlainData = (named: NamedColumns): boolean =>
  hasNamed(named) || named.otherColumns === "ignore";

type Noun = "column" | "field";

/** Returns the meaning of each column or field; null for those that are data. */
export function findMeanings(
  noun: Noun,
  names: readonly string[],
  named: NamedColumns,
): readonly (Meaning | null)[] {
  const { keyColumn, valueColumn, wholeRow, otherColumns } = named;
  const [isKey, isValue] = [match(noun, names, keyColumn), match(noun, names, valueColumn)];
  const hasKey = names.some((name, i) => normalize(name) === "key" && !isValue[i]);
  const usual = names.map((name) =>
    hasKey && normalize(name) === "name" ? null : meaningOf(name),
  );
  const hasOtherValue = usual.some((each, i) => each === "value" && !isValue[i] && !isKey[i]);
  const applies = (meaning: Meaning | null): boolean => {
    if (meaning === "key") return keyColumn === undefined;
    if (isValueMeaning(meaning)) return valueColumn === undefined && !wholeRow;
    if (otherColumns === "ignore" || (wholeRow && meaning === "content_type")) return false;
    // The flag belongs to the column with the name value, or else to the chosen one.
    if (meaning === "base64") return !wholeRow && !(valueColumn !== undefined && hasOtherValue);
    return otherColumns === "use" || !hasNamed(named);
  };
  return usual.map((meaning, i) => {
    if (isKey[i]) return "key";
    if (!isValue[i]) return applies(meaning) ? meaning : null;
    const isEncoded = meaning === "value_b64" || /\bb(?:ase)?64\b/.test(toWords(names[i]!));
    return isEncoded ? "value_b64" : "value";
  });
}

/** An exact name wins. A record can lack a field, so symbols count there: "_id" is not "id", nor "Price (€)" "Price ($)". */
function match(noun: Noun, names: readonly string[], wanted?: string): readonly boolean[] {
  if (wanted === undefined) return [];
  const simplify = (name: string): string =>
    noun === "column" ? normalize(name) : name.toLowerCase().replaceAll(/\s|(?<!^)[_-]/g, "");
  const isExact = names.includes(wanted) || simplify(wanted) === "";
  return names.map((name) => (isExact ? name === wanted : simplify(name) === simplify(wanted)));
}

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
  noun: Noun,
  names: readonly string[],
  named: NamedColumns,
): InvalidFile | null {
  const found = findMeanings(noun, names, named);
  const missing = [
    ...(found.includes("key") ? [] : (["key"] as const)),
    ...(named.wholeRow || found.some(isValueMeaning) ? [] : (["value"] as const)),
  ];
  if (missing.length === 0) return null;
  const wanted = missing.map((each) => quoteValue(named[`${each}Column`] ?? each));
  const listed = names.filter((name) => name.length <= maxNameChars).slice(0, maxNames);
  return new InvalidFile(
    `has the ${noun}s ${listed.map((name) => quoteValue(name)).join(", ")}, but no ${noun} ${wanted.join(" or ")}: ` +
      `choose a ${noun} for the ${missing.join(" and another for the ")}`,
    { options: missing.map((each) => `${each}Column` as const), columns: listed },
  );
}
