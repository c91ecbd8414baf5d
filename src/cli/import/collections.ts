import {
  collectionOf,
  collectionOfStates,
  maxLookups,
} from "../../structures/collection/inspect.ts";
import { findIndexed, warnOfIndexes } from "../namespace/collections.ts";
import type { Context } from "../context.ts";
import type { ImportLine } from "./lines.ts";

/** Notes the collections that the keys of a file can belong to. */
export class ImportedCollections {
  readonly #names = new Set<string>();
  /** The collections whose indexes are in the file. */
  readonly #whole = new Set<string>();

  async *observe(lines: AsyncIterable<ImportLine>): AsyncGenerator<ImportLine> {
    for await (const line of lines) {
      // Parsing each value would slow the import. In a collection's name, JSON writers escape only slashes.
      const key = /"key"\s*:\s*"([^"]*)/.exec(line.text)?.[1]?.replaceAll("\\/", "/") ?? "";
      note(this.#names, collectionOf(key));
      note(this.#whole, collectionOfStates(key));
      yield line;
    }
  }

  /** Call it after the import. A collection that the import has created with its indexes needs no repair. */
  async warn(context: Context, isImported: boolean): Promise<void> {
    const names = [...new Set([...this.#whole, ...this.#names])];
    for (const { name, isFirstVersion } of await findIndexed(context, names, "linearizable")) {
      const isCreated = isImported && isFirstVersion && this.#whole.has(name);
      if (!isCreated) await warnOfIndexes(context, "import", name);
    }
  }
}

function note(names: Set<string>, name: string | undefined): void {
  // A copy, because a substring would keep its whole line in memory.
  if (name !== undefined && names.size < maxLookups && !names.has(name))
    names.add(structuredClone(name));
}
