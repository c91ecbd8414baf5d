/**
 * Sends a large stream of known length while it is read. workerd ends a body normally after its stream has failed, so only
 * the length shows the store that a part is missing.
 *
 * Invariant: the last byte leaves only after the stream has ended without an error.
 */
import { largeWriteBytes } from "./limits.ts";
import type { StreamReader } from "./stream.ts";
import { ignore } from "./time.ts";

interface Workerd {
  readonly FixedLengthStream?: new (length: number) => TransformStream<Uint8Array, Uint8Array>;
}

/** False for a small value, which is worth its memory because it can be retried, and in a browser, which drops the length. */
export const isWorthStreaming = (length: number | undefined): length is number =>
  (length ?? 0) > largeWriteBytes &&
  new Request("http://quorumkv", { headers: { "Content-Length": "0" } }).headers.has(
    "Content-Length",
  );

/** The body of a request that has only one attempt. */
export class Upload {
  declare readonly length: number;
  readonly #read: StreamReader;

  constructor(read: StreamReader, length: number) {
    this.#read = read;
    this.length = length;
  }

  /**
   * Returns the options for `fetch`. No redirect can be followed, since that would need the stream again.
   *
   * @param onWait called with true when the upload begins to wait for its stream, and with false when it continues.
   */
  open(onWait: (isWaiting: boolean) => void): RequestInit & { readonly duplex?: "half" } {
    let left = this.length;
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      onWait(true);
      // The stream may reuse its buffer for the next part.
      const part = new Uint8Array((await this.#read())!);
      left -= part.length;
      if (left === 0) await this.#read();
      onWait(false);
      controller.enqueue(part);
      if (left === 0) controller.close();
    };
    const body = new ReadableStream<Uint8Array>({ pull }, { highWaterMark: 0 });
    const { FixedLengthStream } = globalThis as Workerd;
    // Node keeps a copy of the whole body unless redirects are errors.
    if (!FixedLengthStream) return { body, duplex: "half", redirect: "error" };
    // workerd sends a Content-Length only for its own kind of stream.
    const { readable, writable } = new FixedLengthStream(this.length);
    body.pipeTo(writable).catch(ignore);
    return { body: readable, redirect: "manual" };
  }
}
