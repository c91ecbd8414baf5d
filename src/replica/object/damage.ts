/**
 * Tells storage that is wrong from storage that is unavailable. Only proof counts as _damage_: a wrong checksum, a row
 * that cannot be decoded, a missing row or table, or a page that SQLite cannot read. Limits, resets and overload
 * never do, because they hit healthy replicas too.
 */
import { storedDecoder } from "../../protocol/codec.ts";
import {
  isCorruptDatabase,
  isMemoryLimit,
  missingTableIn,
} from "../../protocol/platform-errors.ts";

/** The tables that a replica creates together, and never lacks afterwards. */
const permanentTables = /^(?:meta|raft|log|membership|machine|blocks|long_values|parts)$/;

export class DamagedStorage extends Error {
  override readonly name = "DamagedStorage";
}

/** True if an error proves that the storage of this replica is damaged. An error of a called object never does. */
export const isDamage = (error: unknown): error is Error =>
  error instanceof DamagedStorage ||
  isCorruptDatabase(error) ||
  permanentTables.test(missingTableIn(error) ?? "");

/** Checks stored data. Logs and the status show the message, so it must not contain keys or values. */
export function expectIntact(condition: boolean, message: string): asserts condition {
  if (!condition) throw new DamagedStorage(message);
}

/** Returns the row of a query for something that the replica has stored. */
export function expectRow<Row extends Record<string, SqlStorageValue>>(
  cursor: SqlStorageCursor<Row>,
  message: string,
): Row {
  const [row] = cursor.toArray();
  expectIntact(row !== undefined, message);
  return row;
}

export function fromStored<Value>(bytes: Uint8Array | ArrayBuffer): Value {
  try {
    return storedDecoder.decode(bytes) as Value;
  } catch (cause) {
    // The type of the error does not tell: truncated data causes a RangeError too.
    if (isMemoryLimit(cause)) throw cause;
    throw new DamagedStorage("a stored row is not valid MessagePack", { cause });
  }
}

export function fromStoredJson<Value>(text: string): Value {
  try {
    return JSON.parse(text) as Value;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    // The parser's error quotes the text, which can contain a key.
    throw new DamagedStorage("a stored row is not valid JSON");
  }
}
