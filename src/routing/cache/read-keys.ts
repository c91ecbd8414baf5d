import { isListed, transactionKeys } from "../../kv/command.ts";
import { allKeys, isInRange, type KeyRange } from "../../kv/key-range.ts";
import type { StateRead } from "../../protocol/client.ts";

/** The keys on which the result of a read depends. */
export type ReadKeys = ReadonlySet<string> | KeyRange;

export function keysOf(read: StateRead): ReadKeys {
  switch (read.type) {
    case "get":
      return new Set([read.key]);
    case "query":
      return read.if.some(isListed) ? allKeys : new Set(transactionKeys(read));
    case "list":
    case "count":
      return read.range;
    case "lease":
    case "retention":
      return allKeys;
  }
}

export const dependsOn = (keys: ReadKeys, key: string): boolean =>
  "from" in keys ? isInRange(key, keys) : keys.has(key);
