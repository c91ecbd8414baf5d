/** Lists the entries of the registry, in pages. */
import {
  compareKeys,
  intersection,
  isInRange,
  type KeyRange,
  nextKey,
  prefixRange,
} from "../../../kv/key-range.ts";
import { maxListKeys } from "../../../protocol/limits.ts";
import type { NamespaceSet } from "../../../protocol/namespace-set.ts";
import { Deadline } from "../../../base/deadline.ts";
import { entryKeyOf, entryPrefix, recordKeyOf, recordPrefix } from "../../../base/registry-keys.ts";
import { type Consistency, linearizable } from "../../../base/consistency.ts";
import { entryRange, type RegistryEntry, toEntry } from "./entries.ts";
import { getMany, send } from "./requests.ts";
import type { Group } from "../../../routing/group.ts";

export interface RegistryPage {
  /** In the order of their names. */
  readonly entries: readonly RegistryEntry[];
  /** The rest of the range; null if there are no more entries. */
  readonly rest: KeyRange | null;
  /** The revision of the registry that the page shows. It also rises when the registry is rebuilt. */
  readonly revision: number;
}

/**
 * Reads the first entries of a range. In a range of records, it returns an entry with default values for each.
 *
 * @param visible the only namespaces to list; null for all.
 */
export async function listEntries(
  registry: Group,
  visible: NamespaceSet | null,
  range: KeyRange,
  limit: number,
  deadline: Deadline,
  consistency = linearizable,
): Promise<RegistryPage> {
  if (visible !== null)
    return listEntriesAmong(registry, visible, range, limit, deadline, consistency);
  const draft = {
    type: "list",
    range,
    order: "ascending",
    fold: null,
    limit,
    values: true,
  } as const;
  const { result, revision } = await send(registry, draft, deadline, consistency);
  const entries = result.items.flatMap((item) =>
    item.type === "key" ? [toEntry(item.key, item.found)] : [],
  );
  return { entries, rest: result.rest, revision };
}

/** Like `listEntries`, but includes the deleted namespaces, of which only the record is left. */
export async function listGroups(
  ...[registry, visible, range, limit, ...options]: Parameters<typeof listEntries>
): Promise<RegistryPage> {
  // A record outlasts its entry, so this order misses no namespace that is deleted between the two reads.
  const listed = await listEntries(registry, visible, range, limit, ...options);
  const toRecordKey = (key: string): string => key.replace(/^ns/, "group");
  const records = intersection(prefixRange(recordPrefix), {
    from: toRecordKey(range.from),
    to: range.to && toRecordKey(range.to),
  });
  const recorded = await listEntries(registry, visible, records, limit, ...options);
  const byName = new Map(
    [...recorded.entries, ...listed.entries].map((each) => [each.namespace, each]),
  );
  const all = [...byName.values()].toSorted((a, b) => compareKeys(a.namespace, b.namespace));
  // The page ends where either list has ended, or at the limit.
  const [end] = [
    listed.rest?.from,
    recorded.rest?.from.replace(recordPrefix, entryPrefix),
    all[limit] && entryKeyOf(all[limit].namespace),
  ]
    .filter((key) => key !== undefined)
    .toSorted(compareKeys);
  const rest = end === undefined ? null : { ...range, from: end };
  return {
    entries: all.filter(
      ({ namespace }) => rest === null || !isInRange(entryKeyOf(namespace), rest),
    ),
    rest,
    revision: listed.revision,
  };
}

/**
 * The last complete list of an isolate, if it had several pages. The API of Workers KV needs the whole list for each
 * of its own pages, because it counts the namespaces and sorts them by title.
 */
const isolateLists = new WeakMap<WeakKey, Omit<RegistryPage, "rest">>();

/**
 * Reads all entries, with one call for each 1,000. If the registry has not changed since this isolate last did so, one
 * call for a single entry is enough.
 *
 * @param timeoutMs the time for each page.
 */
export async function listAllEntries(
  registry: Group,
  visible: NamespaceSet | null,
  timeoutMs: number,
): Promise<readonly RegistryEntry[]> {
  const read = (range: KeyRange, limit: number): Promise<RegistryPage> =>
    listEntries(registry, visible, range, limit, new Deadline(timeoutMs));
  const known = visible === null ? isolateLists.get(registry.cacheKey) : undefined;
  if (known !== undefined && (await read(entryRange(""), 1)).revision === known.revision)
    return known.entries;
  const first = await read(entryRange(""), maxListKeys);
  const entries = [...first.entries];
  for (let { rest } = first; rest !== null;) {
    const page = await read(rest, maxListKeys);
    entries.push(...page.entries);
    ({ rest } = page);
  }
  if (visible !== null) return entries;
  // After a change between two pages, the registry never has the revision of the first one again.
  if (first.rest === null) isolateLists.delete(registry.cacheKey);
  else isolateLists.set(registry.cacheKey, { entries, revision: first.revision });
  return entries;
}

/** Reads only the entries of these names and prefixes: one call for the names, and about one for each prefix. */
async function listEntriesAmong(
  registry: Group,
  visible: NamespaceSet,
  range: KeyRange,
  limit: number,
  deadline: Deadline,
  consistency: Consistency,
): Promise<RegistryPage> {
  const keyOf = range.from.startsWith(recordPrefix) ? recordKeyOf : entryKeyOf;
  const keys = visible.names
    .map(keyOf)
    .filter((key) => isInRange(key, range))
    .toSorted(compareKeys);
  const { values, revision } = await getMany(registry, keys, deadline, consistency);
  const named = values.flatMap((found, i) => (found === null ? [] : [toEntry(keys[i]!, found)]));
  // One entry beyond the limit shows that the list continues.
  const prefixed: RegistryEntry[] = [];
  for (const prefix of visible.prefixes) {
    let rest: KeyRange | null = intersection(range, prefixRange(keyOf(prefix)));
    while (rest !== null && isInRange(rest.from, rest) && prefixed.length <= limit) {
      const count = Math.min(limit + 1 - prefixed.length, maxListKeys);
      const page: RegistryPage = await listEntries(
        registry,
        null,
        rest,
        count,
        deadline,
        consistency,
      );
      prefixed.push(...page.entries.filter(({ namespace }) => visible.has(namespace)));
      ({ rest } = page);
    }
  }
  const all = [...named, ...prefixed].toSorted((a, b) => compareKeys(a.namespace, b.namespace));
  const entries = all.slice(0, limit);
  const last = entries.at(-1);
  const isComplete = last === undefined || entries.length === all.length;
  return {
    entries,
    rest: isComplete ? null : { ...range, from: nextKey(keyOf(last.namespace)) },
    revision,
  };
}
