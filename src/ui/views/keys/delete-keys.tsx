import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Deletion, deleteRange } from "../../../admin/delete.ts";
import { countKeys } from "../../../admin/facts.ts";
import { AdminError, causeOf } from "../../../admin/operation.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { formatCount } from "../../model/format.ts";
import { formatTotal } from "../../model/total.ts";
import { useApp } from "../../parts/context.ts";
import { ConfirmDialog, Outdated, type Work } from "../../parts/dialog.tsx";
import { Failure } from "../../parts/failure.tsx";
import { useLoad } from "../../parts/hooks.ts";
import { KeyText } from "../../parts/text.tsx";
import { IndexWarning } from "./index-notices.tsx";
import { UndoHint } from "./undo-hint.tsx";

interface DeleteKeysProps {
  readonly namespace: string;
  readonly prefix: string;
  readonly onClose: () => void;
}

const describe = ({ deleted, isUncertain }: Deletion): string =>
  `Deleted ${isUncertain ? "at least " : ""}${formatCount(deleted, "key")}`;

const interleavedWarning =
  "The namespace changed meanwhile, so an undo lacks any value that was both written and deleted in that time.";

/** Deletes all keys with a prefix. */
export function DeleteKeysDialog({ namespace, prefix, onClose }: DeleteKeysProps): VNode {
  const { store, notify } = useApp();
  const connection = store.open(namespace);
  const [isGrowing, setGrowing] = useState(false);
  const { data, error, isLoading, reload } = useLoad(
    (signal) => countKeys(connection, prefix, signal),
    [],
  );
  const remove = async ({ report, resume, offerUndo }: Work): Promise<void> => {
    let hasBegun = false;
    const show = (deletion: Deletion): void => {
      const revision = deletion.undoRevision;
      hasBegun = revision !== null;
      report(`${describe(deletion)}.`);
      offerUndo(namespace, revision === null ? null : { prefix, revision });
    };
    // The count of a prefix with steady writes would never be current.
    const confirmed = data?.isComplete && !isGrowing ? data.count : undefined;
    report("");
    try {
      const deletion = await resume(prefix, show, (control) =>
        deleteRange(connection, prefix, { ...control, confirmed }),
      );
      const isUndoPartial = deletion.isInterleaved && deletion.undoRevision !== null;
      notify(describe(deletion) + (isUndoPartial ? `. ${interleavedWarning}` : ""));
    } catch (reason) {
      reload();
      if (!(causeOf(reason) instanceof AdminError)) throw reason;
      if (!hasBegun) report("");
      setGrowing(true);
      throw new Outdated("more keys have this prefix now");
    }
  };
  return (
    <ConfirmDialog
      title="Delete all keys with this prefix"
      action="Delete"
      isDangerous
      isReady={!isLoading}
      phrase={prefix}
      onConfirm={remove}
      onClose={onClose}
    >
      <Failure error={error} />
      <p>
        This deletes <strong>{data === null ? "all keys" : formatTotal(data)}</strong> with the
        prefix <KeyText text={prefix} /> for all clients, up to 1,000 at a time.{" "}
        {isGrowing && <strong>It also deletes all keys that clients add until then. </strong>}
        <UndoHint connection={connection} />
      </p>
      <IndexWarning connection={connection} names={collectionsWrittenBy([prefix])} />
    </ConfirmDialog>
  );
}
