import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type StatedFormat, statedFormats } from "../../../files/formats.ts";
import { describeDifferences } from "../../../files/report/summary.ts";
import { collectionsWrittenBy } from "../../../structures/collection/inspect.ts";
import { formatCount, toSentence } from "../../model/format.ts";
import { useApp } from "../../parts/context.ts";
import { ConfirmDialog } from "../../parts/dialog.tsx";
import { Failure } from "../../parts/failure.tsx";
import { readFile } from "../../parts/files.ts";
import { useLoad } from "../../parts/hooks.ts";
import { Checkbox } from "../../parts/inputs.tsx";
import { KeyText } from "../../parts/text.tsx";
import { discoverCollections } from "../../store/collections.ts";
import { importKeys, previewImport } from "../../store/import.ts";
import { type SafetyBackup, useLosses } from "../losses.tsx";
import { Undo } from "../restore.tsx";
import { IndexWarning } from "./index-notices.tsx";

interface ImportFileProps {
  readonly namespace: string;
}

/** Writes the keys of a file, after it has shown them. */
export function ImportFile({ namespace }: ImportFileProps): VNode {
  const [file, setFile] = useState<File | null>(null);
  const [safety, setSafety] = useState<SafetyBackup | null>(null);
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
      <Undo safety={safety} onDone={setSafety} />
      {file === null ? null : (
        <ImportDialog
          namespace={namespace}
          file={file}
          onDone={setSafety}
          onClose={() => setFile(null)}
        />
      )}
    </>
  );
}

interface ImportDialogProps extends ImportFileProps {
  readonly file: File;
  readonly onDone: (safety: SafetyBackup | null) => void;
  readonly onClose: () => void;
}

function ImportDialog({ namespace, file, onDone, onClose }: ImportDialogProps): VNode {
  const { store, notify } = useApp();
  const connection = store.open(namespace);
  const [format, setFormat] = useState<StatedFormat | undefined>(undefined);
  const [replace, setReplace] = useState(false);
  const options = { format, replace };
  const { data, error, isLoading } = useLoad(
    async (signal) => previewImport(connection, await readFile(file), options, signal),
    [file, format, replace],
  );
  // The preview has only the first keys. The others can belong to any collection.
  const { data: others } = useLoad(
    (signal) => discoverCollections(connection, [""], signal),
    [connection],
    data !== null && data.imported > data.keys.length,
  );
  const touched = new Set([
    ...collectionsWrittenBy(data?.keys.map(({ key }) => key) ?? []),
    ...(others ?? []),
  ]);
  const losses = useLosses(namespace, "the file");
  const isChecked = data !== null && error === null && !isLoading;
  return (
    <ConfirmDialog
      title="Import a file"
      action={replace ? "Replace all keys" : "Import"}
      isDangerous={replace}
      isReady={isChecked && (!replace || losses.isReady)}
      phrase={replace ? namespace : ""}
      onConfirm={async () => {
        const safety = replace ? await losses.backUp() : null;
        const { imported } = await importKeys(connection, await readFile(file), options);
        notify(`${formatCount(imported, "key")} imported`);
        onDone(safety);
      }}
      onClose={onClose}
    >
      <label class="field">
        <span>Format</span>
        <select
          value={format ?? ""}
          onChange={({ currentTarget: { value } }) =>
            setFormat(statedFormats.find((each) => each === value))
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
      <Checkbox isChecked={replace} onChange={setReplace}>
        Delete all other keys (needs an export file)
      </Checkbox>
      <Failure error={error} />
      {!isChecked ? null : (
        <>
          <p>
            <strong>{formatCount(data.imported, "key")}</strong> of <KeyText text={file.name} /> are
            written, and replace existing ones with the same names:
          </p>
          <ul>
            {data.keys.map(({ key }) => (
              <li key={key}>
                <KeyText text={key} />
              </li>
            ))}
            {data.imported > data.keys.length ? <li>…</li> : null}
          </ul>
          {describeDifferences(data).map((text) => (
            <p key={text}>{toSentence(text)}.</p>
          ))}
          {replace ? losses.notice : <IndexWarning connection={connection} names={[...touched]} />}
        </>
      )}
    </ConfirmDialog>
  );
}
