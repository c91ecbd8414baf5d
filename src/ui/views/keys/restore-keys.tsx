import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { readHistory } from "../../../admin/facts.ts";
import { reasons } from "../../../admin/history/plan.ts";
import { type Restored, restoreMissing } from "../../../admin/history/restore.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { formatCount } from "../../model/format.ts";
import { useApp } from "../../parts/context.ts";
import { ConfirmDialog, type Remarks, type Work } from "../../parts/dialog.tsx";
import { useLoad } from "../../parts/hooks.ts";
import { KeyText, UnclearPrefixes } from "../../parts/text.tsx";
import { IgnoreIndexes, Repair } from "./index-notices.tsx";
import { KeyList } from "./key-list.tsx";

interface RestoreKeysProps {
  readonly namespace: string;
  readonly prefix: string;
}

/** Offers to bring back deleted keys with a prefix from the history. */
export function RestoreKeys(props: RestoreKeysProps): VNode | null {
  const { store } = useApp();
  const [isOpen, setOpen] = useState(false);
  const { data } = useLoad((signal) => readHistory(store.open(props.namespace), signal), []);
  return typeof data?.keep !== "number" ? null : (
    <div class="actions">
      <button type="button" class="quiet" onClick={() => setOpen(true)}>
        Restore missing keys …
      </button>
      {isOpen ? <RestoreKeysDialog {...props} onClose={() => setOpen(false)} /> : null}
    </div>
  );
}

interface RestoreKeysDialogProps extends RestoreKeysProps {
  /** The state that the dialog suggests. */
  readonly revision?: number;
  /** Called once keys were restored. */
  readonly onDone?: () => void;
  readonly onClose: () => void;
}

const describe = ({ counts, uncertain }: Restored): string =>
  `Restored ${uncertain > 0 ? "at least " : ""}${formatCount(counts.create, "key")}`;

export function RestoreKeysDialog(props: RestoreKeysDialogProps): VNode {
  const { namespace, prefix, revision, onDone, onClose } = props;
  const { store, notify, undo } = useApp();
  const connection = store.open(namespace);
  const [state, setState] = useState(String(revision ?? ""));
  const [lines, setLines] = useState("");
  const excluded = lines.split("\n").filter((line) => line !== "");
  const restore = async ({ report, resume }: Work): Promise<Remarks | void> => {
    const show = (restored: Restored): void => report(`${describe(restored)}.`);
    const result = await resume(prefix, show, (control) =>
      restoreMissing(connection, prefix, state.trim(), { ...control, excluded }),
    );
    const { counts, left } = result;
    if (counts.create === 0 && state !== String(revision))
      throw new Error("no key of that state is missing. Choose a state just before the deletion.");
    if (excluded.length === 0) undo.replace({ namespace, prefix, revision: Number(state) });
    onDone?.();
    if (left.length === 0) return notify(`${describe(result)}.`);
    const total = counts.skip + counts.conflict;
    const notes = left.map(({ reason }) => reasons[reason]);
    const content = (
      <>
        <p>Did not restore {formatCount(total, "key")}:</p>
        <KeyList names={left.map(({ name }) => name)} total={total} notes={notes} />
      </>
    );
    return { title: describe(result), content };
  };
  return (
    <ConfirmDialog
      title="Restore missing keys"
      action="Restore"
      onConfirm={restore}
      onClose={onClose}
    >
      <p>
        This brings back the keys with the prefix <KeyText text={prefix} /> that were deleted since
        an earlier state, unless they have expired or had a lease. Existing keys keep their values.
      </p>
      <label class="field">
        <span>Revision, or a time like 10m ago</span>
        <input value={state} required onInput={(event) => setState(event.currentTarget.value)} />
      </label>
      <label class="field">
        <span>Prefixes to leave out (optional), one on each line</span>
        <textarea
          rows={2}
          value={lines}
          placeholder={`${prefix}audit/`}
          autocapitalize="off"
          spellcheck={false}
          onInput={(event) => setLines(event.currentTarget.value)}
        />
      </label>
      <UnclearPrefixes lines={lines} />
      {/* The present keys do not show a collection that was deleted with its indexes. */}
      <div class="notice warning" role="status">
        <p>
          If these keys belong to a collection with indexes, queries can miss records afterwards,
          and unique values can be duplicated.
        </p>
        <Repair />
        <IgnoreIndexes
          connection={connection}
          names={collectionsWrittenBy([prefix, ...excluded])}
        />
      </div>
    </ConfirmDialog>
  );
}
