/** Sorts and sums the rows of the table of namespaces. */
import { isFull, type NamespaceStatus, reasonsWorstFirst } from "../../protocol/store-status.ts";

/** The number by which each column sorts; null if it is unknown. Rows with equal numbers are sorted by name. */
const sortValues = {
  Name: () => 0,
  Health: (row) => {
    const [worst] = row.attention;
    // Writes fail in a full namespace, so it ranks with those without a majority.
    if (isFull(row)) return reasonsWorstFirst.length;
    return worst === undefined
      ? 0
      : reasonsWorstFirst.length - reasonsWorstFirst.indexOf(worst.reason);
  },
  Keys: (row) => row.keys,
  Size: (row) => row.bytes,
  "Requests/s": (row) => row.requests_per_second,
  Replicas: (row) => row.replicas.length,
  Created: (row) => row.created,
} satisfies Record<string, (row: NamespaceStatus) => number | null>;

export type Column = keyof typeof sortValues;

export const columns = Object.keys(sortValues) as readonly Column[];

export interface Order {
  readonly column: Column;
  readonly isDescending: boolean;
}

/** Puts `tenant-9` before `tenant-10`. */
const names = new Intl.Collator("en", { numeric: true });

export function sortRows(
  rows: readonly NamespaceStatus[],
  { column, isDescending }: Order,
): NamespaceStatus[] {
  const sign = isDescending ? -1 : 1;
  const read: (row: NamespaceStatus) => number | null = sortValues[column];
  return rows.toSorted(
    (a, b) =>
      sign * ((read(a) ?? -1) - (read(b) ?? -1)) ||
      (column === "Name" ? sign : 1) * names.compare(a.name, b.name),
  );
}

export const needsAttention = (row: NamespaceStatus): boolean => row.attention.length > 0;

export interface Sum {
  readonly value: number;
  /** True if a row lacks its number, or has only a lower bound. */
  readonly isPartial: boolean;
}

export const sumOf = (rows: readonly NamespaceStatus[], field: "keys" | "bytes"): Sum => ({
  value: rows.reduce((sum, row) => sum + (row[field] ?? 0), 0),
  isPartial: rows.some((row) => (field === "keys" ? !row.keys_complete : row.bytes === null)),
});
