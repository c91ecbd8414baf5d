import type { VNode } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { retryMs } from "../../../admin/backups.ts";
import type { Imported, ImportEffect } from "../../../admin/import/run.ts";
import { addUpload, pieceOf, previewUpload, type Upload } from "../../../admin/import/upload.ts";
import { Stopped } from "../../../admin/operation.ts";
import { replaceKeys } from "../../../admin/replace.ts";
import { QuorumKVError } from "../../../client/error.ts";
import { type ColumnUse, statedFormats } from "../../../files/formats.ts";
import { describeDifferences } from "../../../files/report/summary.ts";
import type { ProblemFields } from "../../../protocol/problem.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { formatCount, toSentence } from "../../model/format.ts";
import { useApp } from "../../parts/context.ts";
import { ConfirmDialog, type Work } from "../../parts/dialog.tsx";
import { Failure } from "../../parts/failure.tsx";
import { readFile } from "../../parts/files.ts";
import { useLoad, useSettled } from "../../parts/hooks.ts";
import { Checkbox } from "../../parts/inputs.tsx";
import { KeyText } from "../../parts/text.tsx";
import { discoverCollections } from "../../store/collections.ts";
import { useLosses } from "../losses.tsx";
import { IndexWarning } from "./index-notices.tsx";

interface ImportFileProps {
  readonly namespace: string;
}

/** Writes the keys of a file, after it has shown them. */
export function ImportFile({ namespace }: ImportFileProps): VNode {
  const [file, setFile] = useState<File | null>(null);
  const [kept, setKept] = useState<Imported | null>(null);
  return (
    <>
      <label class="file">
        Import a file …
        <input
          type="file"
          onChange={(event) => {
            const input = event.currentTarget;
            setFile(input.files?.[0] ?? null);
            // So that the same file can be chosen again once it is corrected.
            input.value = "";
          }}
        />
      </label>
      {file !== null ? (
        <ImportDialog
          namespace={namespace}
          file={file}
          onKept={setKept}
          onClose={() => setFile(null)}
        />
      ) : kept === null ? null : (
        <KeptDialog {...kept} onClose={() => setKept(null)} />
      )}
    </>
  );
}

/** Returns a function that adds the `total` keys of a file, and reports in its dialog how far it has got. */
function useImport(namespace: string) {
  const { store, notify } = useApp();
  return async (
    work: Work,
    upload: Upload,
    total: number,
    overwrite: boolean,
  ): Promise<Imported> => {
    const keys = formatCount(total, "key");
    let shown = 0;
    const report = ({ imported, isUncertain }: ImportEffect): void => {
      shown = Math.min(total, isUncertain ? Math.max(shown, imported) : imported);
      work.report(
        `Imported ${isUncertain ? "at least " : ""}${shown.toLocaleString("en")} of ${keys}.`,
      );
    };
    work.report(`Importing ${keys} …`);
    const control = { signal: work.signal, overwrite, onProgress: report };
    try {
      const result = await addUpload(store.connect(namespace, retryMs), upload, control);
      notify(`${formatCount(result.imported, "key")} imported`);
      return result;
    } catch (error) {
      if (!(error instanceof Stopped)) throw error;
      report(error.effect as ImportEffect);
      throw error.cause;
    }
  };
}

interface ImportDialogProps extends ImportFileProps {
  readonly file: File;
  readonly onKept: (result: Imported) => void;
  readonly onClose: () => void;
}

const textFields = [
  ["keyColumn", "Key column", "key"],
  ["valueColumn", "Value column", "value"],
  ["encoding", "Encoding", "UTF-8"],
] as const;

function ImportDialog({ namespace, file, onKept, onClose }: ImportDialogProps): VNode {
  const { store, notify } = useApp();
  const connection = store.open(namespace);
  const add = useImport(namespace);
  const [fields, setFields] = useState<Omit<Upload, "bytes">>({});
  const [overwrite, setOverwrite] = useState(false);
  const [replace, setReplace] = useState(false);
  const settled = useSettled(fields, 400);
  const { data, error } = useLoad(
    async (signal) => {
      const upload = { ...settled, bytes: await readFile(file) };
      const preview = await previewUpload(connection, upload, replace, signal);
      return { ...preview, upload, settled, replace };
    },
    [file, settled, replace],
  );
  // The preview has only the first keys. The others can belong to any collection.
  const { data: others } = useLoad(
    (signal) => discoverCollections(connection, [""], signal),
    [connection],
    data !== null && data.imported > data.keys.length,
  );
  const names = data?.keys.map(({ key }) => key) ?? [];
  const touched = new Set([...collectionsWrittenBy(names), ...(others ?? [])]);
  const losses = useLosses(namespace, "the file");
  const isChecked = data?.settled === fields && data.replace === replace && error === null;
  const columnsId = useId();
  const columns =
    error instanceof QuorumKVError ? (error.details as ProblemFields).columns : undefined;
  return (
    <ConfirmDialog
      title="Import a file"
      action={replace ? "Replace all keys" : "Import"}
      isDangerous={replace || overwrite}
      isReady={isChecked && (!replace || losses.isReady)}
      phrase={replace ? namespace : ""}
      onConfirm={async (work) => {
        const { upload, imported } = data!;
        if (replace) {
          const { result } = await losses.guard(work, (options) =>
            replaceKeys(store, namespace, [pieceOf(upload)], options),
          );
          return notify(`${formatCount(result.imported, "key")} imported`);
        }
        const result = await add(work, upload, imported, overwrite);
        if (result.kept > 0) onKept(result);
      }}
      onClose={onClose}
    >
      <label class="field">
        <span>Format</span>
        <select
          value={fields.format ?? ""}
          onChange={({ currentTarget: { value } }) =>
            setFields({ ...fields, format: statedFormats.find((each) => each === value) ?? "" })
          }
        >
          <option value="">Recognise it by the structure</option>
          {statedFormats.map((each) => (
            <option key={each} value={each}>
              {each}
            </option>
          ))}
        </select>
      </label>
      <div class="fields">
        {textFields.map(([name, label, placeholder]) => (
          <label key={name} class="field">
            <span>{label}</span>
            <input
              value={fields[name] ?? ""}
              placeholder={placeholder}
              list={name === "encoding" ? undefined : columnsId}
              spellcheck={false}
              onInput={(event) => setFields({ ...fields, [name]: event.currentTarget.value })}
            />
          </label>
        ))}
      </div>
      <datalist id={columnsId}>
        {columns?.map((each) => (
          <option key={each} value={each} />
        ))}
      </datalist>
      <label class="field">
        <span>Other columns, like ttl and metadata</span>
        <select
          value={fields.otherColumns ?? ""}
          onChange={({ currentTarget: { value } }) =>
            setFields({ ...fields, otherColumns: value as ColumnUse | "" })
          }
        >
          <option value="">Default</option>
          <option>use</option>
          <option>ignore</option>
        </select>
      </label>
      <Checkbox
        isChecked={fields.wholeRow ?? false}
        onChange={(wholeRow) => setFields({ ...fields, wholeRow })}
      >
        Store each whole row as JSON
      </Checkbox>
      {replace ? null : (
        <Checkbox isChecked={overwrite} onChange={setOverwrite}>
          Overwrite keys that have another value
        </Checkbox>
      )}
      <Checkbox isChecked={replace} onChange={setReplace}>
        Delete all other keys (needs an export file)
      </Checkbox>
      <Failure error={error} />
      {!isChecked ? null : (
        <>
          <p>
            <strong>{formatCount(data.imported, "key")}</strong> of <KeyText text={file.name} />{" "}
            {replace || overwrite
              ? "are written, and replace existing ones with the same names:"
              : "are written, except those that exist with another value:"}
          </p>
          <KeyList names={names} total={data.imported} />
          {describeDifferences(data).map((text) => (
            <p key={text}>{toSentence(text)}.</p>
          ))}
          {replace ? losses.notice : <IndexWarning connection={connection} names={[...touched]} />}
        </>
      )}
    </ConfirmDialog>
  );
}

function KeptDialog(props: Imported & { readonly onClose: () => void }): VNode {
  const { imported, kept, keptNames, onClose } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current!.showModal(), []);
  const title = `Kept ${formatCount(kept, "key")}`;
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <form method="dialog">
        <h2>{title}</h2>
        <p>
          Imported {formatCount(imported, "key")}. These were left as they are, because their value,
          metadata or expiry differs from the file:
        </p>
        <KeyList names={keptNames.slice(0, 20)} total={kept} />
        <p>To replace them, import the file again with “Overwrite keys that have another value”.</p>
        <div class="actions">
          <button type="submit">Close</button>
        </div>
      </form>
    </dialog>
  );
}

const KeyList = ({ names, total }: { names: readonly string[]; total: number }): VNode => (
  <ul>
    {names.map((key) => (
      <li key={key}>
        <KeyText text={key} />
      </li>
    ))}
    {total > names.length ? <li>…</li> : null}
  </ul>
);
