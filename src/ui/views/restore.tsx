import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { readManifest } from "../../admin/backups.ts";
import { restoreBackup } from "../../admin/replace.ts";
import { formatCount, formatTime } from "../model/format.ts";
import { useApp } from "../parts/context.ts";
import { ConfirmDialog } from "../parts/dialog.tsx";
import { Failure } from "../parts/failure.tsx";
import { useLoad } from "../parts/hooks.ts";
import { useLosses } from "./losses.tsx";

interface RestoreDialogProps {
  readonly namespace: string;
  /** The id of the backup. */
  readonly id: string;
  readonly onDone: () => void;
  readonly onClose: () => void;
}

export function RestoreDialog({ namespace, id, onDone, onClose }: RestoreDialogProps): VNode {
  const { store, notify, undo } = useApp();
  const [target, setTarget] = useState(namespace);
  const { data, error } = useLoad((signal) => readManifest(store.open(namespace), id, signal), []);
  const time = data && formatTime(data.created * 1000);
  const { notice, isReady, guard } = useLosses(target, "the backup");
  return (
    <ConfirmDialog
      title="Restore the backup"
      action="Replace all keys"
      isDangerous
      isReady={isReady && data !== null}
      phrase={target}
      onConfirm={async (work) => {
        const undone = { action: `the restore of the backup of ${time}`, source: namespace };
        await guard(work, undone, (options) => restoreBackup(work.store, data!, target, options));
        undo.replace({ namespace: target, backup: id });
        notify(`The backup was restored into ${target}`);
        onDone();
      }}
      onClose={onClose}
    >
      <Failure error={error} />
      {data && (
        <p>
          The backup of {time}, with {formatCount(data.count, "key")}, replaces all keys of the
          target, including logs: it cannot leave out a prefix. To keep those keys, enter a new
          name.
        </p>
      )}
      <label class="field">
        <span>Target namespace</span>
        <input
          value={target}
          required
          autocapitalize="off"
          spellcheck={false}
          onInput={(event) => setTarget(event.currentTarget.value.trim())}
        />
      </label>
      {notice}
    </ConfirmDialog>
  );
}
