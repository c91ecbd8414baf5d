/**
 * The _seal_ of a row of `machine` has the checksums of that row, and the key sums (key-sum.ts) of its checkpoint.
 *
 * A row of its own would be billed, and release 0.7 cannot write a table with another column. So the seal follows the JSON
 * in the column `retention`, as whitespace: each of JSON's four whitespace characters is a digit. Release 0.7 parses
 * the column as before, and drops the seal whenever it writes or sends the row (docs/internals/replica-rules.md, V3).
 *
 * Only an erasure by release 0.7 changes a row and keeps its seal: it rewrites `changes`, with the shortest header
 * of an array. Sealed changes have the longest header, and their checksum applies only while they have it.
 *
 * The seal has no version. The previous release computes it again and compares the whole column, so it would take any further
 * number for damage, as it would another formula for a checksum or the key sum. A rollback would put all replicas in quarantine.
 */
import type { MachineState } from "../../../kv/state-machine.ts";
import { joinArrays, toBytes } from "../../../protocol/codec.ts";
import { checksumOf, checksumOfText } from "../checksum.ts";
import { expectIntact, fromStored } from "../../object/damage.ts";
import type { ApplyBatch } from "../snapshots/chunk.ts";

/** The key sums of the present and of the staged keys; null for an unknown one. */
export type KeySums = readonly [present: number | null, staged: number | null];

export const unknownSums: KeySums = [null, null];

/** The columns of a row besides its records and changes. */
export type Counters = Omit<MachineState, "retention" | "deletedAt" | "restores"> & {
  retention: string | null;
};

interface Seal {
  readonly records: number;
  readonly changes: number;
  readonly sums: KeySums;
}

const digits = " \t\n\r";

/** A number has 32 bits, and one more digit for the value that stands for null. */
const numberLength = 17;
const none = 2 ** 32;

/** The first byte of an array whose length has 32 bits. */
const longestHeader = 0xdd;

function toWhitespace(number: number | null): string {
  const text = (number ?? none).toString(4).padStart(numberLength, "0");
  return Array.from(text, (digit) => digits[Number(digit)]).join("");
}

function numberAt(whitespace: string, place: number): number | null {
  let number = 0;
  for (const digit of whitespace.slice(place * numberLength, (place + 1) * numberLength))
    number = 4 * number + digits.indexOf(digit);
  return number === none ? null : number;
}

/** Returns the column `retention` with a seal. Its last number is the checksum of the counters and of the seal itself. */
function withSeal(counters: Counters, { records, changes, sums }: Seal): string {
  const { appliedIndex, revision, sequence, hash, nowMs, retention } = counters;
  const json = (retention ?? "null").trimEnd();
  const text = json + [records, changes, ...sums].map(toWhitespace).join("");
  const checksum = checksumOfText([appliedIndex, revision, sequence, hash, nowMs, text].join());
  return text + toWhitespace(checksum);
}

/** Verifies the counters of a row, and returns its seal; null if an earlier release has written the row. */
export function readSeal(counters: Counters): Seal | null {
  const { retention } = counters;
  const whitespace = retention?.slice(retention.trimEnd().length) ?? "";
  if (whitespace === "") return null;
  const at = (place: number): number | null => numberAt(whitespace, place);
  const seal: Seal = { records: at(0)!, changes: at(1)!, sums: [at(2), at(3)] };
  expectIntact(withSeal(counters, seal) === retention, "a checkpoint has wrong counters");
  return seal;
}

/** Returns the values of all columns of a sealed row. */
export function toColumnValues(batch: ApplyBatch, sums: KeySums): SqlStorageValue[] {
  const { state, records } = batch;
  const { appliedIndex, revision, sequence, hash, nowMs } = state;
  const changes = batch.changes && withLongestHeader(batch.changes);
  const seal = { records: checksumOf(records), changes: changes ? checksumOf(changes) : 0, sums };
  const retention = withSeal({ ...state, retention: JSON.stringify(state.retention) }, seal);
  return [
    appliedIndex,
    revision,
    sequence,
    hash,
    records as never,
    nowMs,
    changes as never,
    retention,
  ];
}

/** Returns the columns of a row that gets other changes. */
export function replaceChanges(
  row: Counters,
  packed: Uint8Array,
): readonly [changes: Uint8Array, retention: string | null] {
  const seal = readSeal(row);
  if (seal === null) return [packed, row.retention];
  const changes = withLongestHeader(packed);
  return [changes, withSeal(row, { ...seal, changes: checksumOf(changes) })];
}

const withLongestHeader = (array: Uint8Array): Uint8Array =>
  array[0] === longestHeader ? array : joinArrays(array, toBytes([]));

type Column = "records" | "changes";

/** Verifies the checksum of a column. Returns false if the column has none. */
function verifyColumn(row: Counters, column: Column, bytes: Uint8Array): boolean {
  const seal = readSeal(row);
  if (seal === null || (column === "changes" && bytes[0] !== longestHeader)) return false;
  expectIntact(seal[column] === checksumOf(bytes), `a checkpoint has wrong ${column}`);
  return true;
}

export function decodeColumn<Item>(row: Counters, column: Column, data: ArrayBuffer): Item[] {
  verifyColumn(row, column, new Uint8Array(data));
  return fromStored(data);
}

/** Returns the bytes of a column for another row or replica. Without a checksum they must at least be decodable. */
export function copyColumn(row: Counters, column: Column, data: ArrayBuffer): Uint8Array {
  const bytes = new Uint8Array(data);
  if (!verifyColumn(row, column, bytes)) fromStored(bytes);
  return bytes;
}
