import type { Connection } from "../../client/connection.ts";
import type { JsonEntry } from "../../client/value.ts";
import { loadValue, saveValue } from "./keys.ts";
import { hasCode, readJson } from "./read.ts";

interface Page {
  readonly keys: (JsonEntry & { readonly name: string })[];
  readonly cursor: string | null;
  readonly revision: number;
}

/** The keys that are restored at the same time. */
const parallel = 10;

/**
 * Brings back the keys of an earlier state that have no value now, except those that have expired or had a lease.
 * Yields the number of restored keys so far.
 *
 * @param state a revision, or a time like "10m ago".
 */
export async function* restoreMissing(
  connection: Connection,
  prefix: string,
  state: string,
): AsyncGenerator<number> {
  let count = 0;
  let position: object | null = /^\d+$/.test(state) ? { revision: state } : { at: state };
  while (position !== null) {
    const query = { prefix, limit: 100, ...position };
    const response = await connection.send({ method: "GET", path: "/keys", query, isWrite: false });
    const { keys, cursor, revision } = (await response.json()) as Page;
    // The header has whole seconds.
    const now = (Date.parse(response.headers.get("Date") ?? "") || Date.now()) / 1000 + 1;
    // This list only saves requests. The condition of each write protects the present values.
    const range = { prefix, start: keys[0]?.name, limit: 200 };
    const present = await readJson<Page>(connection, "/keys", undefined, range);
    const missing = keys.filter(
      ({ name, lease, expires }) =>
        lease === null && (expires ?? now) >= now && !present.keys.some((key) => key.name === name),
    );
    const restore = async (key: Page["keys"][number]): Promise<void> => {
      const { name, expires, content_type: contentType } = key;
      const options = { maxBytes: Number.POSITIVE_INFINITY, revision };
      const { bytes, metadata } = (await loadValue(connection, name, options))!;
      const value = { bytes, metadata, contentType, ...(expires !== null && { expires }) };
      try {
        await saveValue(connection, name, value, 0);
        count++;
      } catch (error) {
        if (!hasCode(error, "precondition_failed")) throw error;
      }
    };
    while (missing.length > 0) {
      await Promise.all(missing.splice(0, parallel).map(restore));
      yield count;
    }
    position = cursor === null ? null : { cursor };
  }
}
