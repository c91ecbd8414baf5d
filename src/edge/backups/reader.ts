import { Problem } from "../../base/problem.ts";
import { retrying } from "./bucket.ts";
import { fileKey, type Manifest } from "./catalog.ts";

/**
 * Reads a file of a backup.
 *
 * @param name that of the file, or its number, from 1.
 * @throws Problem if it is missing or damaged.
 */
export async function readFile(
  bucket: R2Bucket,
  { namespace, id, files }: Manifest,
  name: string | number,
): Promise<Uint8Array> {
  const file = files.find((each, i) => each.name === name || i + 1 === name);
  if (file === undefined) {
    const detail = `the backup ${id} of ${namespace} has ${files.length} files, and none is ${name}`;
    throw new Problem("backup_not_found", detail);
  }
  const data = await retrying(async () => {
    const object = await bucket.get(fileKey(namespace, id, file.name));
    return object === null ? null : object.arrayBuffer();
  });
  const sha256 =
    data === null ? null : new Uint8Array(await crypto.subtle.digest("SHA-256", data)).toHex();
  if (sha256 === file.sha256) return new Uint8Array(data!);
  const mistake = data === null ? "is missing" : "differs from what was stored";
  const detail = `${file.name} of the backup ${id} of ${namespace} ${mistake}: use another backup`;
  throw new Problem("backup_damaged", detail);
}

/** Bytes that are decompressed at once. */
const chunkBytes = 64 * 1024;

/** Divides a file, so that not all of its text is in memory at the same time. */
export async function* toChunks(file: Uint8Array): AsyncGenerator<Uint8Array, void> {
  for (let at = 0; at < file.byteLength; at += chunkBytes) {
    yield file.subarray(at, at + chunkBytes);
  }
}
