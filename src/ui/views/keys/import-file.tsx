import type { VNode } from "preact";
import { useId, useState } from "preact/hooks";
import { retryMs } from "../../../admin/backups.ts";
import type { Imported, ImportEffect } from "../../../admin/import/run.ts";
import {
  addUpload,
  countDistinct,
  pieceOf,
  previewUpload,
  type Upload,
} from "../../../admin/import/upload.ts";
import { replaceKeys } from "../../../admin/replace.ts";
import { QuorumKVError } from "../../../client/error.ts";
import { type ColumnUse, statedFormats } from "../../../files/formats.ts";
import { describeDifferences } from "../../../files/report/summary.ts";
import type { ProblemFields } from "../../../protocol/problem.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { formatCount, formatNumber, toSentence } from "../../model/format.ts";
import { useApp } from "../../parts/context.ts";
import { ConfirmDialog, type Remarks, type Work } from "../../parts/dialog.tsx";
import { Failure } from "../../parts/failure.tsx";
import { readFile } from "../../parts/files.ts";
import { useLoad, useSettled } from "../../parts/hooks.ts";
import { Checkbox } from "../../parts/inputs.tsx";
import { KeyText } from "../../parts/text.tsx";
import { discoverCollections } from "../../store/collections.ts";
import { useLosses } from "../losses.tsx";
import { IndexWarning } from "./index-notices.tsx";
import { KeyList } from "./key-list.tsx";

interface ImportFileProps {
  readonly namespace: string;
}

/** Writes the keys of a file, after it has shown them. */
export function ImportFile({ namespace }: ImportFileProps): VNode {
  const [file, setFile] = useState<File | null>(null);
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
      {file && <ImportDialog namespace={namespace} file={file} onClose={() => setFile(null)} />}
    </>
  );
}

/** Returns a function that adds the `total` keys of a file, and reports in its dialog how far it has got. */
function useImport(namespace: string) {
  const { notify } = useApp();
  return async (
    { store, report, resume }: Work,
    upload: Upload,
    total: number,
    overwrite: boolean,
  ): Promise<Remarks | void> => {
    const keys = formatCount(total, "key");
    const show = ({ imported, isUncertain }: ImportEffect): void =>
      report(
        `Imported ${isUncertain ? "at least " : ""}${formatNumber(Math.min(total, imported))} of ${keys}.`,
      );
    report(`Importing ${keys} …`);
    const result = await resume(upload, show, (control) =>
      addUpload(store.connect(namespace, retryMs), upload, { ...control, overwrite }),
    );
    const imported = Math.min(result.imported, total - result.kept);
    if (result.kept > 0) return describeKept({ ...result, imported });
    notify(`${formatCount(imported, "key")} imported`);
  };
}

interface ImportDialogProps extends ImportFileProps {
  readonly file: File;
  readonly onClose: () => void;
}

const textFields = [
  ["keyColumn", "Key column", "key"],
  ["valueColumn", "Value column", "value"],
  ["encoding", "Encoding", "UTF-8"],
] as const;

function ImportDialog({ namespace, file, onClose }: ImportDialogProps): VNode {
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
      return { ...preview, imported: countDistinct(preview), upload, settled, replace };
    },
    [file, settled, replace],
  );
  // The preview has only the first keys. The others can belong to any collection.
  const { data: others } = useLoad(
    (signal) => discoverCollections(connection, [""], signal),
    [connection],
    data !== null && data.imported > data.keys.length,
  );
  const names = [...new Set(data?.keys.map(({ key }) => key))];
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
          const { result } = await losses.guard(
            work,
            { action: `the import of ${file.name}` },
            (options) => replaceKeys(work.store, namespace, [pieceOf(upload)], options),
          );
          return notify(`${formatCount(result.imported, "key")} imported`);
        }
        return add(work, upload, imported, overwrite);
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
      {columns?.length ? (
        <p class="notice" role="status">
          {toSentence((error as Error).message)}.
        </p>
      ) : (
        <Failure error={error} />
      )}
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

const describeKept = ({ imported, kept, keptNames }: Imported): Remarks => ({
  title: `Kept ${formatCount(kept, "key")}`,
  content: (
    <>
      <p>
        Imported {formatCount(imported, "key")}. These were left as they are, because their value,
        metadata or expiry differs from the file:
      </p>
      <KeyList names={keptNames.slice(0, 20)} total={kept} />
      <p>To replace them, import the file again with “Overwrite keys that have another value”.</p>
    </>
  ),
});
