import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatCount, formatTime } from "../model/format.ts";
import { useApp } from "../parts/context.ts";
import { ConfirmDialog } from "../parts/dialog.tsx";
import { type Backup, restoreBackup } from "../store/backups.ts";
import { type SafetyBackup, useLosses } from "./losses.tsx";

interface RestoreDialogProps {
  readonly namespace: string;
  readonly backup: Backup;
  readonly onDone: (safety: SafetyBackup | null) => void;
  readonly onClose: () => void;
}

export function RestoreDialog({ namespace, backup, onDone, onClose }: RestoreDialogProps): VNode {
  const { store, notify } = useApp();
  const [target, setTarget] = useState(namespace);
  const { notice, isReady, backUp } = useLosses(target, "the backup");
  return (
    <ConfirmDialog
      title="Restore the backup"
      action="Replace all keys"
      isDangerous
      isReady={isReady}
      phrase={target}
      onConfirm={async () => {
        const safety = await backUp();
        await restoreBackup(store.open(namespace), backup.id, store.open(target));
        notify(`The backup was restored into ${target}`);
        onDone(safety);
      }}
      onClose={onClose}
    >
      <p>
        The {formatCount(backup.count, "key")} of {formatTime(backup.created * 1000)} replace all
        keys of the target. To keep those, enter a new name. Keep this page open until the restore
        is complete.
      </p>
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

interface UndoProps extends Pick<RestoreDialogProps, "onDone"> {
  /** Nothing is shown for null. */
  readonly safety: SafetyBackup | null;
}

/** Names a safety backup, and offers to restore it. */
export function Undo({ safety, onDone }: UndoProps): VNode | null {
  const { isEditing } = useApp();
  const [isOpen, setOpen] = useState(false);
  if (safety === null) return null;
  return (
    <div class="notice undo">
      <p role="status">
        The safety backup <code>{safety.backup.id}</code> has the previous keys of{" "}
        {safety.namespace}. You can also restore it later, on the page Backups.
      </p>
      {isEditing ? (
        <button type="button" onClick={() => setOpen(true)}>
          Undo …
        </button>
      ) : null}
      {isOpen ? (
        <RestoreDialog
          {...safety}
          onDone={(next) => {
            setOpen(false);
            onDone(next);
          }}
          onClose={() => setOpen(false)}
        />
      ) : null}
    </div>
  );
}
