/**
 * Keeps held locks through a restore (U3). Their holders notice the restore only at their next renewal, so nobody else may get
 * these locks at once. The leader stages them just before the end of the restore, as if the restored file contained them.
 */
import type {
  EndPieceCommand,
  StagedKey,
  StageKeysCommand,
  TickCommand,
} from "../../kv/command.ts";
import { tokenOfLease } from "../../kv/locks.ts";
import type { MachineState } from "../../kv/state-machine.ts";
import { minTtlMs } from "../../protocol/limits.ts";
import type { StateStorage } from "../ports.ts";

type Tables = Pick<StateStorage, "table" | "leases" | "restores">;

/** These two limits keep an entry below 1 MiB. A lock with a longer value is kept without it. */
const maxLocksPerCommand = 100;
const maxKeptValueBytes = 4096;

/** The key of a lock is searched among this many keys of its lease. */
const maxSearchedKeys = 10_000;

/** Returns the commands that must precede the end of a restore. No command of a client may be pending. */
export function commandsToKeepLocks(
  { session, requestId, floor }: EndPieceCommand,
  tables: Tables,
  state: MachineState,
  tick: TickCommand,
): StageKeysCommand[] {
  const restore = tables.restores.get();
  if (restore?.type !== "staging" || restore.session !== session) return [];
  const locks = tables.leases
    .listByPrefix("")
    .flatMap((lease) => keptLockOf(lease, tables, state, tick) ?? []);
  return Array.from({ length: Math.ceil(locks.length / maxLocksPerCommand) }, (_, i) => ({
    type: "stageKeys",
    // A retry of the end can find other locks.
    requestId: `${requestId} locks ${state.sequence + i}`,
    floor,
    session,
    keys: locks.slice(i * maxLocksPerCommand, (i + 1) * maxLocksPerCommand),
    progress: restore.progress,
  }));
}

/** Returns null unless a lease is that of a held lock, which the restore would free. */
function keptLockOf(
  id: string,
  { table, leases, restores }: Tables,
  state: MachineState,
  { nowMs, leaseGraceMs = 0 }: TickCommand,
): StagedKey | null {
  const token = tokenOfLease(id);
  if (token === null) return null;
  const { ttlMs, expiresMs } = leases.get(id)!;
  const leftMs = Math.max(expiresMs - nowMs, Math.min(leaseGraceMs, ttlMs));
  if (expiresMs <= state.nowMs || leftMs <= 0) return null;
  const keys = table.listKeysOfLease(id, maxSearchedKeys);
  const byRevision = Map.groupBy<number | undefined, string>(
    keys,
    (each) => table.get(each)!.createRevision,
  );
  // An earlier restore has given the key another revision than the token.
  const found = byRevision.get(token) ?? byRevision.get(state.restores?.at(-1)?.revision);
  const key = found?.length === 1 ? found[0] : undefined;
  if (key === undefined) return null;
  const staged = restores.getStaged(key);
  // A restored value stays, unless it is the lock of an earlier holder.
  if (staged !== null && (staged.lease === id || nameOf(staged.lease) !== nameOf(id))) return null;
  const { value, contentType, createRevision } = table.get(key)!;
  return {
    key,
    ...(value.byteLength > maxKeptValueBytes
      ? { value: new Uint8Array(), contentType: null }
      : { value, contentType }),
    // Otherwise frequent restores would keep the lock of a dead holder for ever.
    lease: { id, ttlMs: createRevision === token ? ttlMs : Math.max(minTtlMs, Math.ceil(leftMs)) },
  };
}

const nameOf = (lease: string | null): string | undefined => lease?.split(".")[0];
