/** Converts the streams of Node, and other async iterables, to the web streams that `fetch` sends in every runtime. */
import { invalidCall, type QuorumKVError } from "./error.ts";
import { encode, isBytes, toBytes, typeOf } from "./value.ts";

/** A source or an iterator that has been read looks empty, so a second `put` of it would erase the value. */
const used = new WeakSet<object>();

/** The errors of the converted streams. `fetch` reports them as a lost connection. */
export const streamErrors = new WeakMap<object, QuorumKVError>();

/** @throws QuorumKVError for a stream that has been read, even in part. */
export function toWebStream(source: AsyncIterable<unknown>): ReadableStream {
  if (source instanceof ReadableStream) return source;
  const iterator = source[Symbol.asyncIterator]();
  const node = source as { readonly readableEnded?: boolean; readonly readableDidRead?: boolean };
  if (used.has(source) || used.has(iterator) || node.readableEnded || node.readableDidRead)
    throw invalidCall("bad_value", "the stream has already been read: open a new one");
  used.add(source).add(iterator);
  const parts = bytesOf({ [Symbol.asyncIterator]: () => iterator });
  const stream: ReadableStream = new ReadableStream({
    async pull(controller): Promise<void> {
      const part = await parts.next().catch((cause: unknown) => {
        const error = invalidCall("bad_value", `the stream has failed: ${String(cause)}`);
        streamErrors.set(stream, Object.assign(error, { cause }));
        throw error;
      });
      if (part.done) controller.close();
      else controller.enqueue(part.value);
    },
    cancel: async (): Promise<void> => void (await parts.return()),
  });
  return stream;
}

/** Yields copies, since a source may reuse its buffer. It yields no empty part, which can stall `fetch`. */
async function* bytesOf(source: AsyncIterable<unknown>): AsyncGenerator<Uint8Array, void> {
  /** Text is held back while it ends within a surrogate pair. */
  let text = "";
  for await (const part of source) {
    if (typeof part === "string") {
      text += part;
      if (/[\ud800-\udbff]/.test(text.slice(-1))) continue;
    } else if (!isBytes(part)) {
      throw new TypeError(`its parts must be text or bytes, not ${typeOf(part)}`);
    }
    if (text) yield encode(text);
    text = "";
    if (isBytes(part) && part.byteLength > 0) yield toBytes(part).slice();
  }
  if (text) yield encode(text);
}
