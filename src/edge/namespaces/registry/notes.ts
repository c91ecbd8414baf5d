/** Reads and saves the JSON values that other parts of the Worker keep in the registry. */
import type { VersionedValue } from "../../../kv/result.ts";
import type { Deadline } from "../../deadline.ts";
import { execute } from "../../group/execute.ts";
import type { ReplicaGroupClient } from "../../group/calls/client.ts";
import { linearizable } from "../../request/consistency.ts";
import { send, toJsonPut } from "./requests.ts";

/** A JSON value that another part of the Worker keeps in the registry, such as the position of the backups. */
export interface StoredNote<Value> {
  readonly value: Value;
  readonly revision: number;
}

export async function readNote<Value>(
  registry: ReplicaGroupClient,
  key: string,
  deadline: Deadline,
  consistency = linearizable,
): Promise<StoredNote<Value> | null> {
  const draft = { type: "get", key, metadataOnly: false } as const;
  const { result } = await send(registry, draft, deadline, consistency);
  return result.type === "value" ? toNote(result) : null;
}

export const toNote = <Value>({ value, modRevision }: VersionedValue): StoredNote<Value> => ({
  value: JSON.parse(new TextDecoder().decode(value!)) as Value,
  revision: modRevision,
});

/**
 * @param value null deletes the note.
 * @param expected the note as it was read, or null if there was none: nothing is saved if it has changed since.
 * @param ttlMs left out for a note that does not expire.
 * @returns false if it has changed.
 */
export async function saveNote(
  registry: ReplicaGroupClient,
  key: string,
  value: object | null,
  deadline: Deadline,
  expected?: StoredNote<unknown> | null,
  ttlMs?: number,
): Promise<boolean> {
  const expiring = ttlMs === undefined ? {} : ({ expiry: { type: "ttl", ttlMs } } as const);
  const draft =
    value === null ? ({ type: "delete", key } as const) : { ...toJsonPut(key, value), ...expiring };
  const condition = expected
    ? ({ type: "revision", revision: expected.revision } as const)
    : ({ type: "absent" } as const);
  const conditional = expected === undefined ? draft : { ...draft, condition };
  return (await execute(registry, conditional, { deadline })).result.type !== "mismatch";
}
