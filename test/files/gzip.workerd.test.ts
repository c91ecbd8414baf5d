/** Compressed files in the Workers runtime, whose own decompression is stricter than that of Node. */
import { expect, test } from "vitest";
import { readFile } from "../../src/files/file.ts";

async function gzip(content: string | Uint8Array): Promise<Uint8Array> {
  const compressed = new Response(content).body!.pipeThrough(new CompressionStream("gzip"));
  return new Uint8Array(await new Response(compressed).arrayBuffer());
}

const join = (...parts: readonly (Uint8Array | readonly number[])[]): Uint8Array =>
  Uint8Array.from(parts.flatMap((part) => Array.from(part)));

/** Returns the lines of a file that arrives in pieces of `size` bytes. */
async function linesOf(file: Uint8Array, size: number): Promise<readonly unknown[]> {
  async function* pieces() {
    for (let at = 0; at < file.length; at += size) yield file.subarray(at, at + size);
  }
  return Array.fromAsync((await readFile(pieces())).lines, ({ text }) => text);
}

const start = "key,value\na,";
/** With `start`, exactly as long as two steps of the decompression. */
const value = "1".repeat(128 * 1024 - start.length);
const first = await gzip(start + value);
const second = await gzip("\nb,2\n");

test.each([
  ["several members", join(first, await gzip(""), second)],
  ["zeros at its end", join(first, second, new Uint8Array(600))],
])("a gzip file with %s is read", async (_, file) => {
  for (const size of [1, first.length, 10_000]) {
    expect(await linesOf(file, size)).toEqual([
      JSON.stringify({ key: "a", value }),
      JSON.stringify({ key: "b", value: "2" }),
    ]);
  }
});

const damaged = "the gzip file is damaged or incomplete";

test.each([
  ["a cut second member", join(first, second.subarray(0, -1)), damaged],
  ["a wrong checksum", join(first, second.slice().fill(1, -8, -4)), damaged],
  ["text at its end", join(first, new TextEncoder().encode("done\n")), damaged],
  ["a second layer", await gzip(first), "unpack it"],
  ["only spaces", await gzip(" ".repeat(9 * 1024 * 1024)), "more than 8388608 spaces"],
  ["zstd", join([0x28, 0xb5, 0x2f, 0xfd], first), "unpack it"],
  ["LZ4", join([0x04, 0x22, 0x4d, 0x18], first), "unpack it"],
])("a compressed file with %s is rejected", async (_, file, message) => {
  await expect(linesOf(file, 100)).rejects.toThrow(message);
});

test("a compressed file in UTF-16 is read", async () => {
  const bytes = Array.from("\ufeffkey,value\na,é", (char) => char.charCodeAt(0)).flatMap((unit) => [
    unit % 256,
    unit >> 8,
  ]);
  expect(await linesOf(await gzip(join(bytes)), 1)).toEqual(['{"key":"a","value":"é"}']);
});

test("decompression takes input only as fast as the output is read", async () => {
  const member = await gzip(`a,${"1".repeat(100_000)}\n`);
  let taken = 0;
  async function* members() {
    yield await gzip("key,value\n");
    for (; taken < 1000; taken++) yield member;
  }
  const lines = (await readFile(members())).lines[Symbol.asyncIterator]();
  await lines.next();
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(taken).toBeLessThan(10);
});
