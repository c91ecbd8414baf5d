import { describe, expect, test } from "vitest";
import { readFile } from "../../src/files/file.ts";

/** Reads a file that arrives in small pieces, and returns its warnings. */
async function read(text: string): Promise<object> {
  const bytes = Buffer.from(text);
  async function* pieces() {
    for (let i = 0; i < bytes.length; i += 7) yield bytes.subarray(i, i + 7);
  }
  const { lines, report } = await readFile(pieces());
  await Array.fromAsync(lines);
  return report.describe();
}

const pairs = [
  { key: "a", value: "1" },
  { key: "b", value: "2" },
];
const toLines = (objects: readonly object[], indent = 0): string =>
  objects.map((each) => JSON.stringify(each, null, indent)).join("\n");

describe.each([
  ["a list", JSON.stringify(pairs, null, 2)],
  ["JSON Lines", toLines(pairs)],
  ["a sequence of objects", toLines(pairs, 2)],
  ["an object", '{"a":"1","b":"2"}'],
  ["a dump of etcd", '{"header":{"cluster_id":1},"kvs":[{"key":"YQ==","value":"MQ=="}],"count":1}'],
  [
    "an export",
    toLines([
      { format: "quorumkv-export", version: 1, namespace: "a", revision: 2 },
      ...pairs,
      { done: true, count: 2, revision: 2 },
    ]),
  ],
])("the error for text around %s", (_, json) => {
  test.each([
    ["Proxy detected, using it for all requests", '"Proxy detected, using it for all requests"'],
    ["[ann@host ~]$ cat keys.json", "ann@host ~"],
    ["[2027-01-31 12:00] done", "2027-01-31 12:00"],
    ["# cat keys.json", '"# cat keys.json"'],
    ["\u001b[1mdone\u009b\u202e", String.raw`"\u001b[1mdone\u009b\u202e"`],
    ["x".repeat(500), `"${"x".repeat(60)}…"`],
  ])("quotes it: %#", async (text, quoted) => {
    for (const file of [`${text}\n${json}`, `${json}\r\n${text}\r\n`, `${json}${text}`]) {
      await expect(read(file), file).rejects.toThrow(quoted);
    }
  });

  test("names the cause if the text comes first", async () => {
    await expect(read(`> dump\n\n${json}`)).rejects.toThrow("remove the text before it");
  });
});

test.each([
  ["key,value\na,1\nTotal,1\n,\n", { total_row: "Total" }],
  ["value;key\r\n1;a\r\n1;Grand total:", { total_row: "Grand total:" }],
  ["key,value\nTotal,1\na,1\n", {}],
  ["key,value\na,1\ntotal/2027,Total\n", {}],
])("a table gets a warning only if its last row is a total: %j", async (table, warnings) => {
  expect(await read(table)).toEqual(warnings);
});

const [text, bytes] = [btoa("Welcome\n"), btoa("\u0089PNG\0")];
const listOf = (...values: readonly string[]): string =>
  JSON.stringify(values.map((value, i) => ({ key: `k${i}`, value })));

test.each([
  [listOf(text, "", bytes), 2],
  [listOf(Buffer.from(`a${"€".repeat(400)}`).toString("base64")), 1],
  [`key,value\na,${text}\n`, 1],
  [JSON.stringify({ a: text, b: text }), 2],
  [listOf(text, "plain text"), undefined],
  [listOf("true", "1234", "test", "deadbeef", "AAAA"), undefined],
  [listOf(text, bytes, bytes), undefined],
  [listOf(""), undefined],
  [JSON.stringify([{ key: "a", value: text, base64: false }]), undefined],
  [JSON.stringify([{ key: "a", value: text, flags: 0 }]), undefined],
])("a file gets a warning only if its values are unmarked base64: %#", async (file, count) => {
  expect(await read(file)).toEqual(count === undefined ? {} : { unmarked_base64: count });
});
