import type { VNode } from "preact";
import type { Connection } from "../../../client/connection.ts";
import { Failure } from "../../parts/failure.tsx";
import { saveFile } from "../../parts/files.ts";
import { useAction } from "../../parts/hooks.ts";
import { downloadValue } from "../../store/keys.ts";

interface DownloadButtonProps {
  readonly connection: Connection;
  readonly name: string;
  /** The revision to download, if the value is an earlier one. */
  readonly revision?: number;
  readonly label?: string;
}

export const fileNameOf = (key: string): string =>
  key.split("/").findLast((part) => part !== "") ?? "value";

/** Saves a whole value as a file. */
export function DownloadButton({ connection, name, revision, label }: DownloadButtonProps): VNode {
  const { run, isRunning, error } = useAction(async () => {
    saveFile(await downloadValue(connection, name, revision), fileNameOf(name));
  });
  return (
    <>
      <button type="button" onClick={run} disabled={isRunning}>
        {label ?? "Download"}
      </button>
      <Failure error={error} />
    </>
  );
}
