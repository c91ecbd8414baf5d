/**
 * A _filter_ tells that a part of a block has no entry of a key, so that a lookup need not read the part. It has a hash of 16
 * bits for each entry. Filters are only in memory, so no other release can leave an outdated one.
 */

import { mix } from "../checksum.ts";
import type { Entries, Name } from "./entries.ts";
import { keyLengthOf } from "./versions.ts";

/** A text with a character for each hash. A typed array would take several times the memory. */
export type KeyFilter = string;

export function filterOf(entries: Entries): KeyFilter {
  const { data, length } = entries;
  const hashes: number[] = [];
  for (let index = 0; index < length; index++) {
    const start = entries.startOf(index) + 2;
    const end = start + keyLengthOf(256 * data[start - 2]! + data[start - 1]!);
    let hash = 1;
    for (let i = start; i < end; i++) hash = mix(hash, data[i]!);
    hashes.push(hash);
  }
  return String.fromCharCode(...hashes);
}

/** False only if the part has no entry with the key of the name. */
export function mayHave(filter: KeyFilter, name: Name): boolean {
  let hash = 1;
  for (let i = 0, end = keyLengthOf(name.length); i < end; i++)
    hash = mix(hash, name.charCodeAt(i));
  return filter.includes(String.fromCharCode(hash));
}
