import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatCount } from "../model/format.ts";
import { allows } from "../model/scope.ts";
import { formatTotal } from "../model/total.ts";
import { useApp } from "../parts/context.ts";
import { useLoad, useSettled } from "../parts/hooks.ts";
import { Checkbox } from "../parts/inputs.tsx";
import { Loading } from "../parts/loading.tsx";
import { type Backup, createBackup, listBackups } from "../store/backups.ts";
import { countKeys, loadHistory } from "../store/keys.ts";
import { hasCode } from "../store/read.ts";

/** A backup that was made before the keys of a namespace were replaced or deleted. */
export interface SafetyBackup {
  readonly namespace: string;
  readonly backup: Backup;
}

export interface Losses {
  /** Lists what will be lost, and offers a safety backup. */
  readonly notice: VNode;
  /** False until `notice` describes the namespace. */
  readonly isReady: boolean;
  /** Makes the safety backup. Returns null if none is wanted or possible; throws if it fails. */
  readonly backUp: () => Promise<SafetyBackup | null>;
}

/** A replacement keeps the history of a namespace with at most this many keys: `maxKeptState` of the replicas. */
const maxKeptKeys = 1500;

/**
 * Prepares a dialog that replaces all keys of a namespace, or deletes it.
 *
 * @param source what replaces the keys; null if the namespace is deleted.
 */
export function useLosses(namespace: string, source: "the backup" | "the file" | null): Losses {
  const { store, scope } = useApp();
  const [isWanted, setWanted] = useState(true);
  const settled = useSettled(namespace, 400);
  const { data } = useLoad(
    async (signal) => {
      const connection = store.connect(settled, 0);
      // The token may not read, or the namespace may be down. The notice then assumes the worst.
      const [total, history, backups] = await Promise.all([
        countKeys(connection, "", signal).catch(() => null),
        loadHistory(connection, signal).catch(() => null),
        listBackups(connection, signal).catch((error: unknown) =>
          hasCode(error, "misconfigured") ? null : [],
        ),
      ]);
      return { settled, total, history, backups };
    },
    [settled],
  );
  const isReady = data?.settled === namespace;
  const obstacle =
    data?.backups === null
      ? "backups are not set up"
      : allows(scope, "admin", namespace)
        ? null
        : "your token lacks the admin permission";
  const backUp = async (): Promise<SafetyBackup | null> => {
    if (!isWanted || obstacle !== null) return null;
    try {
      return { namespace, backup: await createBackup(store.open(namespace), true) };
    } catch (error) {
      if (hasCode(error, "namespace_not_found")) return null;
      throw new Error(
        `The safety backup failed, so nothing was changed: ${(error as Error).message}`,
        { cause: error },
      );
    }
  };
  if (!isReady) return { isReady, backUp, notice: <Loading /> };
  const { total, history, backups } = data;
  if (source !== null && total?.count === 0) {
    return { isReady, backUp, notice: <p>{namespace} has no keys to lose.</p> };
  }
  const isHistoryLost = source === null || (total?.count ?? 0) > maxKeptKeys;
  const notice = (
    <>
      <div class="notice bad">
        <strong>{namespace} loses:</strong>
        <ul class="bullets">
          <li>
            {total === null ? "all its keys" : formatTotal(total)}
            {source && `, with every write that ${source} lacks`}
          </li>
          <li>
            {source
              ? `its locks, and its leases except those in ${source}`
              : "its leases and locks"}
          </li>
          {history?.keep === null ? null : (
            <li>its history{isHistoryLost ? "" : ", if it has more than 1,500 keys or 32 MiB"}</li>
          )}
        </ul>
        {source === null && backups?.length
          ? `It keeps its ${formatCount(backups.length, "backup")}.`
          : null}
      </div>
      {obstacle === null ? (
        <Checkbox isChecked={isWanted} onChange={setWanted}>
          Make a safety backup first
        </Checkbox>
      ) : null}
      <p class="hint">
        {obstacle === null && isWanted
          ? "To undo, restore the safety backup. It has no history, and lacks later writes: stop the writers first. It is deleted after 90 days if BACKUP_KEEP is set, and otherwise stays until you delete it."
          : `This cannot be undone${obstacle === null ? "" : `, because ${obstacle}`}.`}
      </p>
    </>
  );
  return { isReady, backUp, notice };
}
