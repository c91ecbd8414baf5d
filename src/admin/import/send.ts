/** Imports a file of any size, which the caller has read into the lines of an export. */
import type { Connection } from "../../client/connection.ts";
import { QuorumKVError } from "../../client/error.ts";
import type { Import } from "../../protocol/bodies.ts";
import type { ImportResult } from "../../protocol/import.ts";
import { call } from "../call.ts";
import { header, type Piece } from "../replace.ts";
import { type ImportLine, keyOf } from "./lines.ts";
import { type ImportControl, type Imported, importRequest, ImportRun, trailer } from "./run.ts";

/**
 * The most that one request carries. Cloudflare accepts 100 MB, but a request that fails is retried as a
 * whole, and the store writes 1,000 to 3,000 small keys a second.
 */
const maxBytes = 8 * 1024 * 1024;
const maxLines = 10_000;

/** The result of a dry run, in which `imported` counts the keys that an import would write. */
export type PreviewResult = Import & Required<Pick<Import, "dry_run" | "keys">>;

/**
 * Adds keys to the existing ones.
 *
 * @param mayRepeat returns false while no key has occurred twice, which saves reads.
 * @throws Stopped<ImportEffect>
 */
export function addKeys(
  connection: Connection,
  lines: AsyncIterable<ImportLine>,
  control: ImportControl = {},
  mayRepeat = (): boolean => true,
): Promise<Imported> {
  const run = new ImportRun(connection, control);
  return run.perform(() =>
    sendBatches(lines, async (body, batch) => {
      if (mayRepeat()) run.reconsider(() => batch.map(keyOf));
      const result = await run.add(body, {}, mayRepeat());
      await control.onProgress?.(run.effect);
      return result;
    }),
  );
}

/**
 * Checks keys, and writes nothing.
 *
 * @param replace whether they would replace all existing ones.
 */
export async function previewKeys(
  connection: Connection,
  lines: AsyncIterable<ImportLine>,
  replace: boolean,
): Promise<PreviewResult> {
  let keys: PreviewResult["keys"] = [];
  const sum = await sendBatches(lines, async (body) => {
    const request = importRequest(body, { dry_run: true, replace });
    const result = await call(connection, "import", request);
    if (keys.length === 0) keys = result.keys!;
    return result;
  });
  return { dry_run: true, ...sum, keys };
}

/** Sends each batch as a complete export, so that the store need not recognise its format. Returns the sum of the results. */
async function sendBatches(
  lines: AsyncIterable<ImportLine>,
  send: (body: Uint8Array, batch: readonly ImportLine[]) => Promise<ImportResult>,
): Promise<ImportResult> {
  let [imported, leased, expired] = [0, 0, 0];
  for await (const { lines: all } of batchesOf(lines)) {
    const batch = all.filter(({ type }) => type !== "last");
    // An import ignores the namespace and revision in the first line.
    if (batch[0]?.type !== "first") batch.unshift({ type: "first", text: header, place: "line 0" });
    const body = toBody(batch, trailer(batch.length - 1));
    const result = await withPlaces(send(body, batch), batch);
    imported += result.imported;
    leased += result.skipped.leased;
    expired += result.skipped.expired;
  }
  return { imported, skipped: { leased, expired }, revision: 0 };
}

/** Returns the pieces of a restore that replaces all keys by those of an export. */
export async function* piecesOf(lines: AsyncIterable<ImportLine>): AsyncGenerator<Piece> {
  for await (const { lines: batch, isLast } of batchesOf(lines)) {
    const send: Piece["send"] = (connection, fields) => {
      const request = { ...importRequest(toBody(batch), fields.query!), ...fields };
      const field = isLast ? "imported" : "received";
      return withPlaces(call(connection, "import", { ...request, field }), batch);
    };
    yield { isLast, send };
  }
}

interface Batch {
  readonly lines: readonly ImportLine[];
  readonly isLast: boolean;
}

/** Returns the last batch only when the file is read to its end, and so has no mistake in its structure. */
async function* batchesOf(lines: AsyncIterable<ImportLine>): AsyncGenerator<Batch> {
  let batch: ImportLine[] = [];
  let bytes = 0;
  for await (const line of lines) {
    const size = encoder.encode(line.text).byteLength + 1;
    if (batch.length > 0 && (bytes + size > maxBytes || batch.length === maxLines)) {
      yield { lines: batch, isLast: false };
      batch = [];
      bytes = 0;
    }
    batch.push(line);
    bytes += size;
  }
  yield { lines: batch, isLast: true };
}

const encoder = new TextEncoder();

/** Omits trailing whitespace: a file can have kinds of it that JSON does not allow. */
const toBody = (lines: readonly ImportLine[], ...added: readonly string[]): Uint8Array =>
  encoder.encode([...lines.map(({ text }) => text.trimEnd()), ...added].join("\n"));

/** Replaces the number of a line in the request by its place in the file, if the request fails. */
const withPlaces = <Result>(sent: Promise<Result>, lines: readonly ImportLine[]): Promise<Result> =>
  sent.catch((error: unknown) => {
    if (!(error instanceof QuorumKVError)) throw error;
    const message = error.message.replace(
      /^line (\d+)(?=:)/,
      (text, line) => lines[Number(line) - 1]?.place ?? text,
    );
    throw new QuorumKVError(message, error, error.details);
  });
