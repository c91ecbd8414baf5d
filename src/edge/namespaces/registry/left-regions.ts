/** The regions that the store has left, and in which it places no new replica. */
import type { Deadline } from "../../deadline.ts";
import type { ReplicaGroupClient } from "../../group/calls/client.ts";
import { entryKeyOf, leftRegionsKey } from "../../group/discovery/registry-keys.ts";
import { type RegistryEntry, toEntry } from "./entries.ts";
import { getMany, readNote, saveNote, toNote } from "./requests.ts";

export const readLeftRegions = async (
  registry: ReplicaGroupClient,
  deadline: Deadline,
): Promise<readonly string[]> =>
  (await readNote<string[]>(registry, leftRegionsKey, deadline))?.value ?? [];

/** Adds a region to the left regions, or removes it. Returns all left regions. */
export async function setRegionLeft(
  registry: ReplicaGroupClient,
  region: string,
  isLeft: boolean,
  deadline: Deadline,
): Promise<readonly string[]> {
  for (;;) {
    const note = await readNote<string[]>(registry, leftRegionsKey, deadline);
    const before = note?.value ?? [];
    if (before.includes(region) === isLeft) return before;
    const after = isLeft
      ? [...before, region].toSorted()
      : before.filter((each) => each !== region);
    if ((await saveNote(registry, leftRegionsKey, after, deadline, note)) !== null) return after;
  }
}

/** Reads the entry of a namespace and the left regions with one request. */
export async function findEntryAndLeftRegions(
  registry: ReplicaGroupClient,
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
