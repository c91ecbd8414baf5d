import type { KeyCount } from "../../admin/facts.ts";
import { formatCount } from "./format.ts";
import type { KeyChange } from "./tree.ts";

export type Total = KeyCount;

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
