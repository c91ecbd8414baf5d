import { type ReadOptions, readFile } from "../../src/files/file.ts";

/** Returns the keys and warnings of a file that arrives in pieces of `size` bytes. */
export async function read(content: string | Uint8Array, options: ReadOptions = {}, size = 7) {
  const bytes = Buffer.from(content);
  async function* pieces() {
    for (let i = 0; i < bytes.length; i += size) yield bytes.subarray(i, i + size);
  }
  const { lines, report } = await readFile(pieces(), options);
  const keys: object[] = await Array.fromAsync(lines, ({ text }) => JSON.parse(text as string));
  return { keys, warnings: report.describe() };
}
