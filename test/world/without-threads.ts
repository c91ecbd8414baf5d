/** Node hashes, signs and compresses in other threads, for which the virtual time does not wait. These replacements use none. */
import { createHook } from "node:async_hooks";
import { createHash, createHmac } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";

const { subtle } = crypto;
const importKey = subtle.importKey.bind(subtle) as (...args: unknown[]) => Promise<CryptoKey>;
const secrets = new WeakMap<CryptoKey, Uint8Array>();

const hmac = (key: CryptoKey, data: ArrayBuffer): Buffer =>
  createHmac("sha256", secrets.get(key)!).update(new Uint8Array(data)).digest();

/** The methods of `crypto.subtle` for SHA-256 and its HMAC. */
export const subtleMethods = {
  digest: async (_: unknown, data: ArrayBuffer) =>
    Uint8Array.from(createHash("sha256").update(new Uint8Array(data)).digest()).buffer,
  async importKey(...args: unknown[]): Promise<CryptoKey> {
    const key = await importKey(...args);
    secrets.set(key, new Uint8Array(args[1] as ArrayBuffer));
    return key;
  },
  sign: async (_: unknown, key: CryptoKey, data: ArrayBuffer) =>
    Uint8Array.from(hmac(key, data)).buffer,
  verify: async (_: unknown, key: CryptoKey, signature: ArrayBuffer, data: ArrayBuffer) =>
    hmac(key, data).equals(new Uint8Array(signature)),
};

/** Replaces `new CompressionStream("gzip")`. */
export class GzipStream extends TransformStream<Uint8Array, Uint8Array> {
  constructor(_format: string, convert = gzipSync) {
    const chunks: Uint8Array[] = [];
    super({
      transform: (chunk) => void chunks.push(chunk),
      flush: (output) => output.enqueue(convert(Buffer.concat(chunks))),
    });
  }
}

/** Replaces `new DecompressionStream("gzip")`. */
export class GunzipStream extends GzipStream {
  constructor(format: string) {
    super(format, gunzipSync);
  }
}

/**
 * Tracks the requests with which other threads open, read, write or close files, as for the CLI.
 * `process.getActiveResourcesInfo` would miss `readFile` and `writeFile`, which run as one job.
 */
export function watchFiles(): { isBusy(): boolean; stop(): void } {
  const pending = new Set<number>();
  const hook = createHook({
    trackPromises: false,
    init(id, type) {
      if (type.startsWith("FSREQ") || type === "FILEHANDLECLOSEREQ") pending.add(id);
    },
    before: (id) => void pending.delete(id),
  }).enable();
  return { isBusy: () => pending.size > 0, stop: () => void hook.disable() };
}
