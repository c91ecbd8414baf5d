import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import type { Control } from "../../admin/operation.ts";
import { formatBytes } from "../model/format.ts";
import { useApp } from "../parts/context.ts";
import { ConfirmDialog, type Work } from "../parts/dialog.tsx";
import { saveStream } from "../parts/files.ts";

interface ExportProps {
  readonly action: string;
  /** The name of the file, without its extension. */
  readonly name: string;
  readonly open: (control: Control<number>) => Promise<AsyncIterable<Uint8Array>>;
  /** Names the keys. */
  readonly children: ComponentChildren;
}

/** Saves keys as an export file. */
export function Export({ action, name, open, children }: ExportProps): VNode {
  const { notify } = useApp();
  const [isOpen, setOpen] = useState(false);
  const fileName = `${name}.ndjson`;
  const save = async ({ signal, report }: Work): Promise<void> => {
    const onProgress = (bytes: number): void =>
      report(`Read ${formatBytes(bytes)}. No file is saved unless it is complete.`);
    onProgress(0);
    await saveStream(await open({ signal, onProgress }), fileName);
    notify(`${fileName} is complete`);
  };
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        {action} …
      </button>
      {isOpen ? (
        <ConfirmDialog
          title={`${action} ${fileName}`}
          action={action}
          isReady={isSecureContext}
          onConfirm={save}
          onClose={() => setOpen(false)}
        >
          <p>The file has {children}. The dashboard and the CLI can import it.</p>
          {isSecureContext ? null : <p class="notice bad">The browser needs HTTPS for this.</p>}
        </ConfirmDialog>
      ) : null}
    </>
  );
}
