import { lazy } from "../../lazy.ts";
import { InvalidFile } from "../invalid-file.ts";
import { describeBinaryFile } from "./signature.ts";

/** Few requests need the library, and the Worker starts sooner without it. */
const loadGzip = lazy(() => import("./gzip.ts"));

/** A download can compress a file again. Each layer needs memory, and a gzip file can even contain itself. */
const maxGzipLayers = 3;

/** The first bytes of a file, by which its encoding or format is recognised. */
const startBytes = 512;

/**
 * Decodes a file as people save it: UTF-8 or UTF-16, with or without a byte-order mark, and also
 * compressed with gzip.
 *
 * @param stated the encoding that the user has stated: others, such as those of old spreadsheets, cannot be
 * told apart.
 * @param onGzip called if the file is compressed.
 * @throws InvalidFile for any other file, with its format if that is known.
 */
export async function* decodeText(
  chunks: AsyncIterable<Uint8Array>,
  stated: string | null = null,
  onGzip?: () => void,
): AsyncGenerator<string> {
  let [start, file] = await peek(chunks);
  for (let layers = 0; start[0] === 0x1f && start[1] === 0x8b; layers++) {
    if (layers === maxGzipLayers) {
      throw new InvalidFile(
        `the file is compressed more than ${layers} times: decompress it first`,
      );
    }
    onGzip?.();
    const { gunzip } = await loadGzip();
    [start, file] = await peek(gunzip(file));
  }
  const encoding = stated ?? encodingOf(start);
  const binaryFile = describeBinaryFile(start);
  if (binaryFile !== null) throw new InvalidFile(binaryFile);
  if (encoding === "utf-8" && start.subarray(0, 16).includes(0)) {
    throw new InvalidFile("the file is no text: save it as CSV or JSON");
  }
  // Leaves out a byte-order mark.
  const decoder = new TextDecoder(encoding, { fatal: true, ignoreBOM: false });
  const decode = (chunk?: Uint8Array): string => {
    try {
      return chunk === undefined ? decoder.decode() : decoder.decode(chunk, { stream: true });
    } catch {
      const name = encoding.toUpperCase();
      throw new InvalidFile(
        `the text is not valid ${name}: save it in UTF-8, and send it as it is, or state its encoding, like quorumkv import --encoding windows-1252`,
      );
    }
  };
  for await (const chunk of file) yield decode(chunk);
  yield decode();
}

/** A file begins with an ASCII character, which has a zero byte beside it in UTF-16. */
function encodingOf([first, second]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return "utf-16be";
  return "utf-8";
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
