/** Reads the stream of a `put`: a web stream, a stream of Node or another async iterable. */
import { deadlineOf } from "./deadline.ts";
import { invalidCall, QuorumKVError } from "./error.ts";
import { maxStreamBytes, streamBlockBytes } from "./limits.ts";
import { abortWith, ignore, until } from "./time.ts";
import { encode, isBytes, toBytes, typeOf } from "./value.ts";

/** A source or an iterator that has been read looks empty, so a second `put` of it would erase the value. */
const used = new WeakSet<object>();

/**
 * Runs a function with the reader of a stream. After an error, the stream is cancelled, and no read succeeds.
 *
 * @param length the option of `put`.
 * @throws QuorumKVError at once if the stream fails, has a wrong length, or has been read before, even in part; or the reason
 *   of the signal.
 */
export async function withStream<Result>(
  source: AsyncIterable<unknown>,
  length: number | undefined,
  signal: AbortSignal | undefined,
  use: (reader: StreamReader) => Promise<Result>,
): Promise<Result> {
  const iterator = takeOver(source);
  const end = new AbortController();
  const detach = abortWith(signal, end);
  const parts = withLength(bytesOf(iterator, end.signal), length);
  const deadline = deadlineOf(signal);
  const read = async (): Promise<Uint8Array | undefined> => {
    try {
      const next = parts.next();
      const { value } = await (deadline?.awaitSender(next) ?? next);
      end.signal.throwIfAborted();
      return value;
    } catch (error) {
      end.abort(error);
      throw error;
    }
  };
  try {
    if ((length ?? 0) > maxStreamBytes) throw tooLarge();
    return await until(end.signal, use(read));
  } catch (error) {
    end.abort(error);
    cancel(source, iterator).catch(ignore);
    throw error;
  } finally {
    detach();
  }
}

/** Returns at least one byte, or undefined after the last. */
export type StreamReader = () => Promise<Uint8Array | undefined>;

export async function readAll(read: StreamReader): Promise<Uint8Array<ArrayBuffer>> {
  const blocks: Uint8Array[] = [];
  let size = 0;
  for (let part; (part = await read());) {
    while (part.length > 0) {
      const offset = size % streamBlockBytes;
      if (offset === 0) blocks.push(new Uint8Array(streamBlockBytes));
      const fitting = part.subarray(0, streamBlockBytes - offset);
      blocks.at(-1)!.set(fitting, offset);
      size += fitting.length;
      part = part.subarray(fitting.length);
    }
  }
  const bytes = new Uint8Array(size);
  for (const [i, block] of blocks.entries())
    bytes.set(block.subarray(0, size - i * streamBlockBytes), i * streamBlockBytes);
  return bytes;
}

export const readStream = (source: AsyncIterable<unknown>): Promise<Uint8Array<ArrayBuffer>> =>
  withStream(source, undefined, undefined, readAll);

/** Converts the option `length`, which can be the header `Content-Length`. */
export function parseLength(length: number | string | null | undefined): number | undefined {
  if (length === undefined || length === null) return undefined;
  if (/^\d+$/.test(String(length))) return Number(length);
  throw invalidCall("bad_parameter", `length must be a number of bytes, or null, not "${length}"`);
}

type Parts = AsyncGenerator<Uint8Array, undefined, undefined>;

async function* bytesOf(iterator: AsyncIterator<unknown>, signal: AbortSignal): Parts {
  /** Text is held back while it ends within a surrogate pair. */
  let text = "";
  try {
    for (;;) {
      const { done, value } = await until(signal, Promise.resolve(iterator.next()));
      const isText = !done && typeof value === "string";
      if (isText && /[\ud800-\udbff]/.test((text += value).slice(-1))) continue;
      if (text) yield encode(text);
      text = "";
      if (done) return;
      if (isBytes(value)) yield toBytes(value);
      else if (!isText)
        throw new TypeError(`its parts must be text or bytes, not ${typeOf(value)}`);
    }
  } catch (cause) {
    signal.throwIfAborted();
    throw new QuorumKVError(
      `the stream has failed: ${String(cause)}`,
      { code: "bad_value" },
      {},
      { cause },
    );
  }
}

/** Passes the parts on that are not empty, and checks their total size. */
async function* withLength(parts: Parts, length: number | undefined): Parts {
  let size = 0;
  for await (const part of parts) {
    size += part.length;
    if (size > (length ?? Infinity))
      throw invalidCall("bad_value", `the stream has more than its length of ${length} bytes`);
    if (size > maxStreamBytes) throw tooLarge();
    if (part.length > 0) yield part;
  }
  if (size < (length ?? 0))
    throw invalidCall("bad_value", `the stream has ended after ${size} of its ${length} bytes`);
}

function tooLarge(): QuorumKVError {
  return new QuorumKVError(
    `the value has more than ${maxStreamBytes} bytes; split it over several keys`,
    { code: "value_too_large", status: 413 },
  );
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
