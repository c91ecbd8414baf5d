/** The regions that the store has left, and in which it places no new replica. */
import type { Deadline } from "../../../base/deadline.ts";
import { entryKeyOf, leftRegionsKey } from "../../../base/registry-keys.ts";
import type { RetryFields } from "../../../base/draft.ts";
import { type RegistryEntry, toEntry } from "./entries.ts";
import { getMany, isUnchanged, readNote, roundOf, toJsonPut, toNote } from "./requests.ts";
import type { Group } from "../../../routing/group.ts";

export const readLeftRegions = async (
  registry: Group,
  deadline: Deadline,
): Promise<readonly string[]> =>
  (await readNote<string[]>(registry, leftRegionsKey, deadline))?.value ?? [];

/** Adds a region to the left regions, or removes it. Returns all left regions. */
export async function setRegionLeft(
  registry: Group,
  region: string,
  isLeft: boolean,
  deadline: Deadline,
  retry: RetryFields,
): Promise<readonly string[]> {
  for (let round = 0; ; round++) {
    const note = await readNote<string[]>(registry, leftRegionsKey, deadline);
    const before = note?.value ?? [];
    // Without a recorded result, a late copy of the request would undo a later change.
    if (before.includes(region) === isLeft && retry.requestId === undefined) return before;
    const others = before.filter((each) => each !== region);
    const after = isLeft ? [...others, region].toSorted() : others;
    const put = { ...toJsonPut(leftRegionsKey, after), condition: isUnchanged(note) };
    const { result } = await registry.execute({ ...put, ...roundOf(retry, round) }, { deadline });
    // An older revision is the result of an earlier attempt.
    if (result.type === "put") return result.revision > (note?.revision ?? 0) ? after : before;
  }
}

/** Reads the entry of a namespace and the left regions with one request. */
export async function findEntryAndLeftRegions(
  registry: Group,
  namespace: string,
  deadline: Deadline,
): Promise<{ readonly entry: RegistryEntry | null; readonly leftRegions: readonly string[] }> {
  const key = entryKeyOf(namespace);
  const [entry, note] = (await getMany(registry, [key, leftRegionsKey], deadline)).values;
  return {
    entry: entry ? toEntry(key, entry) : null,
    leftRegions: note ? toNote<string[]>(note).value : [],
  };
}
