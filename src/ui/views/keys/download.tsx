import type { VNode } from "preact";
import { send } from "../../../admin/call.ts";
import type { Connection } from "../../../client/connection.ts";
import { Failure } from "../../parts/failure.tsx";
import { saveFile } from "../../parts/files.ts";
import { useAction } from "../../parts/hooks.ts";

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
    const response = await send(connection, "getKey", { key: name, query: { revision } });
    saveFile(await response.blob(), fileNameOf(name), response.headers.get("Content-Type"));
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
