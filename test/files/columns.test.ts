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
  // Chosen fields settle the format.
  ['{"code":"AT","country":"Austria"}\n', named],
  ['{\n  "Code": "AT",\n  "Country": "Austria"\n}', named],
  ['{"code":"AT","country":"Austria","done":true,"count":1}', named],
  ['{"value":[1],"code":"AT","country":"Austria"}', named],
  ['[{"code":"AT","country":"Austria","flags":0,"value":"MQ=="}]', named],
  ['{"value":[{"code":"AT","country":"Austria"}],"Count":1}', named],
  // As pandas and R write them.
  [",code,country\n0,AT,Austria", named],
  ['"","key","value"\n"1","AT","Austria"', {}],
  ['"";"code";"country"\r\n"1";"AT";"Austria"', named],
  [",country\nAT,Austria", { ...named, keyColumn: "column 1" }],
  // Titles.
  ['\t"Länder, 2027"\ncode\tcountry\nAT\tAustria', named],
  [',"Länder; 2027",\n,,\n,code,country\n,AT,Austria', named],
  ['"Länder,\n2027";\n\nsep=;\ncode;country\nAT;Austria', named],
  ["Länder, 2027;\ncode;country\nAT;Austria", named],
  ["Prices | 2027,\nkey,value\nAT,Austria", {}],
  ["key;value;note\nAT;Austria;x,key,value,ttl", {}],
  ['Maps of 5" disks\ncode,country\nAT,Austria', named],
  ['"code", "country"\n"AT", "Austria"', named],
  // Other columns are data.
  ["code,country,raised_exp,Content Type,metadata\nAT,Austria,12,Blog post,{", named],
  ["code,country,encoding,valid_until,base64\nAT,Austria,hex,2027,iVBORw0KGgo=", named],
  ["code,country,base64\nAT,Austria,QQ==", named],
  ['{"key":"AT","value":"Austria","lease":"42"}\n', { otherColumns: "ignore", format: "jsonl" }],
  ['[{"key":"AT","value":"Austria","metadata_json":"1","expires":1}]', { otherColumns: "ignore" }],
  ["code,country,label,kind\nAT,Austria,name,value", named],
  ["key,value,valid_until,ttl,base64\nAT,Austria,2027,60,true", { otherColumns: "ignore" }],
  ["code,country,\nAT,Austria,1", { ...named, otherColumns: "ignore" }],
])("%j is read with the columns %j", async (file, options) => {
  expect((await read(file, options)).keys).toEqual([{ key: "AT", value: "Austria" }]);
});

test.each<[string, ReadOptions, string[], string[]]>([
  ["code,country\nAT,Austria", {}, ["code", "country"], ["keyColumn", "valueColumn"]],
  ['"a, b";c;d\n1;2;3', {}, ["a, b", "c", "d"], ["keyColumn", "valueColumn"]],
  [",value\nAT,Austria", {}, ["column 1", "value"], ["keyColumn"]],
  ["id;tags\n1;a,name,b", {}, ["id", "tags"], ["keyColumn", "valueColumn"]],
  ["name\tcountry\nAT\tAustria", {}, ["name", "country"], ["valueColumn"]],
  ["key,value\nAT,Austria", { keyColumn: "code" }, ["key", "value"], ["keyColumn"]],
  ['[{"code":"AT","value":"Austria"}]', {}, ["code", "value"], ["keyColumn"]],
  ['[{"key":"AT","value":"Austria"}]', named, ["key", "value"], ["keyColumn", "valueColumn"]],
])("%j with %j is refused with its columns", async (file, stated, columns, options) => {
  const message = expect.stringContaining(columns.map((name) => `"${name}"`).join(", "));
  await expect(read(file, stated)).rejects.toMatchObject({ message, columns, options });
});

test.each<[string, ReadOptions, string]>([
  ['{"a":"1"}', { ...named, format: "object" }, "the format object has no columns"],
  ['{"header":{},"kvs":[{"key":"YQ=="}]}', { keyColumn: "key" }, "the format etcd has no columns"],
  ["code,country\nAT,Austria", { ...named, wholeRow: true }, "either one column or the whole row"],
  [
    '{"format":"quorumkv-export","version":1}\n{"done":true,"count":0}',
    { otherColumns: "ignore" },
    "the format export has no columns",
  ],
  ["code,country,base64\nAT,QQ==,VERDADERO", named, "must be true or false"],
  ["code,a,a\nAT,1,2", { keyColumn: "code", wholeRow: true }, 'has two columns "a"'],
  [
    '[{"key":"a","flags":0,"value":"MQ=="}]',
    { keyColumn: "key", format: "consul" },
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

test("a column without a name is reported by its position", async () => {
  const { warnings } = await read(",key,,value,\n0,a,x,1,\n1,b,,2,");
  expect(warnings).toEqual({ ignored: { "column 1": 2, "column 3": 1 } });
});

test.each([
  ["key,value\nMAD,Madrid, centre", "row 2: has more cells than the first row"],
  ["key,value,\nMAD,Madrid, centre", 'row 2: has " centre" in a last column without a name'],
  ['"key,value\na,1', "row 1: a quote is not closed"],
  ["Title\r\n\r\n,\r\n\r\nkey,value\r\n\r\na", "row 7: has 1 cells"],
  ["Title\n\ncode,country\n", "row 3: has the columns"],
])("the table %j is refused at its mistake", async (file, message) => {
  await expect(read(file)).rejects.toThrow(message);
});

test("a space in a quoted name is no reason to trim the values", async () => {
  expect((await read('key," value"\na, 1')).keys).toEqual([{ key: "a", value: " 1" }]);
});

const votes = { keyColumn: "id", valueColumn: "Votes" };

test.each<[string, ReadOptions, string]>([
  ['[{"id":"b","Votes":null,"Votes %":3}]', votes, "element 0: Votes: is null"],
  ['{"id":"b","Votes %":3}', votes, 'but no field "Votes"'],
  ['{"id":null,"_id":"b","Votes":3}', votes, "id: must be of type string, not null"],
  [
    '{"id":"a","Votes":1}\n{"_id":"b","Votes":3}',
    votes,
    'line 2: has the fields "_id", "Votes", but no field "id"',
  ],
  ['{"_id":"b","Votes":3}', votes, 'but no field "id"'],
  ['{"_id":"b","Votes":3}\n{"_id":"c","id":"a","Votes":1}', votes, 'line 1: has the fields "_id"'],
  ['[{"id":"a","ID":"x","Votes":1},{"ID":"y","Votes":3}]', votes, 'its key from "ID"'],
  ['[{"key":null,"name":"Bob","value":"1"}]', {}, "key: must be of type string, not null"],
  ['[{"key":"a","value":"1"},{"name":"Bob","value":"2"}]', {}, 'its key from "name"'],
  ['[{"key":"a","value":"1"},{"key":"b","Value %":"2"}]', {}, 'its value from "Value %"'],
  ['{"a":{"value":"1"},"b":{"value":"2","Value %":null}}', {}, "have the same meaning"],
  ['{"key":null,"value":"1"}', {}, "two readings"],
])("no other field stands in for the key or the value in %s", async (file, options, message) => {
  await expect(read(file, options)).rejects.toThrow(message);
});

test("records can differ in the case of the usual names, and in their optional fields", async () => {
  const file = '[{"key":"a","value":"1","ttl":null,"TTL":0},{"Key":"b","value_b64":"Mg=="}]';
  expect((await read(file)).keys).toEqual([
    { key: "a", value: "1" },
    { key: "b", value_b64: "Mg==" },
  ]);
});

test.each<ReadOptions>([{ wholeRow: true }, { otherColumns: "ignore" }])(
  "a line that is too long to be parsed is refused with %j",
  async (options) => {
    const file = `{"key":"a","value":"1"}\n{"key":"b","value":"${"x".repeat(5000)}"}`;
    await expect(read(file, { ...options, maxChars: 100 }, 5000)).rejects.toThrow(
      "line 2: is too long",
    );
  },
);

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
