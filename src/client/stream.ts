/**
 * Reads the stream of a `put` to its end before anything is sent. The stream cannot be the body of the request: workerd
 * ends a body normally after its stream has failed, so the store would take the bytes so far for the value.
 */
import { invalidCall, QuorumKVError } from "./error.ts";
import { ignore, until } from "./time.ts";
import { encode, isBytes, toBytes, typeOf } from "./value.ts";

/** The store's limit for a value. It also ends the reading of an endless stream. */
export const maxStreamBytes = 25 * 1024 * 1024;

/** A source or an iterator that has been read looks empty, so a second `put` of it would erase the value. */
const used = new WeakSet<object>();

/**
 * Returns the bytes of a web stream, a stream of Node or another async iterable. After an error, the stream is cancelled.
 *
 * @throws QuorumKVError if the stream fails, is too long, or has been read before, even in part; or the reason of the signal.
 */
export async function readStream(
  source: AsyncIterable<unknown>,
  signal?: AbortSignal,
): Promise<Uint8Array<ArrayBuffer>> {
  const iterator = takeOver(source);
  // One buffer, because a stream of short parts would take several times its size as a list.
  let bytes = new Uint8Array();
  let size = 0;
  const append = (part: Uint8Array): void => {
    const offset = size;
    if ((size += part.length) > maxStreamBytes) return;
    if (size > bytes.length) {
      const full = bytes;
      bytes = new Uint8Array(Math.min(2 * size, maxStreamBytes));
      bytes.set(full);
    }
    bytes.set(part, offset);
  };
  /** Text is held back while it ends within a surrogate pair. */
  let text = "";
  try {
    while (size <= maxStreamBytes) {
      const { done, value } = await until(signal, Promise.resolve(iterator.next()));
      const isText = !done && typeof value === "string";
      if (isText && /[\ud800-\udbff]/.test((text += value).slice(-1))) continue;
      if (text) append(encode(text));
      text = "";
      if (done) break;
      if (isBytes(value)) append(toBytes(value));
      else if (!isText)
        throw new TypeError(`its parts must be text or bytes, not ${typeOf(value)}`);
    }
  } catch (cause) {
    cancel(source, iterator).catch(ignore);
    signal?.throwIfAborted();
    const message = `the stream has failed: ${String(cause)}`;
    throw new QuorumKVError(message, { code: "bad_value" }, {}, { cause });
  }
  if (size <= maxStreamBytes) return bytes.subarray(0, size);
  cancel(source, iterator).catch(ignore);
  const message = `the value has more than ${maxStreamBytes} bytes; split it over several keys`;
  throw new QuorumKVError(message, { code: "value_too_large", status: 413 });
}

/** An async iterable, with the members that it has if it is a stream of Node. */
interface Source extends AsyncIterable<unknown> {
  readonly readableEnded?: boolean;
  readonly readableDidRead?: boolean;
  destroy?(): void;
}

/** Callers do not wait for the result, because a source that hangs may never confirm its cancellation. */
async function cancel(source: Source, iterator: AsyncIterator<unknown>): Promise<void> {
  // The iterator of Node would close its file or socket only after the pending read.
  if ("readableEnded" in source) source.destroy?.();
  await iterator.return?.();
}

/** @throws QuorumKVError for a stream that has been read, even in part. */
function takeOver(source: Source): AsyncIterator<unknown> {
  if (source instanceof ReadableStream) {
    try {
      // Only a body shows whether a web stream has been read: the constructor then throws.
      const reader = new Response(source).body!.getReader();
      // The stream's own iterator would cancel it only after the pending read, and Safari has none.
      return { next: () => reader.read(), return: () => reader.cancel() } as never;
    } catch {
      throw alreadyRead();
    }
  }
  const iterator = source[Symbol.asyncIterator]();
  if (used.has(source) || used.has(iterator) || source.readableEnded || source.readableDidRead)
    throw alreadyRead();
  used.add(source).add(iterator);
  return iterator;
}

const alreadyRead = (): QuorumKVError =>
  invalidCall("bad_value", "the stream has already been read: open a new one");
