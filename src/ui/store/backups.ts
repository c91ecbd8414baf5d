import type { Connection } from "../../client/connection.ts";
import { createId } from "../../client/request.ts";
import { readJson } from "./read.ts";

export interface Backup {
  readonly id: string;
  /** Unix time. */
  readonly created: number;
  readonly revision: number;
  readonly count: number;
  readonly bytes: number;
  /** False for a scheduled backup. */
  readonly manual: boolean;
  /** True if it was made before the keys were replaced or deleted. */
  readonly safety: boolean;
  readonly before_rebuild?: true;
}

/** The time that the store may take to write or restore one file, in ms. */
const waitMs = 5 * 60_000;

const pathOf = (id: string): string => `/backups/${encodeURIComponent(id)}`;

/** Returns the newest first. */
export const listBackups = async (connection: Connection, signal: AbortSignal): Promise<Backup[]> =>
  (await readJson<{ backups: Backup[] }>(connection, "/backups", signal)).backups.toReversed();

/** Returns the namespaces that have backups, including deleted ones. */
export async function listBackedUp(root: Connection, signal: AbortSignal): Promise<string[]> {
  const { namespaces } = await readJson<{ namespaces: { name: string }[] }>(
    root,
    "/backups",
    signal,
  );
  return namespaces.map(({ name }) => name);
}

/** Writes a backup in parts, since one request cannot last long enough for a large namespace. */
export async function createBackup(connection: Connection, safety?: true): Promise<Backup> {
  const headers = { Prefer: "respond-async" };
  for (let path = "/backups", query = { safety }; ;) {
    const response = await connection.send({
      method: "POST",
      path,
      query,
      headers,
      isWrite: true,
      waitMs,
    });
    const backup = (await response.json()) as Backup;
    if (response.status !== 202) return backup;
    path = pathOf(backup.id);
    query = { safety: undefined };
  }
}

export async function deleteBackup(connection: Connection, id: string): Promise<void> {
  await connection.send({ method: "DELETE", path: pathOf(id), isWrite: true });
}

/** Replaces all keys of `target` in one step, once the store has read the last file of the backup. */
export async function restoreBackup(
  source: Connection,
  id: string,
  target: Connection,
): Promise<void> {
  const { namespace, files } = await readJson<{ namespace: string; files: unknown[] }>(
    source,
    pathOf(id),
  );
  const restore = createId();
  for (let piece = 1; piece <= files.length; piece++) {
    await target.send({
      method: "POST",
      path: "/import",
      query: { replace: true, restore, piece, backup: `${namespace}/${id}` },
      isWrite: true,
      // The store continues an interrupted piece.
      isIdempotent: true,
      waitMs,
    });
  }
}
