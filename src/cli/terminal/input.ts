import { createReadStream } from "node:fs";
import { stat } from "node:fs/promises";
import { exitCodes, Failure } from "../failure.ts";
import type { Io } from "../io.ts";

/** A file or standard input. */
export interface Input {
  readonly name: string;
  /** In bytes; null if unknown. */
  readonly size: number | null;
  readonly chunks: AsyncIterable<Uint8Array>;
}

/**
 * Opens a file, or standard input without a path or with `-`.
 *
 * @throws Failure if there is no such file.
 */
export async function openInput(io: Io, path = "-"): Promise<Input> {
  if (path === "-") {
    if (io.stdin.isTerminal) {
      await io.stderr.write("quorumkv: type the input, and end it with Ctrl-D in a new line\n");
    }
    return { name: "standard input", size: null, chunks: io.stdin };
  }
  try {
    const stats = await stat(path);
    if (stats.isDirectory()) throw new Error(`${path} is a directory`);
    const size = stats.isFile() ? stats.size : null;
    return { name: path, size, chunks: createReadStream(path, { highWaterMark: 1024 * 1024 }) };
  } catch (error) {
    const message = `cannot read the file: ${(error as Error).message}`;
    throw new Failure("bad_file", exitCodes.failed, message, { cause: error });
  }
}

/** @throws Failure if the input has more bytes than `limit`. */
export async function readAll({ name, chunks }: Input, limit: number): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of chunks) {
    size += chunk.byteLength;
    if (size > limit) {
      const message = `${name} has more than ${limit} bytes, the limit`;
      throw new Failure("value_too_large", exitCodes.failed, message);
    }
    parts.push(chunk);
  }
  return Buffer.concat(parts);
}
