/** Finds records by the value of a unique index. */
import type { Connection } from "../../client/connection.ts";
import {
  lookUp,
  type StoredCollection,
  uniqueEntryKey,
} from "../../structures/collection/inspect.ts";
import { encodeId } from "../../structures/keys.ts";

export interface IndexedRecord {
  readonly key: string;
  readonly index: string;
  /** The fields that have the value. Without the function of the index, nothing proves that its entry is current. */
  readonly fields: readonly string[];
}

export async function findRecords(
  connection: Connection,
  collections: readonly StoredCollection[],
  text: string,
  signal: AbortSignal,
): Promise<IndexedRecord[]> {
  const values = readingsOf(text);
  const tried = collections.flatMap(({ name, indexes }) =>
    [...indexes.keys()]
      .filter((index) => index.startsWith("unique/"))
      .flatMap((index) => values.map((value) => ({ name, index, value }))),
  );
  const entries = await Promise.all(
    tried.map(({ name, index, value }) => uniqueEntryKey(name, index, value)),
  );
  const hits = (await lookUp(connection, entries, { signal })).flatMap(({ value: id }, i) =>
    id ? { key: `${tried[i]!.name}/${encodeId(id)}`, index: tried[i]!.index } : [],
  );
  const records = await lookUp(
    connection,
    hits.map(({ key }) => key),
    { signal },
  );
  return records.flatMap(({ found, value = "" }, i) =>
    found ? { key: hits[i]!.key, index: hits[i]!.index, fields: fieldsWith(value, values) } : [],
  );
}

/** Returns what an index may hold for a text: the text, its lower case, a number, or the ms of an ISO date. */
function readingsOf(text: string): (string | number)[] {
  const trimmed = text.trim();
  const number = /^\d{4}-\d\d-\d\d/.test(trimmed) ? Date.parse(trimmed) : Number(trimmed || NaN);
  return [
    ...new Set([text, trimmed, trimmed.toLowerCase(), ...(Number.isNaN(number) ? [] : [number])]),
  ];
}

function fieldsWith(json: string, values: readonly (string | number)[]): string[] {
  const fields = new Set<string>();
  try {
    JSON.parse(json, (field, value: unknown) => {
      const isPart = typeof value === "string" || typeof value === "number";
      if (isPart && readingsOf(String(value)).some((each) => values.includes(each)))
        fields.add(field);
      return value;
    });
  } catch {
    // A value that is not JSON has no fields.
  }
  return [...fields];
}
