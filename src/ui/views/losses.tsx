import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { findBackups } from "../../admin/backups.ts";
import { countKeys, readHistory } from "../../admin/facts.ts";
import { causeOf } from "../../admin/operation.ts";
import type { Guarded, GuardOptions, Stage } from "../../admin/safety.ts";
import { hasCode } from "../../client/error.ts";
import { namespacePattern } from "../../protocol/limits.ts";
import { formatBytes, formatCount } from "../model/format.ts";
import { allows } from "../model/scope.ts";
import { formatTotal } from "../model/total.ts";
import { useApp } from "../parts/context.ts";
import { Outdated, type Work } from "../parts/dialog.tsx";
import { useLoad, useSettled } from "../parts/hooks.ts";
import { Checkbox } from "../parts/inputs.tsx";
import { Loading } from "../parts/loading.tsx";
import type { Undone } from "../parts/undo-points.ts";
import { hasKeys } from "../store/keys.ts";

export interface Losses {
  /** Lists what will be lost, and offers a safety backup. */
  readonly notice: VNode;
  /** False until `notice` describes the namespace, and the user has accepted the losses that need it. */
  readonly isReady: boolean;
  /** Runs the operation as the user has confirmed it, shows its stages, and offers its undo afterwards. */
  readonly guard: <Result>(
    work: Work,
    undone: Undone,
    operate: (options: GuardOptions) => Promise<Result>,
  ) => Promise<Result>;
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
  // Each has the name of a namespace, so that it does not hold for another target.
  const [withoutBackup, setWithoutBackup] = useState<string | null>(null);
  const [withoutHistory, setWithoutHistory] = useState<string | null>(null);
  const [refusedForHistory, setRefusedForHistory] = useState<string | null>(null);
  const dropHistory = withoutHistory === namespace;
  const settled = useSettled(namespace, 400);
  const { data, isLoading, reload } = useLoad(
    async (signal) => {
      const connection = store.connect(settled, 0);
      // The token may not read, or the namespace may be down. The notice then assumes the worst.
      const [total, history, backups] = await Promise.all([
        countKeys(connection, "", signal).catch(() => null),
        readHistory(connection, signal).catch(() => null),
        findBackups(connection, signal).catch(() => []),
      ]);
      return { settled, total, history, backups };
    },
    [settled],
  );
  const isReady = data?.settled === namespace && !isLoading;
  const obstacle =
    data?.backups === null
      ? "backups are not set up"
      : allows(scope, "admin", namespace)
        ? null
        : "your token lacks the admin permission";
  const isEmpty = data?.total?.count === 0;
  const guard: Losses["guard"] = ({ report, resume, offerUndo }, undone, operate) => {
    const describe = (effect?: Guarded): string =>
      effect?.outcome === "unknown"
        ? `${namespace} may have lost its keys already.`
        : `${namespace} has kept its keys.`;
    const show = (effect: Guarded): void => {
      if (effect.outcome !== "unknown") offerUndo(namespace, null);
      report(describe(effect));
    };
    return resume(namespace, show, async ({ signal, earlier }) => {
      if (isEmpty && earlier?.outcome !== "unknown" && (await hasKeys(store.open(namespace), ""))) {
        reload();
        throw new Outdated(`${namespace} has keys now`);
      }
      const onProgress = (stage: Stage): void => {
        if (stage.stage === "committing") {
          // The page may be closed before the response arrives.
          offerUndo(namespace, stage.backup && { ...undone, backup: stage.backup.id });
          report("The last step runs, and cannot be stopped.", false);
        } else if (stage.stage !== "backed_up")
          report(`${describeStage(stage)} ${describe(earlier)}`);
      };
      report(describe(earlier));
      const safety = isWanted && obstacle === null;
      return operate({ signal, onProgress, earlier, safety, dropHistory });
    }).catch((error: unknown) => {
      if (hasCode(causeOf(error), "history_not_kept")) setRefusedForHistory(namespace);
      throw error;
    });
  };
  const refusal = !namespacePattern.test(namespace)
    ? "A name has 1 to 63 of a-z, 0-9, - and _, with a letter or digit at both ends."
    : !allows(scope, "write", namespace) &&
      `Your token lacks the write permission for all keys of ${namespace}.`;
  if (refusal && source !== null)
    return { isReady: false, guard, notice: <p class="notice warning">{refusal}</p> };
  if (!isReady) return { isReady, guard, notice: <Loading /> };
  if (isEmpty && source !== null) {
    const text =
      data.history?.exists === false
        ? "does not exist, so this creates it. Access tokens that a deletion has revoked stay revoked."
        : "has no keys to lose.";
    return {
      isReady,
      guard,
      notice: (
        <p>
          {namespace} {text}
        </p>
      ),
    };
  }
  const { total, history, backups } = data;
  // Only the store knows the size of the values.
  const asksForHistory =
    refusedForHistory === namespace ||
    (source !== null && Boolean(history?.keep) && (total?.count ?? 0) > maxKeptKeys);
  const asksForBackup = source !== null && obstacle !== null;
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
              ? `its leases, except those in ${source}. A held lock stays closed, but cannot be renewed`
              : "its leases and locks"}
          </li>
          {asksForHistory || (source === null && history?.keep !== null) ? (
            <li>its history</li>
          ) : null}
        </ul>
        {source === null && backups?.length
          ? `It keeps its ${formatCount(backups.length, "backup")}.`
          : null}
      </div>
      {asksForHistory ? (
        <>
          <Checkbox
            isChecked={dropHistory}
            onChange={(is) => setWithoutHistory(is ? namespace : null)}
          >
            Delete the history
          </Checkbox>
          <p class="hint">
            The history cannot keep more than 1,500 replaced keys or 32 MiB. To keep it, return to
            an earlier time with <code>quorumkv restore</code>, import without deleting other keys,
            or restore into a new namespace.
          </p>
        </>
      ) : null}
      {asksForBackup ? (
        <Checkbox
          isChecked={withoutBackup === namespace}
          onChange={(is) => setWithoutBackup(is ? namespace : null)}
        >
          Replace without a safety backup
        </Checkbox>
      ) : null}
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
  const isAccepted =
    (!asksForHistory || dropHistory) && (!asksForBackup || withoutBackup === namespace);
  return { isReady: isAccepted, guard, notice };
}

const describeStage = (stage: Exclude<Stage, { stage: "backed_up" | "committing" }>): string =>
  stage.stage === "sending"
    ? `The store has read ${formatBytes(stage.bytes)}.`
    : stage.stage === "backup"
      ? `The safety backup has ${formatCount(stage.keys, "key")} so far.`
      : "Waiting for another restore.";
