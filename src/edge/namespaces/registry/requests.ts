/** Reads and writes the keys of the registry. The other files in this folder know what they mean. */
import type { Condition, KeyCondition } from "../../../kv/condition.ts";
import type { OperationResult, TransactionResult, VersionedValue } from "../../../kv/result.ts";
import type { TransactionSpec } from "../../../kv/transaction.ts";
import type { Deadline } from "../../../base/deadline.ts";
import type { Effect } from "../../../base/effects.ts";
import { Problem } from "../../../base/problem.ts";
import type { RequestDraft, RetryFields, WriteDraft } from "../../../base/draft.ts";
import {
  type Executed,
  isOlderMembers,
  refusedProblem,
  type ResultOf,
} from "../../../base/result.ts";
import { linearizable } from "../../../base/consistency.ts";
import { isFloorRefusal, stepOf } from "../../request/retry.ts";
import type { Group } from "../../../routing/group.ts";

/**
 * Returns the fields for a conditional write that a client's request repeats until its condition holds. All attempts of the
 * request get the same result in each round, so only one round takes effect. A client knows no sequence number of the registry.
 */
export function roundOf(retry: RetryFields, round: number): RetryFields {
  const { seenSequence: _, floor, ...fields } = stepOf(retry, round);
  return floor === undefined || fields.notBeforeMs === undefined ? fields : { ...fields, floor: 0 };
}

export const hasRevision = (key: string, revision: number): KeyCondition => ({
  key,
  condition: { type: "revision", revision },
});

export async function transact(
  registry: Group,
  effect: Effect,
  deadline: Deadline,
  transaction: TransactionSpec,
): Promise<TransactionResult> {
  const { result } = await write(
    registry,
    effect,
    { type: "transaction", ...transaction },
    deadline,
  );
  if (result.type === "refused") throw refusedProblem(result, {});
  return result;
}

export async function getMany(
  registry: Group,
  keys: readonly string[],
  deadline: Deadline,
  consistency = linearizable,
): Promise<{ readonly values: readonly (VersionedValue | null)[]; readonly revision: number }> {
  const then = keys.map((key) => ({ type: "get", key }) as const);
  const draft = { type: "query", if: [], then, else: [] } as const;
  const { result, revision } = await send(registry, draft, deadline, consistency);
  return { values: result.results.map(foundBy), revision };
}

/** Returns null for an absent key, and for a value that was replaced before the transaction's retry. */
export const foundBy = (result: OperationResult): VersionedValue | null =>
  result.type === "get" ? result.found : null;

export const toJsonPut = (key: string, value: object) =>
  ({
    type: "put",
    key,
    value: new TextEncoder().encode(JSON.stringify(value)),
    contentType: "application/json",
  }) as const;

/** Sends a request that changes nothing that clients can see. */
export const send = <Draft extends RequestDraft>(
  registry: Group,
  draft: Draft,
  deadline: Deadline,
  consistency = linearizable,
): Promise<Executed<ResultOf<Draft>>> =>
  orUnavailable(registry, registry.execute(draft, { deadline, consistency }));

/** Sends a write that has `effect` if its conditions hold, or if its other branch stores a key. */
export function write<Draft extends WriteDraft>(
  registry: Group,
  effect: Effect,
  draft: Draft,
  deadline: Deadline,
): Promise<Executed<ResultOf<Draft>>> {
  const hasEffect = ({ result }: Executed): boolean =>
    result.type === "transaction"
      ? result.succeeded || result.results.some(({ type }) => type === "put")
      : result.type !== "mismatch";
  const writing = registry.execute(draft, { deadline });
  return orUnavailable(registry, registry.request.effects.track(effect, writing, hasEffect));
}

/** @throws Problem `unavailable`, also if an entry may have changed. The effects of the request record that. */
export async function orUnavailable<Result>(
  registry: Group,
  sending: Promise<Result>,
): Promise<Result> {
  try {
    return await sending;
  } catch (error) {
    // The client would take the registry's sequence number for that of its namespace.
    if (isFloorRefusal(error)) throw new Problem(error.code, error.message);
    // The rights of the client may have ended.
    if (!(error instanceof Problem) || error.status < 500 || isOlderMembers(error)) throw error;
    const { namespace } = registry;
    const detail = `the registry of namespaces is not available; nothing was changed; see /v1/ns/${namespace}/cluster`;
    throw new Problem("unavailable", detail);
  }
}

/** A JSON value that another part of the Worker keeps in the registry, such as the position of the backups. */
export interface StoredNote<Value> {
  readonly value: Value;
  readonly revision: number;
}

export async function readNote<Value>(
  registry: Group,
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

/** The condition that a note is as it was read. */
export const isUnchanged = (note: StoredNote<unknown> | null): Condition =>
  note ? { type: "revision", revision: note.revision } : { type: "absent" };

/**
 * @param value null deletes the note.
 * @param expected the note as it was read, or null if there was none: nothing is saved if it has changed since.
 * @param ttlMs left out for a note that does not expire.
 * @returns the revision of the write; null if the note has changed.
 */
export async function saveNote(
  registry: Group,
  key: string,
  value: object | null,
  deadline: Deadline,
  expected?: StoredNote<unknown> | null,
  ttlMs?: number,
): Promise<number | null> {
  const expiring = ttlMs === undefined ? {} : ({ expiry: { type: "ttl", ttlMs } } as const);
  const draft =
    value === null ? ({ type: "delete", key } as const) : { ...toJsonPut(key, value), ...expiring };
  const conditional =
    expected === undefined ? draft : { ...draft, condition: isUnchanged(expected) };
  const { result } = await registry.execute(conditional, { deadline });
  return result.type === "put" || result.type === "deleted" ? result.revision : null;
}
