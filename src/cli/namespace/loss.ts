/** Finds out what a namespace holds, so that a command can say what it deletes and what remains. */
import type { Connection } from "../../client/connection.ts";
import { QuorumKVError } from "../../client/error.ts";
import { type BackupEntry, listBackups, meansNoBucket } from "../backup/source.ts";
import { countKeys, type KeyCount } from "../terminal/confirm.ts";
import type { Context } from "../context.ts";
import { formatKeys } from "../terminal/format.ts";

/** Returns the retention time of the history in seconds; null without a history. */
export async function readHistory(connection: Connection): Promise<number | null> {
  const request = { method: "GET", path: "/history", isWrite: false } as const;
  return (await connection.json<{ readonly keep: number | null }>(request, "keep")).keep;
}

/** Returns the backups of a namespace, the newest last; null if backups are not set up. */
export const readBackups = (connection: Connection): Promise<readonly BackupEntry[] | null> =>
  listBackups(connection).catch((error: unknown) => {
    if (meansNoBucket(error)) return null;
    throw error;
  });

/** The time in which a read for a warning is retried, in ms. */
const retryMs = 5000;

/**
 * Reads a fact for a warning. The command must also work if the token has no `read` permission, or if the read fails.
 */
export async function tryToRead<Fact>(
  context: Context,
  namespace: string,
  read: (connection: Connection) => Promise<Fact>,
): Promise<Fact | "unknown"> {
  try {
    return await read(context.connect(namespace, retryMs));
  } catch (error) {
    if (error instanceof QuorumKVError) return "unknown";
    throw error;
  }
}

/** Formats a warning with a list of losses, and a last line about the way back. */
export const formatLoss = (action: string, losses: readonly string[], remedy: string): string =>
  [`warning: ${action} deletes:`, ...losses.map((loss) => `  - ${loss}`), `  ${remedy}`].join("\n");

export const describeOwnKeys = (keys: KeyCount | "unknown"): string =>
  keys === "unknown" ? "all its keys" : `its ${formatKeys(keys.count)}`;

/** Formats a duration in seconds with the largest unit that is exact, like "24 h". */
export function formatRetention(seconds: number): string {
  if (seconds > 86_400 && seconds % 86_400 === 0) return `${seconds / 86_400} d`;
  if (seconds % 3600 === 0) return `${seconds / 3600} h`;
  return seconds % 60 === 0 ? `${seconds / 60} min` : `${seconds} s`;
}

export const formatBackups = (count: number): string =>
  count === 1 ? "1 backup" : `${count} backups`;

/** Says what the deletion of a namespace destroys, and returns its keys for a question. */
export async function warnOfDeletion(context: Context, namespace: string): Promise<string> {
  const [keys, history, backups] = await Promise.all([
    tryToRead(context, namespace, countKeys),
    tryToRead(context, namespace, readHistory),
    tryToRead(context, namespace, readBackups),
  ]);
  if (context.presence.exists(namespace) !== false) {
    const losses = [
      describeOwnKeys(keys),
      "its leases and locks",
      ...(history === null ? [] : [`its history${history === "unknown" ? ", if it has one" : ""}`]),
    ];
    const remedy = describeRemaining(backups, keys);
    await context.tell(formatLoss(`deleting the namespace ${namespace}`, losses, remedy));
  }
  return keys === "unknown" ? "all keys" : formatKeys(keys.count);
}

function describeRemaining(
  backups: readonly BackupEntry[] | null | "unknown",
  keys: KeyCount | "unknown",
): string {
  if (backups === "unknown") return "Its backups stay, if it has any. No new backup is made.";
  if (backups === null) return "Backups are not set up, so this cannot be undone.";
  const newest = backups.at(-1);
  if (newest === undefined) return "It has no backup, so this cannot be undone.";
  const stay = `Its ${formatBackups(backups.length)} ${backups.length === 1 ? "stays" : "stay"}.`;
  return keys !== "unknown" && keys.revision !== newest.revision
    ? `${stay} The newest, ${newest.id}, lacks the latest writes.`
    : `${stay} The newest is ${newest.id}.`;
}
