import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Connection } from "../../../client/connection.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { formatCount } from "../../model/format.ts";
import { useApp } from "../../parts/context.ts";
import { ConfirmDialog } from "../../parts/dialog.tsx";
import { useLoad } from "../../parts/hooks.ts";
import { KeyText } from "../../parts/text.tsx";
import { loadHistory } from "../../store/keys.ts";
import { restoreMissing } from "../../store/restore.ts";
import { IgnoreIndexes, Repair } from "./index-notices.tsx";

interface RestoreKeysProps {
  readonly connection: Connection;
  readonly prefix: string;
  /** The first revision of a deletion that the user has just made; otherwise null. */
  readonly deletion: number | null;
  readonly onDone: () => void;
}

/** Offers to bring back deleted keys with a prefix from the history. */
export function RestoreKeys(props: RestoreKeysProps): VNode {
  const { connection, deletion } = props;
  const [isOpen, setOpen] = useState(false);
  const { data } = useLoad((signal) => loadHistory(connection, signal), [connection, deletion]);
  return (
    <>
      {deletion === null ? null : (
        <p class="notice" role="status">
          The deletion began at revision {deletion}.
          {data?.keep === null && " This namespace keeps no history, so only a backup can undo it."}
        </p>
      )}
      {typeof data?.keep === "number" ? (
        <div class="actions">
          <button type="button" class="quiet" onClick={() => setOpen(true)}>
            Restore missing keys …
          </button>
        </div>
      ) : null}
      {isOpen ? <RestoreDialog {...props} onClose={() => setOpen(false)} /> : null}
    </>
  );
}

function RestoreDialog(props: RestoreKeysProps & { readonly onClose: () => void }): VNode {
  const { connection, prefix, deletion, onDone, onClose } = props;
  const { notify } = useApp();
  const [state, setState] = useState(deletion === null ? "" : String(deletion - 1));
  const isClosed = useRef(false);
  useEffect(() => () => void (isClosed.current = true), []);
  return (
    <ConfirmDialog
      title="Restore missing keys"
      action="Restore"
      onConfirm={async () => {
        let count = 0;
        for await (count of restoreMissing(connection, prefix, state.trim()))
          if (isClosed.current) break;
        notify(`Restored ${formatCount(count, "key")}`);
        if (!isClosed.current) onDone();
      }}
      onClose={onClose}
    >
      <p>
        This brings back the keys with the prefix <KeyText text={prefix} /> that were deleted since
        an earlier state, unless they have expired or had a lease. Existing keys keep their values.
        Keep this page open until the restore is complete.
      </p>
      <label class="field">
        <span>Revision, or a time like 10m ago</span>
        <input value={state} required onInput={(event) => setState(event.currentTarget.value)} />
      </label>
      {/* The present keys do not show a collection that was deleted with its indexes. */}
      <div class="notice warning" role="status">
        <p>
          If these keys belong to a collection with indexes, queries can miss records afterwards,
          and unique values can be duplicated.
        </p>
        <Repair />
        <IgnoreIndexes connection={connection} names={collectionsWrittenBy([prefix])} />
      </div>
    </ConfirmDialog>
  );
}
