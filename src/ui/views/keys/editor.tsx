import type { ComponentChildren, VNode } from "preact";
import { useEffect, useId, useMemo, useState } from "preact/hooks";
import type { Connection } from "../../../client/connection.ts";
import { hasCode } from "../../../client/error.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { indentJson } from "../../model/content.ts";
import { formatBytes, formatTime } from "../../model/format.ts";
import { locateJsonError } from "../../model/json.ts";
import { contentOf, type Draft, invalidJsonOf, toNewValue } from "../../model/value.ts";
import { ConfirmDialog } from "../../parts/dialog.tsx";
import { Failure } from "../../parts/failure.tsx";
import { readFile } from "../../parts/files.ts";
import { focusNew } from "../../parts/focus.ts";
import { useAction } from "../../parts/hooks.ts";
import { loadValue, saveValue } from "../../store/keys.ts";
import { Conflict, Merged, type RefusedSave } from "./conflict.tsx";
import { IndexWarning } from "./index-notices.tsx";

interface EditorProps {
  readonly connection: Connection;
  readonly name: string;
  readonly draft: Draft;
  readonly onChange: (draft: Draft) => void;
  readonly onSaved: (revision: number) => void;
  readonly onCancel: () => void;
  /** A notice about the stored value. */
  readonly notice?: VNode | null;
  /** Fields above the value. */
  readonly children?: ComponentChildren;
}

/** Changes a value and its attributes. Saves them only if the stored value is the one of the draft. */
export function Editor(props: EditorProps): VNode {
  const { connection, name, draft, onChange, onSaved, onCancel, notice, children } = props;
  const [conflict, setConflict] = useState<RefusedSave | null>(null);
  // The stored value of one key is no reason to replace that of another.
  useEffect(() => setConflict(null), [name]);
  const save = async (base: number): Promise<void> => {
    setConflict(null);
    const mine = toNewValue(draft);
    try {
      onSaved(await saveValue(connection, name, mine, base, draft.source));
    } catch (error) {
      if (!hasCode(error, "precondition_failed")) throw error;
      const stored = await loadValue(connection, name, { maxBytes: maxComparedBytes });
      setConflict({ base, mine, stored });
    }
  };
  const saving = useAction(save);
  const invalidJson = useMemo(
    () => invalidJsonOf(draft),
    [draft.body, draft.contentType, draft.wasJson],
  );
  /** The revision to replace, while the editor asks whether to save invalid JSON. */
  const [asked, setAsked] = useState<number | null>(null);
  const submit = invalidJson === null ? saving.run : setAsked;
  const change = (changes: Partial<Draft>): void => onChange({ ...draft, ...changes });
  return (
    <>
      <form
        class="editor"
        onSubmit={(event) => {
          event.preventDefault();
          submit(draft.base);
        }}
        onKeyDown={(event) => {
          if (event.key !== "s" || !(event.ctrlKey || event.metaKey)) return;
          event.preventDefault();
          event.currentTarget.requestSubmit();
        }}
      >
        {children}
        {conflict === null ? (
          notice
        ) : (
          <Conflict
            {...conflict}
            connection={connection}
            name={name}
            onReplace={() => submit(conflict.stored?.revision ?? 0)}
            onDiscard={onCancel}
            onMerge={() => {
              change({ base: conflict.stored?.revision ?? 0, merged: conflict.stored });
              setConflict(null);
            }}
          />
        )}
        {conflict === null && draft.merged?.revision === draft.base ? (
          <Merged stored={draft.merged} />
        ) : null}
        <ValueField draft={draft} change={change} invalidJson={invalidJson} />
        <div class="fields">
          <label class="field">
            <span>Content type</span>
            <input
              value={draft.contentType}
              placeholder="none"
              spellcheck={false}
              onInput={(event) => change({ contentType: event.currentTarget.value })}
            />
          </label>
          <label class="field">
            <span>Metadata (JSON)</span>
            <input
              value={draft.metadata}
              placeholder="none"
              spellcheck={false}
              onInput={(event) => change({ metadata: event.currentTarget.value })}
            />
          </label>
          <ExpiryField draft={draft} change={change} />
        </div>
        <IndexWarning connection={connection} names={collectionsWrittenBy([name])} />
        <Failure error={saving.error} />
        <div class="actions">
          <button type="button" onClick={onCancel}>
            Discard
          </button>
          <button type="submit" class="primary" disabled={saving.isRunning}>
            {draft.base === 0 ? "Create" : "Save"}
          </button>
        </div>
        <p class="hint">
          {draft.base === 0
            ? "The key is created only if it has no value yet."
            : `Saved only if revision ${draft.base} is still the stored value.`}
        </p>
      </form>
      {asked === null || invalidJson === null ? null : (
        <ConfirmDialog
          title="Save invalid JSON?"
          action="Save anyway"
          isDangerous
          onConfirm={async () => saving.run(asked)}
          onClose={() => setAsked(null)}
        >
          <JsonError text={invalidJson} />
          <p>
            Clients that read this key as JSON will fail, also when they list it with other keys.
          </p>
        </ConfirmDialog>
      )}
    </>
  );
}

/** Longer values are compared by their beginning. */
const maxComparedBytes = 1_048_576;

interface FieldProps {
  readonly draft: Draft;
  readonly change: (changes: Partial<Draft>) => void;
}

function ValueField({
  draft: { base, body, lineEnd, contentType },
  change,
  invalidJson,
}: FieldProps & { readonly invalidJson: string | null }): VNode {
  const id = useId();
  const json = typeof body === "string" && body !== "" ? indentJson(body) : null;
  return (
    <div class="field">
      <label for={id}>Value</label>
      {typeof body === "string" ? (
        <textarea
          id={id}
          rows={12}
          // The first field of a new key is its name.
          ref={base === 0 ? null : focusNew}
          spellcheck={false}
          value={body}
          onInput={(event) => change({ body: event.currentTarget.value })}
        />
      ) : (
        <p class="notice">
          {formatBytes(body.length)} that cannot be edited here, and are saved as they are.
        </p>
      )}
      {lineEnd === null && typeof body === "string" ? (
        <p class="hint warning">
          The lines of this value end in different ways. Saving ends all of them with a line feed.
        </p>
      ) : null}
      {invalidJson ? <JsonError text={invalidJson} /> : null}
      <div class="row">
        {json === null || json === body ? null : (
          <button type="button" onClick={() => change({ body: json })}>
            Format JSON
          </button>
        )}
        <label class="file">
          Use a file …
          <input
            type="file"
            onChange={(event) => {
              const [file] = event.currentTarget.files ?? [];
              if (file === undefined) return;
              void readFile(file).then((bytes) =>
                change({ ...contentOf(bytes), contentType: file.type || contentType }),
              );
            }}
          />
        </label>
      </div>
    </div>
  );
}

function JsonError({ text }: { readonly text: string }): VNode {
  const { line, column } = locateJsonError(text);
  return (
    <p class="hint warning">
      This is not valid JSON: see line {line}, column {column}.
    </p>
  );
}

function ExpiryField({ draft: { expiry, ttl, kept }, change }: FieldProps): VNode {
  return (
    <div class="field">
      <label class="field">
        <span>Expires</span>
        <select
          value={expiry}
          onChange={(event) => change({ expiry: event.currentTarget.value as Draft["expiry"] })}
        >
          {kept.lease === undefined && kept.expires === undefined ? null : (
            <option value="keep">
              {kept.lease === undefined
                ? `as now: ${formatTime(kept.expires! * 1000)}`
                : `as now: with lease ${kept.lease}`}
            </option>
          )}
          <option value="none">never</option>
          <option value="ttl">after …</option>
        </select>
      </label>
      {expiry === "ttl" ? (
        <input
          aria-label="TTL"
          placeholder="90s, 5m, 2h or 7d"
          required
          value={ttl}
          onInput={(event) => change({ ttl: event.currentTarget.value })}
        />
      ) : null}
    </div>
  );
}
