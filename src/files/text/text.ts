import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { lazy } from "../../lazy.ts";
import { InvalidFile } from "../invalid-file.ts";

/** Few requests need the library, and the Worker starts sooner without it. */
const loadGzip = lazy(() => import("./gzip.ts"));

/** Enough for a byte-order mark. */
const startBytes = 3;

export interface Decoded {
  readonly texts: AsyncIterable<string>;
  readonly isGzip: boolean;
}

/**
 * Decodes a file, which can be compressed with gzip. A byte-order mark overrides the stated encoding, as on the web.
 * The texts throw an InvalidFile for bytes that are no such text.
 */
export async function decodeText(
  chunks: AsyncIterable<Uint8Array>,
  stated: string = "utf-8",
): Promise<Decoded> {
  let [start, file] = await peek(chunks);
  const isGzip = start[0] === 0x1f && start[1] === 0x8b;
  if (isGzip) [start, file] = await peek((await loadGzip()).gunzip(file));
  return { texts: decodeChunks(file, getBOMEncoding(start) ?? stated), isGzip };
}

async function* decodeChunks(
  chunks: AsyncIterable<Uint8Array>,
  encoding: string,
): AsyncGenerator<string> {
  const decoder = new TextDecoder(encoding, { fatal: true, ignoreBOM: false });
  const decode = (chunk?: Uint8Array): string => {
    try {
      const text = decoder.decode(chunk, { stream: chunk !== undefined });
      // UTF-16 without a mark, and many binary files, are valid text with zero bytes.
      if (!text.includes("\0")) return text;
    } catch {
      // The decoder only says that the bytes are invalid.
    }
    throw new InvalidFile(
      `the file is not valid ${encoding.toUpperCase()}, or has zero bytes. If it is a spreadsheet, save it as "CSV UTF-8"; if it is an archive, unpack it. ` +
        "If it is text in another encoding, such as windows-1252 or UTF-16 without a byte-order mark, save it in UTF-8, or state its encoding",
      { options: ["encoding"] },
    );
  };
  for await (const chunk of chunks) yield decode(chunk);
  yield decode();
}

/** Returns the first bytes, and all of the file. */
async function peek(
  chunks: AsyncIterable<Uint8Array>,
): Promise<readonly [start: Uint8Array, file: AsyncIterable<Uint8Array>]> {
  const source = chunks[Symbol.asyncIterator]();
  const first: Uint8Array[] = [];
  let size = 0;
  while (size < startBytes) {
    const next = await source.next();
    if (next.done === true) break;
    first.push(next.value);
    size += next.value.byteLength;
  }
  const start = Uint8Array.from(first.flatMap((chunk) => [...chunk.subarray(0, startBytes)]));
  async function* all(): AsyncGenerator<Uint8Array> {
    try {
      yield* first;
      yield* { [Symbol.asyncIterator]: () => source };
    } finally {
      await source.return?.();
    }
  }
  return [start.subarray(0, startBytes), all()];
}
