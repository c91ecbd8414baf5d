/**
 * The registry lists the namespaces of the store, since Durable Objects cannot be listed. It is a
 * namespace itself, with one key for each. Requests for the data of an existing group never read it.
 *
 * A namespace is registered before it is created, and removed after it was deleted, so that none is
 * missing here. An interrupted creation leaves an entry without a namespace.
 *
 * This file has the entries. A second key has the bootstrap record of the group: see records.ts.
 */
import { type KeyRange, prefixRange } from "../../../kv/key-range.ts";
import type { ListItem } from "../../../protocol/client.ts";
import type { Deadline } from "../../../base/deadline.ts";
import { Problem } from "../../../base/problem.ts";
import { entryKeyOf, entryPrefix } from "../../../base/registry-keys.ts";
import { linearizable } from "../../../base/consistency.ts";
import type { RetryFields } from "../../../base/draft.ts";
import { roundOf, send, toJsonPut, write } from "./requests.ts";
import type { Group } from "../../../routing/group.ts";

export interface RegistryEntry {
  readonly namespace: string;
  /** The name that clients of Workers KV see. */
  readonly title: string;
  /** In ms since 1970; null if the namespace was created by release 0.1. */
  readonly createdMs: number | null;
  /** With `auto`, edges move replicas to the clients. */
  readonly placement: PlacementMode;
  /** The last replica that an edge has added by itself, and when, in ms since 1970. */
  readonly added?: { readonly id: string; readonly atMs: number } | undefined;
  /** Set while a deleted namespace is being created again: the revision of that deletion. */
  readonly afterDeletion?: number | undefined;
  /** Changes with the entry. */
  readonly revision: number;
}

export const placementModes = ["advise", "auto"] as const;
export type PlacementMode = (typeof placementModes)[number];

/** The keys of the namespaces that begin with `prefix`. */
export const entryRange = (prefix: string): KeyRange => prefixRange(`${entryPrefix}${prefix}`);

/** Registers a namespace that is about to be created. Throws a Problem if that fails. */
export async function register(
  registry: Group,
  namespace: string,
  deadline: Deadline,
): Promise<void> {
  const draft = toPut({ namespace, createdMs: Date.now() });
  await write(registry, "listed", draft, deadline);
}

/** Registers a namespace that exists. Returns false if it is registered. */
export async function registerExisting(
  registry: Group,
  namespace: string,
  deadline: Deadline,
  createdMs: number | null = null,
): Promise<boolean> {
  const condition = { type: "absent" } as const;
  const draft = { ...toPut({ namespace, createdMs }), condition };
  const { result } = await write(registry, "listed", draft, deadline);
  return result.type === "put";
}

/** Removes an entry. Returns false if the namespace was registered again since the entry was read. */
export async function unregister(
  registry: Group,
  { namespace, revision }: RegistryEntry,
  deadline: Deadline,
): Promise<boolean> {
  const draft = {
    type: "delete",
    key: entryKeyOf(namespace),
    condition: { type: "revision", revision },
  } as const;
  const { result } = await write(registry, "unlisted", draft, deadline);
  return result.type === "deleted";
}

/** Changes the title or the placement of a registered namespace. */
export async function updateEntry(
  registry: Group,
  namespace: string,
  changes: Partial<Pick<RegistryEntry, "title" | "placement">>,
  deadline: Deadline,
  retry: RetryFields = {},
): Promise<void> {
  for (let round = 0; ; round++) {
    const entry = await findEntry(registry, namespace, deadline);
    if (entry === null) break;
    const changed = { ...entry, ...changes };
    const isSame = changed.title === entry.title && changed.placement === entry.placement;
    // Without a recorded result, a late copy of the request would undo a later change.
    if (isSame && retry.requestId === undefined) return;
    if (await replaceEntry(registry, changed, deadline, roundOf(retry, round))) return;
  }
  const detail = `${namespace} was deleted or registered at the same time: look whether it exists, and try again`;
  throw new Problem("unavailable", detail);
}

/** Replaces an entry. Returns false if it was changed or removed since it was read. */
export async function replaceEntry(
  registry: Group,
  entry: RegistryEntry,
  deadline: Deadline,
  retry: RetryFields = {},
): Promise<boolean> {
  // Otherwise the namespace may be deleted meanwhile, and would be listed again.
  const condition = { type: "revision", revision: entry.revision } as const;
  const draft = { ...toPut(entry), condition, ...retry };
  const { result } = await write(registry, "entry", draft, deadline);
  return result.type === "put";
}

export async function findEntry(
  registry: Group,
  namespace: string,
  deadline: Deadline,
  consistency = linearizable,
): Promise<RegistryEntry | null> {
  const draft = { type: "get", key: entryKeyOf(namespace), metadataOnly: false } as const;
  const { result } = await send(registry, draft, deadline, consistency);
  return result.type === "value" ? toEntry(entryKeyOf(namespace), result) : null;
}

/** Leaves out what has its default. */
export function toPut({
  namespace,
  createdMs,
  title = namespace,
  placement = "advise",
  added,
  afterDeletion,
}: Pick<RegistryEntry, "namespace" | "createdMs"> & Partial<RegistryEntry>) {
  const stored = {
    createdMs,
    afterDeletion,
    ...(title === namespace ? {} : { title }),
    ...(placement === "advise" ? {} : { placement, added }),
  };
  return toJsonPut(entryKeyOf(namespace), stored);
}

export function toEntry(
  key: string,
  { value, modRevision }: Extract<ListItem, { type: "key" }>["found"],
): RegistryEntry {
  const namespace = key.slice(key.indexOf("/") + 1);
  const text = new TextDecoder().decode(value!);
  const stored = JSON.parse(text) as Partial<RegistryEntry>;
  const {
    createdMs = null,
    title = namespace,
    placement = "advise",
    added,
    afterDeletion,
  } = stored;
  return { namespace, title, createdMs, placement, added, afterDeletion, revision: modRevision };
}
