/**
 * Keeps held locks through a restore (U3). Their holders notice the restore only at their next renewal, so nobody else may get
 * these locks at once. The leader stages them just before the end of the restore, as if the restored file contained them.
 *
 * The lease alone keeps a lock closed, but `stageKeys` takes a lease only with a key. So a lock without a key borrows
 * another key of the restore, which the same command then stages again as it was.
 */
import type {
  EndPieceCommand,
  StagedKey,
  StagedLease,
  StageKeysCommand,
  TickCommand,
} from "../../kv/command.ts";
import { maxLeases } from "../../kv/leases.ts";
import { markerSuffix, tokenOfLease } from "../../kv/locks.ts";
import type { MachineState } from "../../kv/state-machine.ts";
import { minTtlMs } from "../../protocol/limits.ts";
import type { StateStorage } from "../ports.ts";
import { isLockKey } from "./lock-key.ts";

type Tables = Pick<StateStorage, "table" | "leases" | "restores">;

/** A command has keys of about this size, or one longer key, and perhaps a borrowed one. */
const maxCommandBytes = 512 * 1024;

/** All commands are in memory at once, so further locks are kept without their values. */
const maxKeptValueBytes = 16 * 1024 * 1024;

/** A search for the key of a lock, or for a key to borrow, ends after this many keys. */
const maxSearchedKeys = 10_000;

const noValue = { value: new Uint8Array(), contentType: null };

/** Returns the commands that must precede the end of a restore. No command of a client may be pending. */
export function commandsToKeepLocks(
  { session, requestId, floor }: EndPieceCommand,
  tables: Tables,
  state: MachineState,
  tick: TickCommand,
): StageKeysCommand[] {
  const restore = tables.restores.get();
  if (restore?.type !== "staging" || restore.session !== session) return [];
  const restored = new Map(restore.leases);
  let freeLeases = maxLeases - restored.size;
  let freeBytes = maxKeptValueBytes;
  const locks: StagedKey[] = [];
  const keyless: StagedLease[] = [];
  for (const id of tables.leases.listByPrefix("")) {
    const lease = heldLeaseOf(id, tables, state, tick);
    if (lease === null || (!restored.has(id) && freeLeases-- <= 0)) continue;
    const key = keyToKeep(id, tables);
    if (key !== null) {
      const { value, contentType } = tables.table.get(key)!;
      const fits = value.byteLength <= freeBytes;
      if (fits) freeBytes -= value.byteLength;
      locks.push({ key, ...(fits ? { value, contentType } : noValue), lease });
    } else if (!restored.has(id)) keyless.push(lease);
  }
  const batches = toBatches(locks);
  const borrowed = keyless.length === 0 ? null : (locks[0] ?? findKeyToBorrow(tables, restored));
  if (borrowed !== null) {
    const withKey = (lease: StagedLease): StagedKey => ({ key: borrowed.key, ...noValue, lease });
    for (const keys of toBatches(keyless.map(withKey))) batches.push([...keys, borrowed]);
  }
  return batches.map((keys, i) => ({
    type: "stageKeys",
    // A retry of the end can find other locks.
    requestId: `${requestId} locks ${state.sequence + i}`,
    floor,
    session,
    keys,
    progress: restore.progress,
  }));
}

/** Returns null unless a lease is that of a held lock. */
function heldLeaseOf(
  id: string,
  { leases }: Tables,
  state: MachineState,
  { nowMs, leaseGraceMs = 0 }: TickCommand,
): StagedLease | null {
  const token = tokenOfLease(id);
  if (token === null) return null;
  const isReleased = (leases.get(`${id}${markerSuffix}`)?.expiresMs ?? 0) > state.nowMs;
  const { ttlMs, expiresMs } = leases.get(id)!;
  const leftMs = Math.max(expiresMs - nowMs, Math.min(leaseGraceMs, ttlMs));
  if (isReleased || expiresMs <= state.nowMs || leftMs <= 0) return null;
  // Otherwise frequent restores would keep the lock of a dead holder for ever.
  const wasRestored = token < (state.restores?.at(-1)?.revision ?? 0);
  return { id, ttlMs: wasRestored ? Math.max(minTtlMs, Math.ceil(leftMs)) : ttlMs };
}

/** Returns the key of a lock. A restored value stays, unless it is the lock of an earlier holder. */
function keyToKeep(lease: string, { table, restores }: Tables): string | null {
  const key = table
    .listKeysOfLease(lease, maxSearchedKeys)
    .find((each) => isLockKey(each, table.get(each)!));
  if (key === undefined) return null;
  const staged = restores.getStaged(key);
  if (staged === null) return key;
  return staged.lease !== lease && nameOf(staged.lease) === nameOf(lease) ? key : null;
}

const nameOf = (lease: string | null): string | undefined => lease?.split(".")[0];

/** Returns a key of the restore as it was staged. A large value cannot be staged twice. */
function findKeyToBorrow(
  { restores }: Tables,
  ttls: ReadonlyMap<string, number>,
): StagedKey | null {
  const key = restores
    .listStaged(maxSearchedKeys)
    .find((each) => restores.getStaged(each)!.large === null);
  if (key === undefined) return null;
  const { value, contentType, metadata, expiresMs, lease } = restores.getStaged(key)!;
  return {
    key,
    value,
    contentType,
    ...(metadata !== null && { metadata }),
    ...(expiresMs !== null && { expiresMs }),
    ...(lease !== null && { lease: { id: lease, ttlMs: ttls.get(lease)! } }),
  };
}

function toBatches(keys: readonly StagedKey[]): StagedKey[][] {
  const batches: StagedKey[][] = [];
  let bytes = Infinity;
  for (const each of keys) {
    const size = 3 * each.key.length + each.value.byteLength + 512;
    if (bytes + size > maxCommandBytes) {
      batches.push([]);
      bytes = 0;
    }
    batches.at(-1)!.push(each);
    bytes += size;
  }
  return batches;
}
