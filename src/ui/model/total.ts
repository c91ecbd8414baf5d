import { formatCount } from "./format.ts";
import type { KeyChange } from "./tree.ts";

/** The number of keys with a prefix. */
export interface Total {
  readonly count: number;
  /** False if there are more keys than were counted. */
  readonly isComplete: boolean;
  /** The revision at which the store has counted. */
  readonly revision: number;
}

export interface CountedChange extends Pick<KeyChange, "type" | "key" | "revision"> {
  /** True if the change has created the key. */
  readonly isNew: boolean;
}

/** Adds the keys that were created since the count, and subtracts the deleted ones. Pass each change once. */
export function updateTotal(
  total: Total,
  prefix: string,
  changes: readonly CountedChange[],
): Total {
  let { count } = total;
  for (const { type, key, revision, isNew } of changes) {
    if (revision > total.revision && key.startsWith(prefix)) {
      count += type === "put" ? Number(isNew) : -1;
    }
  }
  return { ...total, count };
}

export const formatTotal = ({ count, isComplete }: Total): string =>
  `${isComplete ? "" : "more than "}${formatCount(count, "key")}`;
