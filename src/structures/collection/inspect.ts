/** Recognises collections by their stored keys, for the CLI and the dashboard, which lack their definitions. */
import { sha256 } from "../../client/sha256.ts";
import type { Connection } from "../../client/connection.ts";
import type { StoreRequest } from "../../client/request.ts";
import type { ReadKeys } from "../../protocol/bodies.ts";
import type { ReadKey } from "../../protocol/json/entries.ts";
import { encodeParts, type Parts } from "../keys.ts";

export const repairManual = "docs/reference/collections.md#repair-the-indexes";

/** One lookup reads at most this many keys, in four requests. */
export const maxLookups = 512;
const keysPerRequest = 128;

type ReadOptions = Pick<StoreRequest, "query" | "signal" | "timeout">;

export interface StoredCollection {
  readonly name: string;
  /** The indexes that writes maintain, such as `unique/email`, and whether each is complete. */
  readonly indexes: ReadonlyMap<string, boolean>;
  /** True if `NAME:indexes` was written only once. */
  readonly isFirstVersion: boolean;
}

/** Returns the only collection whose record or index entry a key can be. Also accepts a prefix of such keys. */
export const collectionOf = (key: string): string | undefined =>
  /^([\w-]+(?:\/[\w-]+)*):(?:unique|index)\//.exec(key)?.[1] ??
  /^([\w-]+(?:\/[\w-]+)*)\/[^/:]*$/.exec(key)?.[1];

export const collectionsOf = (keys: readonly string[]): string[] => [
  ...new Set(keys.flatMap((key) => collectionOf(key) ?? [])),
];

/** Returns the collection among whose index entries or index states a key lies, or some keys of a prefix. */
export function collectionOfIndexKey(key: string): string | undefined {
  const [, name, rest = ""] = /^([\w-]+(?:\/[\w-]+)*):(.*)$/s.exec(key) ?? [];
  const isPrefix = ["unique/", "index/", "indexes"].some((each) => each.startsWith(rest));
  return isPrefix ? name : name && collectionOf(key);
}

/** Returns the collections whose indexes a write of some keys or prefixes can break. */
export const collectionsWrittenBy = (keys: readonly string[]): string[] => [
  ...new Set(keys.flatMap((key) => collectionOf(key) ?? collectionOfIndexKey(key) ?? [])),
];

/** Returns the name in a key `NAME:indexes`. */
export const collectionOfStates = (key: string): string | undefined =>
  /^([\w-]+(?:\/[\w-]+)*):indexes$/.exec(key)?.[1];

export const uniqueEntryKey = async (name: string, index: string, parts: Parts): Promise<string> =>
  `${name}:${index}/${await sha256(encodeParts(parts))}`;

/** Returns the collections among some names. */
export async function readCollections(
  connection: Connection,
  names: readonly string[],
  options: ReadOptions,
): Promise<StoredCollection[]> {
  const keys = names.map((name) => `${name}:indexes`);
  return (await lookUp(connection, keys, options)).flatMap(({ value, version }, i) =>
    value === undefined
      ? []
      : { name: names[i]!, indexes: parseIndexes(value), isFirstVersion: version === 1 },
  );
}

/** An application without collections can have any value in a key `NAME:indexes`. */
function parseIndexes(text: string): Map<string, boolean> {
  try {
    const states = Object.entries(JSON.parse(text) as object);
    const valid = states.filter(([index]) => /^(?:unique|index)\/[\w-]+$/.test(index));
    return new Map(valid.map(([index, state]) => [index, state === "complete"]));
  } catch {
    return new Map();
  }
}

/** Reads the first `maxLookups` keys, in their order. */
export async function lookUp(
  connection: Connection,
  keys: readonly string[],
  options: ReadOptions,
): Promise<ReadKey[]> {
  const pages: Promise<ReadKeys>[] = [];
  for (let i = 0; i < Math.min(keys.length, maxLookups); i += keysPerRequest) {
    const body = JSON.stringify({ keys: keys.slice(i, i + keysPerRequest) });
    const request = { ...options, method: "POST", path: "/get", body, isWrite: false } as const;
    pages.push(connection.json(request, "keys"));
  }
  return (await Promise.all(pages)).flatMap((page) => page.keys);
}
