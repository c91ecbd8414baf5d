import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Connection } from "../../../client/connection.ts";
import { hasCode } from "../../../client/error.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { toVisibleText } from "../../model/characters.ts";
import { decodeText, previewOf } from "../../model/content.ts";
import { formatBytes } from "../../model/format.ts";
import {
  type Draft,
  draftOf,
  emptyDraft,
  lastRevisionOf,
  maxTextBytes,
  type StoredValue,
} from "../../model/value.ts";
import { useApp } from "../../parts/context.ts";
import { CopyButton } from "../../parts/copy.tsx";
import { ConfirmDialog, Outdated } from "../../parts/dialog.tsx";
import { Failure } from "../../parts/failure.tsx";
import { type Loaded, useAction, useLoad } from "../../parts/hooks.ts";
import { Loading } from "../../parts/loading.tsx";
import { KeyText } from "../../parts/text.tsx";
import { followKey, type LiveChange } from "../../store/changes.ts";
import { type EarlierValue, deleteValue, loadValue } from "../../store/keys.ts";
import { Attributes } from "./attributes.tsx";
import { Content } from "./content.tsx";
import { DownloadButton } from "./download.tsx";
import { mayDiscard, useDraft } from "./drafts.ts";
import { Editor } from "./editor.tsx";
import { History } from "./history.tsx";
import { UndoHint } from "./undo-hint.tsx";
import { IndexWarning } from "./index-notices.tsx";
import { Lease } from "./lease.tsx";

/** Longer values are shown in part, in bytes. */
const maxShownBytes = 262_144;

interface ValueProps {
  readonly namespace: string;
  readonly name: string;
  /** The newest change of the key since the page was opened. */
  readonly change: LiveChange | null;
  /** False if nobody else watches the key. */
  readonly isListed: boolean;
  /** The value is loaded again when this number changes. */
  readonly reloads: number;
  /** Called after this view has saved or deleted the value. */
  readonly onWritten: () => void;
  readonly onClose: () => void;
  /** Begins a new key with the same content. */
  readonly onCopy: (draft: Draft) => void;
}

/** Shows and changes the value of a key. */
export function Value(props: ValueProps): VNode {
  const { namespace, name, change, onWritten, onClose, onCopy } = props;
  const { store, isEditing, notify } = useApp();
  const connection = store.open(namespace);
  const [maxBytes, setMaxBytes] = useState(maxShownBytes);
  const [draft, edit, setDraft] = useDraft<Draft>(namespace, name);
  const [deleted, setDeleted] = useState<StoredValue | null>(null);
  const loaded = useLiveValue(props, connection, maxBytes);
  const { data, isLoading, reload } = loaded;
  const value = data?.value ?? null;

  /** Only complete values can be edited, so a shortened one is loaded again. */
  const complete = async (shown: StoredValue, revision?: number): Promise<StoredValue | null> =>
    shown.isComplete ? shown : loadValue(connection, name, { maxBytes: Infinity, revision });
  const editing = useAction(async (shown: StoredValue) => {
    const whole = await complete(shown);
    setDraft(whole === null ? emptyDraft : draftOf(whole));
  });
  const restoring = useAction(async (old: EarlierValue) => {
    if (!mayDiscard(draft)) return;
    const whole = await complete(old, old.lastRevision);
    edit({ ...draftOf(whole ?? old), base: value?.revision ?? 0 });
  });

  const heading = useRef<HTMLHeadingElement>(null);
  const hasNoValue = data !== null && value === null;
  useEffect(() => {
    // The button that has deleted the key had the focus.
    if (hasNoValue && document.activeElement === document.body) heading.current?.focus();
  }, [hasNoValue]);
  /** Closes the editor, which has the focus. */
  const finish = (): void => {
    edit(null);
    reload();
    heading.current?.focus();
  };

  const isShowingEditor = isEditing && draft !== null;
  const hasMoved = draft !== null && draft.base !== (value?.revision ?? 0);
  return (
    <section class="panel value-panel" aria-labelledby="key-name">
      <div class="title">
        <h2 id="key-name" ref={heading} tabIndex={-1}>
          <KeyText text={name} />
        </h2>
        <CopyButton text={name} label="Copy key" />
        <button type="button" class="quiet" onClick={onClose} aria-label="Close the key">
          ✕
        </button>
      </div>
      <Failure error={loaded.error} onRetry={reload} />
      {data === null && isLoading ? <Loading /> : null}
      {data === null || isShowingEditor ? null : value === null ? (
        <NoValue isEditing={isEditing} onCreate={() => setDraft(emptyDraft)} />
      ) : (
        <>
          {value.lease === null ? null : (
            <Lease key={value.lease} connection={connection} lease={value.lease} value={value} />
          )}
          <Content value={value} />
          <Actions
            connection={connection}
            name={name}
            value={value}
            onLoadAll={value.size <= maxTextBytes ? () => setMaxBytes(maxTextBytes) : null}
            onEdit={() => editing.run(value)}
            onCopy={() => onCopy({ ...draftOf(value), base: 0, expiry: "none", kept: {} })}
            onDelete={() => setDeleted(value)}
          />
          <Failure error={editing.error} />
          <Attributes name={name} value={value} isNew={value.revision === change?.revision} />
          {draft === null ? null : (
            <p class="notice">
              You have an unsaved change of this value: turn on edit mode to continue.
            </p>
          )}
        </>
      )}
      {isShowingEditor ? (
        <Editor
          connection={connection}
          name={name}
          draft={draft}
          onChange={edit}
          onSaved={(revision) => {
            notify(`Saved as revision ${revision}`);
            finish();
            onWritten();
          }}
          onCancel={finish}
          notice={hasMoved && data !== null && !isLoading ? <MovedNotice value={value} /> : null}
        />
      ) : null}
      {data === null ? null : (
        <History
          connection={connection}
          name={name}
          value={value}
          revision={lastRevisionOf(value, change)}
          onRestore={restoring.run}
        />
      )}
      <Failure error={restoring.error} />
      <p class="hidden" role="status">
        {value === null ? "" : `Revision ${value.revision}`}
      </p>
      {deleted !== null ? (
        <DeleteDialog
          connection={connection}
          name={name}
          value={deleted}
          onDone={() => {
            reload();
            onWritten();
          }}
          onClose={() => setDeleted(null)}
        />
      ) : null}
    </section>
  );
}

/** Loads the value of a key, and loads it again after each change. */
function useLiveValue(
  { name, change, isListed, reloads }: ValueProps,
  connection: Connection,
  maxBytes: number,
): Loaded<{ readonly value: StoredValue | null }> {
  const { isActive } = useApp();
  const loaded = useLoad(
    async (signal) => ({ value: await loadValue(connection, name, { maxBytes, signal }) }),
    [connection, maxBytes, reloads],
  );
  const { data, isLoading, reload } = loaded;
  const value = data?.value ?? null;

  /** The last change for which the value was loaded again. */
  const handled = useRef(0);
  useEffect(() => {
    const shown = Math.max(handled.current, value?.revision ?? 0);
    if (isLoading || change === null || change.revision <= shown) return;
    handled.current = change.revision;
    reload();
  }, [change, isLoading]);

  const isLoaded = data !== null;
  useEffect(() => {
    if (isListed || !isActive || !isLoaded) return undefined;
    const stop = new AbortController();
    const options = { key: name, from: value?.revision, signal: stop.signal };
    // The list of keys tells if the token cannot watch.
    followKey(connection, options, reload).catch(() => {});
    return () => stop.abort();
  }, [isListed, isActive, isLoaded]);

  return loaded;
}

/** Tells the user of the editor that another client has changed the key. */
const MovedNotice = ({ value }: { readonly value: StoredValue | null }): VNode => (
  <p class="notice warning" role="status">
    {value === null
      ? "The key was deleted since you began. When you save, you can create it again."
      : `The value has changed since you began: revision ${value.revision} is stored now. When you save, you can compare both.`}
  </p>
);

interface DeleteDialogProps {
  readonly connection: Connection;
  readonly name: string;
  readonly value: StoredValue;
  readonly onDone: () => void;
  readonly onClose: () => void;
}

function DeleteDialog({ connection, name, onDone, onClose, ...asked }: DeleteDialogProps): VNode {
  const { notify } = useApp();
  const [value, setValue] = useState(asked.value);
  const remove = async (): Promise<void> => {
    try {
      await deleteValue(connection, name, value.revision);
      notify(`${toVisibleText(name)} was deleted`);
    } catch (error) {
      if (!hasCode(error, "precondition_failed")) throw error;
      const stored = await loadValue(connection, name, { maxBytes: maxShownBytes });
      if (stored !== null) {
        setValue(stored);
        throw new Outdated("another client has written the key");
      }
      notify(`${toVisibleText(name)} was deleted already`);
    }
    onDone();
  };
  return (
    <ConfirmDialog
      title="Delete the key"
      action="Delete"
      isDangerous
      onConfirm={remove}
      onClose={onClose}
    >
      <p>
        <KeyText text={name} /> with its {formatBytes(value.size)} is deleted for all clients, if
        revision {value.revision} is still its value. <UndoHint connection={connection} />
      </p>
      <pre>{previewOf(value.bytes)}</pre>
      <IndexWarning connection={connection} names={collectionsWrittenBy([name])} />
    </ConfirmDialog>
  );
}

interface NoValueProps {
  readonly isEditing: boolean;
  readonly onCreate: () => void;
}

const NoValue = ({ isEditing, onCreate }: NoValueProps): VNode => (
  <div class="empty">
    <p>This key has no value.</p>
    {isEditing ? (
      <button type="button" class="primary" onClick={onCreate}>
        Create it
      </button>
    ) : null}
  </div>
);

interface ActionsProps {
  readonly connection: Connection;
  readonly name: string;
  readonly value: StoredValue;
  /** Null if the value is too long to be shown. */
  readonly onLoadAll: (() => void) | null;
  readonly onEdit: () => void;
  readonly onCopy: () => void;
  readonly onDelete: () => void;
}

function Actions(props: ActionsProps): VNode {
  const { connection, name, value, onLoadAll, onEdit, onCopy, onDelete } = props;
  const { isEditing } = useApp();
  const text = value.isComplete ? decodeText(value.bytes, true) : null;
  return (
    <div class="actions">
      {isEditing ? (
        <>
          <button type="button" class="primary" onClick={onEdit}>
            Edit
          </button>
          {value.isComplete ? (
            <button type="button" onClick={onCopy}>
              Copy to a new key
            </button>
          ) : null}
          <button type="button" class="dangerous" onClick={onDelete}>
            Delete
          </button>
        </>
      ) : null}
      {value.isComplete || onLoadAll === null ? null : (
        <button type="button" onClick={onLoadAll}>
          Load all {formatBytes(value.size)}
        </button>
      )}
      {text === null ? null : <CopyButton text={text} label="Copy value" />}
      <DownloadButton connection={connection} name={name} />
    </div>
  );
}
