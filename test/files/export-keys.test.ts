import { expect, test } from "vitest";
import { readFile } from "../../src/files/file.ts";

async function read(text: string): Promise<unknown[]> {
  async function* chunks() {
    yield Buffer.from(text);
  }
  const lines: unknown[] = [];
  for await (const line of (await readFile(chunks())).lines)
    lines.push(JSON.parse(line.text as string));
  return lines;
}

const plain = { key: "a", value: "x" };

test.each<[object, object]>([
  [{ metadata_json: null, lease: null, expiration: null }, plain],
  [{ metadata_json: "", lease: "" }, plain],
  [{ lease: "12 months" }, plain],
  [{ lease: "42" }, plain],
  [{ lease: "12.50" }, plain],
  [
    { lease: "42", lease_ttl: 10 },
    { ...plain, lease: "42", lease_ttl: 10 },
  ],
  [
    { lease: "2-10.mjkq1x2a", metadata_json: null },
    { ...plain, lease: "2-10.mjkq1x2a" },
  ],
  [
    { metadata_json: "1.0", metadata: null, value_b64: null, expiration: null },
    { ...plain, metadata_json: "1.0" },
  ],
  [
    { value: null, value_b64: "AAE=" },
    { key: "a", value_b64: "AAE=" },
  ],
])("A key with %j is read as %j", async (fields, expected) => {
  const record = { ...plain, ...fields };
  for (const file of [[record], { a: record }])
    expect(await read(JSON.stringify(file))).toEqual([expected]);
});

test("In JSON Lines, any id is a lease, as in the exports of release 0.2", async () => {
  const lines = [plain, { key: "b", value: "x", lease: "42" }];
  expect(await read(lines.map((line) => JSON.stringify(line)).join("\n"))).toEqual(lines);
});
