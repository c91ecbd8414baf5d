import { QuorumKVError } from "../../client/error.ts";
import type { QuorumKV } from "../../client/quorumkv.ts";
import { digestOf, readEntries } from "./entries.ts";
import type { MigrationState, SentValue } from "./state.ts";
import type { MigrationTarget } from "./target.ts";

/**
 * Compares the state of an earlier run with the store, before another run relies on it.
 *
 * @returns false if the migration begins again, because the store does not have the values of that run, or they
 *   cannot be told from those of others.
 */
export async function resume(target: MigrationTarget, state: MigrationState): Promise<boolean> {
  const created = await target.readCreation();
  const { revision } = await target.kv.txn().commit();
  // Without a namespace, nothing was written before.
  if (!(state.created === created || state.created === null) || revision! < state.lastRevision) {
    state.beginAgain(created);
    return false;
  }
  const wasReceived = created !== null && (await hasReceived(target.kv, state.sentAs));
  state.endWrite(wasReceived ? await findWrite(target.kv, state.sent) : null, created);
  state.mayLackDeletions ||=
    !state.knowsKeys && state.lastRevision > 0 && revision! > state.lastRevision;
  return true;
}

/**
 * Returns whether the store has received a write, at most a day ago. Otherwise, equal values there are of others.
 *
 * @param sentAs the idempotency key of the write; undefined without one.
 */
async function hasReceived(kv: QuorumKV, sentAs: string | undefined): Promise<boolean> {
  if (sentAs === undefined) return false;
  try {
    // If the write still arrives later, the store rejects it.
    await kv.txn({ idempotencyKey: sentAs }).commit();
    return false;
  } catch (error) {
    const code = error instanceof QuorumKVError && error.code;
    if (code === "idempotency_key_reused" || code === "result_forgotten") return true;
    throw error;
  }
}

/** Returns the revision of a write that was interrupted; null if it was not applied. */
async function findWrite(kv: QuorumKV, sent: readonly SentValue[]): Promise<number | null> {
  const entries = await readEntries(
    kv,
    sent.map(([name]) => name),
  );
  const own = sent.flatMap(([name, digest]) => {
    const entry = entries.get(name);
    return entry !== undefined && digestOf(entry.value) === digest ? [entry.revision] : [];
  });
  // All keys of a write have the same revision.
  return own.length === 0 ? null : Math.min(...own);
}
