import { expect, test } from "vitest";
import type { ReadOptions } from "../../src/files/file.ts";
import { read } from "./read.ts";

const named = { keyColumn: "code", valueColumn: "country" };

test.each<[string, ReadOptions]>([
  ["code,country\nAT,Austria", named],
  ["Countries;\r\n\r\nCountry;Code\r\nAustria;AT", named],
  ["key,name,value,code,country\n1,2,3,AT,Austria", named],
  ["code,country,value,base64\nAT,Austria,eA==,true", named],
  ["code,value\nAT,Austria", { keyColumn: "code" }],
  ["name,country\nAT,Austria", { valueColumn: "country" }],
  ["name,key\nAT,Austria", { valueColumn: "key" }],
  ["key,value\nAustria,AT", { keyColumn: "value", valueColumn: "key" }],
  ["id,name\nAT,Austria", { keyColumn: "id", valueColumn: "name" }],
  [
    '"Code, short";"Name\nin full"\nAT;Austria',
    { keyColumn: "Code, short", valueColumn: "name in full" },
  ],
  ['"ISO\ncode",Land\nAT,Austria', { keyColumn: "ISO code", valueColumn: "Land" }],
  [
    "#,%,Name (de),Name [de]\nAT,1,Österreich,Austria",
    { keyColumn: "#", valueColumn: "Name [de]" },
  ],
  ['[{"code":"AT","country":"Austria","value":null}]', named],
  ['{"code":"AT","country":"Austria"}', { ...named, format: "jsonl" }],
])("%j is read with the columns %j", async (file, options) => {
  expect((await read(file, options)).keys).toEqual([{ key: "AT", value: "Austria" }]);
});

test.each<[string, ReadOptions, string[], string[]]>([
  ["code,country\nAT,Austria", {}, ["code", "country"], ["keyColumn", "valueColumn"]],
  ['"a, b";c;d\n1;2;3', {}, ["a, b", "c", "d"], ["keyColumn", "valueColumn"]],
  ["name\tcountry\nAT\tAustria", {}, ["name", "country"], ["valueColumn"]],
  ["key,value\nAT,Austria", { keyColumn: "code" }, ["key", "value"], ["keyColumn"]],
  ['[{"code":"AT","value":"Austria"}]', {}, ["code", "value"], ["keyColumn"]],
  ['[{"key":"AT","value":"Austria"}]', named, ["key", "value"], ["keyColumn", "valueColumn"]],
])("%j with %j is refused with its columns", async (file, stated, columns, options) => {
  const message = expect.stringContaining(columns.map((name) => `"${name}"`).join(", "));
  await expect(read(file, stated)).rejects.toMatchObject({ message, columns, options });
});

test.each<[string, ReadOptions, string]>([
  ['{"a":"1"}', named, "the format object has no columns"],
  [
    '[{"key":"a","flags":0,"value":"MQ=="}]',
    { keyColumn: "key" },
    "the format consul has no columns",
  ],
  ["code,Code ,country\n1,2,3", { ...named, keyColumn: "CODE" }, "have the same meaning"],
  ["code,country\nAT,Austria", { ...named, valueColumn: "code" }, "need different columns"],
])("%j is refused with the columns %j", async (file, options, message) => {
  await expect(read(file, options)).rejects.toThrow(message);
});

test.each<[string, string, ReadOptions]>([
  ["key,value", "key,value", {}],
  ["key,value", "\ufeffValue,KEY", {}],
  ["key,value", "name,value_b64", {}],
  ["key,value", '\ufeff"key","value"', {}],
  ["key,value", '"ttl","value","key"', {}],
  ["Key*,Value*", "Value*,Key*", {}],
  ["Größe,Maß", "MAß,größe", { keyColumn: "größe", valueColumn: "maß" }],
  ["Code (ISO),Land", "Land,Code (ISO)", { keyColumn: "code iso", valueColumn: "land" }],
  ["code,country", "key,value", named],
  ["Item ID,Price ($)", "price,item_id", { keyColumn: "item_id", valueColumn: "price" }],
  ["item_id,price", "ItemId,Price ($)", { keyColumn: "item_id", valueColumn: "price" }],
])("after the header %j, the row %j is no data", async (header, row, options) => {
  await expect(read(`${header}\na,1\n${row}\nb,2\n`, options)).rejects.toThrow(
    "row 3: names the columns again",
  );
});

test.each(["\ufeffb,2", "sep=,", "\ufeffsep=,"])("the row %j begins another file", async (row) => {
  await expect(read(`key,value\na,1\n${row}\n`)).rejects.toThrow(/^row 3: .* were joined/);
});

test.each([
  " key | value \n-----+-------\n a   | 1\n(1 row)\n",
  "+-----+-------+\n| key | value |\n+-----+-------+\n| a   | 1     |\n",
])("the output %j of a database is refused for its underline", async (file) => {
  await expect(read(file)).rejects.toThrow("underlines the names");
});

test("numbers and flags in chosen fields are read as they are written", async () => {
  const file = '[{"id":1,"price":1.10},{"id":12345678901234567891,"price":false}]';
  expect((await read(file, { keyColumn: "id", valueColumn: "price" })).keys).toEqual([
    { key: "1", value: "1.10" },
    { key: "12345678901234567891", value: "false" },
  ]);
});

test.each([
  ["key", "blue"],
  ["/key", "{value}"],
  ["name", "Name"],
  ["value", "Value"],
  ["/name", "${value}"],
  ["---", "---"],
  ["Total", "1"],
])("the row %s,%s is data", async (key, value) => {
  expect((await read(`key,value\na,1\n${key},${value}\n`)).keys[1]).toEqual({ key, value });
});
