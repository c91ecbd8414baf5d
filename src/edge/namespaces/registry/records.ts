/** The bootstrap records of groups (routing/discovery/bootstrap.ts), which change together with their entries. */
import type { VersionedValue } from "../../../kv/result.ts";
import type { BootstrapRecord } from "../../../protocol/management.ts";
import type { Deadline } from "../../../base/deadline.ts";
import {
  type Deletion,
  deletionKeyOf,
  entryKeyOf,
  recordKeyOf,
} from "../../../base/registry-keys.ts";
import { type RegistryEntry, toEntry, toPut } from "./entries.ts";
import {
  foundBy,
  getMany,
  hasRevision,
  send,
  type StoredNote,
  toJsonPut,
  toNote,
  transact,
} from "./requests.ts";
import type { Group } from "../../../routing/group.ts";
import type { StoredRecord } from "../../../routing/creation/create-group.ts";

/**
 * Registers a new namespace together with its bootstrap record, unless it has one.
 *
 * @param mayBeListed whether to do so although the namespace has an entry, as those of release 0.3 and earlier have.
 * @returns the record that it has; "listed" if it only has an entry.
 */
export async function recordGroup(
  registry: Group,
  namespace: string,
  record: BootstrapRecord,
  mayBeListed: boolean,
  deadline: Deadline,
): Promise<"recorded" | "listed" | StoredRecord> {
  const key = recordKeyOf(namespace);
  const absentKeys = mayBeListed ? [key] : [key, entryKeyOf(namespace)];
  const { succeeded, results } = await transact(registry, "listed", deadline, {
    if: absentKeys.map((each) => ({ key: each, condition: { type: "absent" } })),
    then: [toJsonPut(key, record), toPut({ namespace, createdMs: Date.now() })],
    else: [{ type: "get", key }],
  });
  if (succeeded) return "recorded";
  const [read] = results;
  return read?.type === "get" && read.found !== null ? toRecord(read.found) : "listed";
}

/** The record of a group that an earlier release has created. No replica can bootstrap with it. */
const placeholderRecord: BootstrapRecord = { members: [], storages: [] };

/** Registers a deleted namespace that is about to be created again. Returns what the registry has kept of its name. */
export async function registerDeleted(
  registry: Group,
  namespace: string,
  deadline: Deadline,
  afterDeletion: number,
): Promise<Omit<StoredName, "entry">> {
  const key = recordKeyOf(namespace);
  const operations = [
    { type: "get", key },
    { type: "get", key: deletionKeyOf(namespace) },
    toPut({ namespace, createdMs: Date.now(), afterDeletion }),
  ] as const;
  const { results } = await transact(registry, "listed", deadline, {
    if: [{ key, condition: { type: "absent" } }],
    then: [...operations, toJsonPut(key, placeholderRecord)],
    else: operations,
  });
  const [record = null, deletion = null] = results.map(foundBy);
  return { record: record && toRecord(record), deletion: deletion && toNote(deletion) };
}

/** The keys that the registry has for a name. */
export interface StoredName {
  readonly entry: RegistryEntry | null;
  readonly record: StoredRecord | null;
  readonly deletion: StoredNote<Deletion> | null;
}

export async function readName(
  registry: Group,
  namespace: string,
  deadline: Deadline,
): Promise<StoredName> {
  const keys = [entryKeyOf, recordKeyOf, deletionKeyOf].map((keyOf) => keyOf(namespace));
  const { values } = await getMany(registry, keys, deadline);
  const [entry = null, record = null, deletion = null] = values;
  return {
    entry: entry && toEntry(entryKeyOf(namespace), entry),
    record: record && toRecord(record),
    deletion: deletion && toNote(deletion),
  };
}

/** Lets the registry remember a group without a record, before its entry is removed. */
export async function rememberGroup(
  registry: Group,
  namespace: string,
  deadline: Deadline,
): Promise<void> {
  const condition = { type: "absent" } as const;
  await send(
    registry,
    { ...toJsonPut(recordKeyOf(namespace), placeholderRecord), condition },
    deadline,
  );
}

const toRecord = ({ value, modRevision }: VersionedValue): StoredRecord => ({
  ...(JSON.parse(new TextDecoder().decode(value!)) as BootstrapRecord),
  revision: modRevision,
});

/**
 * Registers a namespace before its record is used again. A deletion leaves a record alone for a while after that.
 * Returns false if the record has been deleted.
 */
export async function registerAgain(
  registry: Group,
  namespace: string,
  { revision }: StoredRecord,
  deadline: Deadline,
): Promise<boolean> {
  const { succeeded } = await transact(registry, "listed", deadline, {
    if: [hasRevision(recordKeyOf(namespace), revision)],
    then: [toPut({ namespace, createdMs: Date.now() })],
    else: [],
  });
  return succeeded;
}

/** Removes the entry and the record of a namespace that has no group. Returns false if it was registered again. */
export async function forgetGroup(
  registry: Group,
  { namespace, revision }: RegistryEntry,
  deadline: Deadline,
): Promise<boolean> {
  const keys = [entryKeyOf(namespace), recordKeyOf(namespace)];
  const { succeeded } = await transact(registry, "unlisted", deadline, {
    if: [hasRevision(entryKeyOf(namespace), revision)],
    then: keys.map((key) => ({ type: "delete", key })),
    else: [],
  });
  return succeeded;
}
