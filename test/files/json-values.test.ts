/** Values that are JSON are stored as `put` stores them, with their exact digits. */
import { expect, test } from "vitest";
import type { ReadOptions } from "../../src/files/file.ts";
import { read } from "./read.ts";

const typed = (value: string, key = "a") => ({ key, value, content_type: "application/json" });
const exact = '{"id":12345678901234567890,"price":1.10}';
const object = { format: "object" } as const;
const rows = { keyColumn: "id", wholeRow: true };

test.each<[string, ReadOptions, string]>([
  ['{"a":true}', {}, "true"],
  ['{"a":1.10}', {}, "1.10"],
  ['{"a":{"value":[1.10]}}', {}, "[1.10]"],
  ['[{"key":"a","value":0}]', {}, "0"],
  ['[{"key":"a","value":false,"value_b64":null}]', {}, "false"],
  [`{"key":"a","value":${exact}}`, {}, exact],
  ['{"id":"a","tags":[ "x", "y" ]}', { keyColumn: "id", valueColumn: "tags" }, '["x","y"]'],
  [`{"a":${exact}}`, object, exact],
  ['{"a":{"value":5,"unit":"kg"}}', object, '{"value":5,"unit":"kg"}'],
  ['{"a":{"value":"5"}}', { ...object, wholeRow: true }, '{"value":"5"}'],
  [`[{"id": "a", "n": null, "value": ${exact}}]`, rows, `{"id":"a","n":null,"value":${exact}}`],
  [",id,2027,__proto__,\n0,a,007,,", rows, '{"column 1":"0","id":"a","2027":"007","__proto__":""}'],
  [
    "key,base64,content_type\na,true,x",
    { wholeRow: true, otherColumns: "use" },
    '{"key":"a","base64":"true","content_type":"x"}',
  ],
  [",id\n0,a", rows, '{"column 1":"0","id":"a"}'],
  [",n\na,1", { ...rows, keyColumn: "column 1" }, '{"column 1":"a","n":"1"}'],
  [",Title\n,n,m\na,1,2", { ...rows, keyColumn: "column 1" }, '{"column 1":"a","n":"1","m":"2"}'],
  ["id,\na,1", rows, '{"id":"a","column 2":"1"}'],
  ["id\na", rows, '{"id":"a"}'],
])("%j with %j has the value %s", async (file, options, value) => {
  expect(await read(file, options)).toEqual({ keys: [typed(value)], warnings: {} });
});

test("a record's own content type wins", async () => {
  const record = { key: "a", value: {}, content_type: "application/geo+json" };
  expect((await read(JSON.stringify([record]))).keys).toEqual([{ ...record, value: "{}" }]);
});

test("a whole row can have one cell with another delimiter in it", async () => {
  const { keys } = await read("id\na;b", rows);
  expect(keys).toEqual([typed('{"id":"a;b"}', "a;b")]);
});

test("a setting with the name done is no last line of an export", async () => {
  expect((await read('{"done":true}')).keys).toEqual([typed("true", "done")]);
});

test("objects are values throughout a file in which the first one is", async () => {
  const { keys } = await read('{"a":{"n":1},"b":{"value":null},"c":{"value":"1"}}', object);
  expect(keys).toEqual([
    typed('{"n":1}'),
    typed('{"value":null}', "b"),
    typed('{"value":"1"}', "c"),
  ]);
});

test.each<[string, ReadOptions, string]>([
  ['{"cfg":{"n":1}}', {}, "choose the format object"],
  ['{"count":1,"users":[{"id":"a"}]}', {}, "choose the format object"],
  ['{"a":{"value":"1"},"b":{"n":1}}', object, "store the whole row"],
  ['[{"key":"a","value":0,"value_b64":"QQ=="}]', {}, "has both value and value_b64"],
  ['{"a":}', {}, "is not valid JSON"],
  ['[{"key":"a","value":1234,"base64":true}]', {}, "must be of type string"],
  ['[{"key":"a","value":1234}]', { format: "consul" }, "must be base64"],
  ['[{"key":"a","value":1}]', { isBulkFile: true }, "must be of type string"],
  ["id,n\na,1\nn,id", rows, "row 3: names the columns again"],
])("%j with %j is refused", async (file, options, message) => {
  await expect(read(file, options)).rejects.toThrow(message);
});
