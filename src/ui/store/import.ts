import type { Connection } from "../../client/connection.ts";
import type { StatedFormat } from "../../files/formats.ts";
import type { ImportResult } from "../../files/report/summary.ts";
import { sendForJson } from "./read.ts";

/** The time that the store may take for a file, in ms. */
const maxWaitMs = 5 * 60_000;

/** The result of an import that writes nothing. */
interface ImportPreview extends ImportResult {
  /** The first keys. */
  readonly keys: readonly { readonly key: string }[];
}

export interface ImportOptions {
  readonly format: StatedFormat | undefined;
  /** True to delete all keys that the file lacks. */
  readonly replace: boolean;
}

export const previewImport = (
  connection: Connection,
  body: Uint8Array,
  options: ImportOptions,
  signal: AbortSignal,
): Promise<ImportPreview> =>
  sendForJson(connection, {
    method: "POST",
    path: "/import",
    query: { ...options, dry_run: true },
    body,
    isWrite: false,
    waitMs: maxWaitMs,
    signal,
  });

export const importKeys = (
  connection: Connection,
  body: Uint8Array,
  options: ImportOptions,
): Promise<ImportResult> =>
  sendForJson(connection, {
    method: "POST",
    path: "/import",
    query: { ...options },
    body,
    isWrite: true,
    // The same keys get the same values again. A second replacement would delete the writes since the first.
    isIdempotent: !options.replace,
    waitMs: maxWaitMs,
  });
