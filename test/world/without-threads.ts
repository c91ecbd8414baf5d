/** Node hashes, signs and compresses in other threads, for which the virtual time does not wait. These replacements use none. */
import { createHash, createHmac } from "node:crypto";
import { gzipSync } from "node:zlib";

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
  constructor() {
    const chunks: Uint8Array[] = [];
    super({
      transform: (chunk) => void chunks.push(chunk),
      flush: (output) => output.enqueue(gzipSync(Buffer.concat(chunks))),
    });
  }
}

/** True while another thread opens, reads, writes or closes a file, as for the CLI. */
export const isFileBusy = (): boolean =>
  process
    .getActiveResourcesInfo()
    .some((name) => name.startsWith("FSReq") || name.endsWith("CloseReq"));
