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
  const parts: Uint8Array[] = [];
  let size = 0;
  try {
    for await (const part of bytesOf(iterator, signal)) {
      parts.push(part);
      if ((size += part.length) > maxStreamBytes) break;
    }
  } catch (cause) {
    cancel(iterator).catch(ignore);
    signal?.throwIfAborted();
    const message = `the stream has failed: ${String(cause)}`;
    throw new QuorumKVError(message, { code: "bad_value" }, {}, { cause });
  }
  if (size <= maxStreamBytes) return join(parts, size);
  cancel(iterator).catch(ignore);
  const message = `the value has more than ${maxStreamBytes} bytes; split it over several keys`;
  throw new QuorumKVError(message, { code: "value_too_large", status: 413 });
}

/** Callers do not wait for the result, because a source that hangs may never confirm its cancellation. */
const cancel = async (iterator: AsyncIterator<unknown>): Promise<unknown> => iterator.return?.();

/** @throws QuorumKVError for a stream that has been read, even in part. */
function takeOver(source: AsyncIterable<unknown>): AsyncIterator<unknown> {
  try {
    if (source instanceof ReadableStream) {
      // Only a body shows whether a web stream has been read: the constructor then throws.
      const reader = new Response(source).body!.getReader();
      // The stream's own iterator would cancel it only after the pending read, and Safari has none.
      return { next: () => reader.read(), return: () => reader.cancel() } as never;
    }
    const iterator = source[Symbol.asyncIterator]();
    const node = source as { readonly readableEnded?: boolean; readonly readableDidRead?: boolean };
    if (!used.has(source) && !used.has(iterator) && !node.readableEnded && !node.readableDidRead) {
      used.add(source).add(iterator);
      return iterator;
    }
  } catch {
    // The stream has, or has had, another reader.
  }
  throw invalidCall("bad_value", "the stream has already been read: open a new one");
}

/** Yields copies, since a source may reuse its buffer. */
async function* bytesOf(
  iterator: AsyncIterator<unknown>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array, void> {
  /** Text is held back while it ends within a surrogate pair. */
  let text = "";
  for (let next; !(next = await until(signal, Promise.resolve(iterator.next()))).done;) {
    const part: unknown = next.value;
    if (typeof part === "string") {
      text += part;
      if (/[\ud800-\udbff]/.test(text.slice(-1))) continue;
    } else if (!isBytes(part)) {
      throw new TypeError(`its parts must be text or bytes, not ${typeOf(part)}`);
    }
    if (text) yield encode(text);
    text = "";
    if (isBytes(part)) yield toBytes(part).slice();
  }
  if (text) yield encode(text);
}

function join(parts: readonly Uint8Array[], size: number): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(size);
  let offset = 0;
  for (const part of parts) {
    bytes.set(part, offset);
    offset += part.length;
  }
  return bytes;
}
