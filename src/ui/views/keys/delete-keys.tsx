import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Connection } from "../../../client/connection.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { formatTotal } from "../../model/total.ts";
import { useApp } from "../../parts/context.ts";
import { ConfirmDialog } from "../../parts/dialog.tsx";
import { Failure } from "../../parts/failure.tsx";
import { useLoad } from "../../parts/hooks.ts";
import { KeyText } from "../../parts/text.tsx";
import { countKeys, deleteKeys, type Deletion } from "../../store/keys.ts";
import { IndexWarning } from "./index-notices.tsx";
import { UndoHint } from "./undo-hint.tsx";

interface DeleteKeysProps {
  readonly connection: Connection;
  readonly prefix: string;
  readonly onBatch: (batch: Deletion) => void;
}

/** Deletes all keys with a prefix. */
export function DeleteKeys(props: DeleteKeysProps): VNode {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" class="quiet" onClick={() => setOpen(true)}>
        Delete by prefix …
      </button>
      {isOpen ? <DeleteDialog {...props} onClose={() => setOpen(false)} /> : null}
    </>
  );
}

interface DeleteDialogProps extends DeleteKeysProps {
  readonly onClose: () => void;
}

function DeleteDialog({ connection, prefix, onBatch, onClose }: DeleteDialogProps): VNode {
  const { notify } = useApp();
  const { data, error } = useLoad(
    (signal) => countKeys(connection, prefix, signal),
    [connection, prefix],
  );
  const keys = data === null ? "all keys" : formatTotal(data);
  return (
    <ConfirmDialog
      title="Delete all keys with this prefix"
      action="Delete"
      isDangerous
      phrase={prefix}
      onConfirm={async () => {
        await deleteKeys(connection, prefix, onBatch);
        notify("The keys were deleted");
      }}
      onClose={onClose}
    >
      <Failure error={error} />
      <p>
        This deletes <strong>{keys}</strong> with the prefix <KeyText text={prefix} /> for all
        clients, up to 1,000 at a time. <UndoHint connection={connection} />
      </p>
      <IndexWarning connection={connection} names={collectionsWrittenBy([prefix])} />
    </ConfirmDialog>
  );
}
