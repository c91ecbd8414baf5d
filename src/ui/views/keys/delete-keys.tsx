import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { type Deletion, deleteRange } from "../../../admin/delete.ts";
import { countKeys } from "../../../admin/facts.ts";
import { AdminError, causeOf, type Stopped } from "../../../admin/operation.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { formatCount } from "../../model/format.ts";
import { formatTotal } from "../../model/total.ts";
import { useApp } from "../../parts/context.ts";
import { ConfirmDialog, Outdated, type Work } from "../../parts/dialog.tsx";
import { Failure } from "../../parts/failure.tsx";
import { useLoad } from "../../parts/hooks.ts";
import { KeyText } from "../../parts/text.tsx";
import type { UndoPoint } from "../../parts/undo-points.ts";
import { IndexWarning } from "./index-notices.tsx";
import { UndoHint } from "./undo-hint.tsx";

interface DeleteKeysProps {
  readonly namespace: string;
  readonly prefix: string;
  readonly onClose: () => void;
}

/** Deletes all keys with a prefix. */
export function DeleteKeysDialog({ namespace, prefix, onClose }: DeleteKeysProps): VNode {
  const { store, notify, undo } = useApp();
  const connection = store.open(namespace);
  const [isGrowing, setGrowing] = useState(false);
  const { data, error, isLoading } = useLoad(
    (signal) => countKeys(connection, prefix, signal),
    [isGrowing],
  );
  const earlier = useRef<Deletion | null>(null);
  const point = useRef<UndoPoint | null>(null);
  const remove = async ({ signal, report }: Work): Promise<void> => {
    const onProgress = (deletion: Deletion): void => {
      const { deleted, isUncertain, undoRevision: revision } = (earlier.current = deletion);
      report(`Deleted ${isUncertain ? "at least " : ""}${formatCount(deleted, "key")}.`);
      if (revision !== null && point.current === null)
        undo.replace(null, (point.current = { namespace, timeMs: Date.now(), prefix, revision }));
    };
    const before = earlier.current?.deleted ?? 0;
    // The count of a prefix with steady writes would never be current.
    const confirmed = data?.isComplete && !isGrowing ? data.count - before : undefined;
    report(`Deleted ${formatCount(before, "key")}.`);
    try {
      const options = { signal, onProgress, confirmed, earlier: earlier.current };
      const { deleted } = await deleteRange(connection, prefix, options);
      notify(`Deleted ${formatCount(deleted, "key")}`);
    } catch (reason) {
      onProgress((reason as Stopped<Deletion>).effect);
      if (!(causeOf(reason) instanceof AdminError)) throw reason;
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
