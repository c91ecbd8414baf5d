import { expect, test } from "vitest";
import { read } from "./read.ts";

const table = "key,value\r\na,Köln\r\n";
const utf16 = (text: string): Buffer => Buffer.from(text, "utf16le");

test.each<[string, Uint8Array, string | undefined]>([
  ["windows-1252 with its encoding", Buffer.from(table, "latin1"), "windows-1252"],
  ["UTF-16 with its encoding", utf16(table), "utf-16le"],
  ["big-endian UTF-16 with a mark", utf16(`\ufeff${table}`).swap16(), undefined],
  ["UTF-8 with a mark, and a wrong encoding", Buffer.from(`\ufeff${table}`), "windows-1252"],
  ["UTF-16 with a mark, and a wrong encoding", utf16(`\ufeff${table}`), "windows-1252"],
])("a file in %s is read", async (_, bytes, encoding) => {
  expect((await read(bytes, { encoding }, 1)).keys).toEqual([{ key: "a", value: "Köln" }]);
});

test.each(["–£5", "8×½ in", "MÃ¼ller", "\ufffd"])("the text %s is kept", async (value) => {
  expect((await read(`key,value\r\na,${value}\r\n`)).keys).toEqual([{ key: "a", value }]);
});

test.each<[string, Uint8Array, string | undefined]>([
  ["UTF-16 without a mark", utf16("key,value\na,1"), undefined],
  ["UTF-16 without a mark, and a wrong encoding", utf16(table), "windows-1252"],
  [
    "UTF-32",
    Buffer.from(Uint32Array.from(`\ufeff${table}`, (c) => c.charCodeAt(0)).buffer),
    undefined,
  ],
  [
    "UTF-16 after UTF-8",
    Buffer.concat([Buffer.from(`key,value\n${"a,1\n".repeat(200)}`), utf16("b,2")]),
    undefined,
  ],
  ["a cut character", Buffer.from("key,value\na,ö").subarray(0, -1), undefined],
])("a file with %s is refused with the usual causes", async (_, bytes, encoding) => {
  await expect(read(bytes, { encoding })).rejects.toMatchObject({
    message: expect.stringMatching(/spreadsheet.*archive.*another encoding/),
    options: ["encoding"],
  });
});
