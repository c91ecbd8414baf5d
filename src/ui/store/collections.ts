/** Finds the collections of a namespace, and their indexes. */
import type { Connection } from "../../client/connection.ts";
import {
  collectionsOf,
  readCollections,
  type StoredCollection,
} from "../../structures/collection/inspect.ts";
import { listSubfolders } from "./folders.ts";

/** Bounds the requests: the most folders that are searched, and the most collections whose entries are listed. */
const maxFolders = 20;

/**
 * Returns the names of the collections with index entries below some prefixes, from the top level down.
 *
 * @param onPartial called if there are more folders than it searches.
 */
export async function discoverCollections(
  connection: Connection,
  roots: readonly string[],
  signal: AbortSignal,
  onPartial?: () => void,
): Promise<string[]> {
  const names: string[] = [];
  for (let level = roots, left = maxFolders; level.length > 0; left -= level.length) {
    const isTop = level === roots;
    const lists = level.map((prefix) =>
      listSubfolders({ connection, prefix, delimiter: "/", signal }, isTop),
    );
    const folders = (await Promise.all(lists)).flat();
    names.push(...collectionsOf(folders.filter((folder) => folder.includes(":"))));
    level = folders.filter(
      (folder) => /^[\w/-]+$/.test(folder) && !names.includes(folder.slice(0, -1)),
    );
    if (level.length > left) onPartial?.();
    level = level.slice(0, left);
  }
  return names;
}

/** Reads collections. Code that lacks an index removes its state, so an index that has only entries is incomplete. */
export async function loadCollections(
  connection: Connection,
  names: readonly string[],
  signal: AbortSignal,
): Promise<StoredCollection[]> {
  const collections = await readCollections(connection, names, { signal });
  return Promise.all(
    collections.map(async (collection, i) => {
      if (i >= maxFolders) return collection;
      const { name, indexes, isFirstVersion } = collection;
      const lists = ["unique", "index"].map((kind) =>
        listSubfolders({ connection, prefix: `${name}:${kind}/`, delimiter: "/", signal }, false),
      );
      const folders = (await Promise.all(lists)).flat();
      const listed = folders.map((folder) => [folder.slice(name.length + 1, -1), false] as const);
      return { name, isFirstVersion, indexes: new Map([...listed, ...indexes]) };
    }),
  );
}
