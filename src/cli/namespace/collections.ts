/** Warns of writes that bypass the indexes of a collection. */
import {
  collectionOf,
  collectionsOf,
  maxLookups,
  readCollections,
  repairManual,
  type StoredCollection,
} from "../../structures/collection/inspect.ts";
import type { Context } from "../context.ts";

/** Returns the collections with indexes; none if the store does not say at once, as in an outage or without permission. */
export async function findIndexed(
  context: Context,
  names: readonly string[],
  consistency: "any" | "linearizable",
): Promise<StoredCollection[]> {
  const connection = context.connect(context.namespace, 0);
  const options = { query: { consistency }, timeout: "1s" };
  const found = await readCollections(connection, names, options).catch(() => []);
  return found.filter(({ indexes }) => indexes.size > 0);
}

export const warnOfIndexes = (context: Context, command: string, name: string): Promise<void> =>
  context.tell(
    `warning: ${command} does not keep the indexes of the collection ${name} in step with its records, so queries can miss records, and unique values can be duplicated. To repair the indexes, call the collection's buildIndexes() in your application: see ${repairManual}`,
  );

/** @param keys keys or prefixes. A prefix that covers a whole collection with its indexes causes no warning. */
export async function warnIfIndexed(
  context: Context,
  command: string,
  keys: readonly string[],
): Promise<void> {
  for (const { name } of await findIndexed(context, collectionsOf(keys), "any"))
    await warnOfIndexes(context, command, name);
}

/** Notes the collections whose keys `restore --only-missing` brings back. It mixes two states of their indexes. */
export class RestoredCollections {
  readonly #possible = new Set<string>();
  /** Known from their index entries, since the key that lists the indexes can be deleted too. */
  readonly #indexed = new Set<string>();

  note(key: string): void {
    const name = collectionOf(key);
    if (name === undefined) return;
    const names = key[name.length] === ":" ? this.#indexed : this.#possible;
    if (names.size < maxLookups) names.add(name);
  }

  async warn(context: Context): Promise<void> {
    for (const { name } of await findIndexed(context, [...this.#possible], "any"))
      this.#indexed.add(name);
    for (const name of this.#indexed) await warnOfIndexes(context, "restore --only-missing", name);
  }
}
