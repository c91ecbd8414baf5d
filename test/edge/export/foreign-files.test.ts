/** Files of other programs, as they write them. */
import { describe, expect, test } from "vitest";
import { problemIn } from "../edge-under-test.ts";
import { StoreUnderTest, jsonIn, onRealStores, startMs } from "../store-under-test.ts";

onRealStores();

const base64 = (text: string): string => Buffer.from(text).toString("base64");

async function contentOf(store: StoreUnderTest): Promise<Record<string, string>> {
  const { keys } = await jsonIn<{ keys: { name: string; value: string }[] }>(
    await store.send("GET", "/keys?values"),
  );
  return Object.fromEntries(keys.map(({ name, value }) => [name, value]));
}

const importFile = (store: StoreUnderTest, body: string | Uint8Array, query = "") =>
  store.send("POST", `/import${query}`, { body });

const pairs = [
  { key: "a", value: "1,2" },
  { key: "b/é", value: "two\nlines" },
];
const content = { a: "1,2", "b/é": "two\nlines" };
const csv = 'key,value\na,"1,2"\nb/é,"two\nlines"\n';
const exported = [
  { format: "quorumkv-export", version: 1, namespace: "a", revision: 1 },
  ...pairs,
  { done: true, count: 2, revision: 1 },
];
const reverse = (line: object): object => Object.fromEntries(Object.entries(line).toReversed());
const psObject = (pair: object): string => JSON.stringify(pair, null, 4).replaceAll("\n", "\r\n");
const etcd = {
  header: { cluster_id: 14841639068965180000, member_id: 1, revision: 5, raft_term: 2 },
  kvs: pairs.map(({ key, value }) => ({
    key: base64(key),
    create_revision: 2,
    mod_revision: 2,
    version: 1,
    value: base64(value),
  })),
  count: 2,
};

describe("an import reads", () => {
  test.each<[string, string | Uint8Array]>([
    ["CSV", csv],
    ["CSV with semicolons", csv.replace(",", ";").replace("a,", "a;").replace("é,", "é;")],
    ["CSV with vertical bars", csv.replace(",", "|").replace("a,", "a|").replace("é,", "é|")],
    ["CSV of an Apple computer", csv.replace("two\nlines", "X").replaceAll("\n", "\r")],
    ["CSV below a title", `My keys,,\n\n${csv}`],
    ["CSV of PowerShell", `#TYPE System.Management.Automation.PSCustomObject\r\n${csv}`],
    ["CSV in UTF-16", Buffer.from(`\uFEFF${csv}`, "utf16le")],
    ["aligned columns", 'key ;   value\na   ;   "1,2"\nb/é ; "two\nlines"\n'],
    ["wrangler kv bulk put", JSON.stringify(pairs, null, 2)],
    ["wrangler kv bulk get", JSON.stringify(content, null, 2)],
    [
      "wrangler kv bulk get --local",
      JSON.stringify({ a: { value: "1,2" }, "b/é": { value: "two\nlines" }, c: { value: null } }),
    ],
    ["an object in one line", JSON.stringify(content)],
    [
      "consul kv export",
      JSON.stringify(pairs.map(({ key, value }) => ({ key, flags: 0, value: base64(value) }))),
    ],
    ["etcdctl get -w json", JSON.stringify(etcd)],
    ["etcdctl get -w json | jq", JSON.stringify(etcd, null, 2)],
    [
      "etcdctl get -w json | jq -S",
      JSON.stringify({ count: 2, header: etcd.header, kvs: etcd.kvs }, null, 2),
    ],
    ["quorumkv export | jq -s", JSON.stringify(exported, null, 2)],
    [
      "an export with its fields in another order",
      exported.map((line) => JSON.stringify(reverse(line))).join("\n"),
    ],
    ["an array of Windows PowerShell", psObject({ value: pairs, Count: 2 })],
  ])("%s", async (name, body) => {
    const store = new StoreUnderTest();
    expect(await jsonIn(await importFile(store, body))).toMatchObject({ imported: 2 });
    const expected = /Apple/.test(name) ? { ...content, "b/é": "X" } : content;
    expect(await contentOf(store)).toEqual(expected);
  });

  test("the single object that ConvertTo-Json writes for one row", async () => {
    const store = new StoreUnderTest();
    const row = { Key: "a", Value: "1", Expires: "/Date(1798765200000)/" };
    expect(await jsonIn(await importFile(store, psObject(row)))).toMatchObject({ imported: 1 });
    expect((await store.get("a")).headers.get("KV-Expires")).toBe("1798765200");
  });
});

test("whole_row stores each row as JSON, and other_columns decides about its expiry", async () => {
  const [store, query] = [new StoreUnderTest(), "?key_column=host&whole_row"];
  const table = "host,ip,ttl\na,10.0.0.1,60\n";
  expect(await problemIn(await importFile(store, table, query))).toMatchObject({
    parameters: ["other_columns"],
  });
  for (const [use, expires] of [
    ["use", String(startMs / 1000 + 60)],
    ["ignore", null],
  ]) {
    await jsonIn(await importFile(store, table, `${query}&overwrite&other_columns=${use}`));
    const response = await store.get("a");
    expect(await response.text()).toBe('{"host":"a","ip":"10.0.0.1","ttl":"60"}');
    expect(response.headers.get("Content-Type")).toBe("application/json");
    expect(response.headers.get("KV-Expires")).toBe(expires);
  }
});

test.each(['{"a":"1","b":"2","a":null}', '{"a":{"value":"1"},"b":"2","a":{"value":null}}'])(
  "The last entry of a key counts in %s, although it is null",
  async (file) => {
    const store = new StoreUnderTest();
    await jsonIn(await importFile(store, file));
    expect(await contentOf(store)).toEqual({ b: "2" });
  },
);

test("Keys of etcd with a lease are skipped, since the file does not tell when they end", async () => {
  const store = new StoreUnderTest();
  const kvs = [{ ...etcd.kvs[0], lease: 7587862094480113000 }, etcd.kvs[1]];
  expect(await jsonIn(await importFile(store, JSON.stringify({ ...etcd, kvs })))).toMatchObject({
    imported: 1,
    skipped: { leased: 1 },
  });
});

describe("The expiry of a value is kept", () => {
  const now = startMs / 1000;
  test.each<[string, unknown, number | null]>([
    ["ttl", 60, now + 60],
    ["expirationTtl", "60", now + 60],
    ["expiration_ttl", 60, now + 60],
    ["Expires In", 60, now + 60],
    ["ttl", -1, null],
    ["pttl", 60_000, now + 60],
    ["ttl", now + 60, now + 60],
    ["expires", now + 60, now + 60],
    ["expiration", String(now + 60), now + 60],
    ["expiresAt", (now + 60) * 1000, now + 60],
    ["expiry", new Date(startMs + 60_000).toISOString(), now + 60],
  ])("%s: %j", async (name, value, expires) => {
    const files = [
      JSON.stringify([{ key: "a", value: "x", [name]: value }]),
      `key,value,${name}\na,x,${String(value)}\n`,
    ];
    for (const file of files) {
      const store = new StoreUnderTest();
      expect(await jsonIn(await importFile(store, file))).toMatchObject({ imported: 1 });
      const header = (await store.get("a")).headers.get("KV-Expires");
      expect(header).toBe(expires === null ? null : String(expires));
    }
  });
});

test.each<[string, string | Uint8Array, string]>([
  ["an impossible date", "key,value,expires\na,x,2027-02-30T12:00:00Z", "row 2: expires is"],
  ["an impossible date", '[{"key":"a","value":"x","expires":"soon"}]', "element 0: expires is"],
  ["too long a time", '[{"key":"a","value":"x","ttl":400000000}]', "element 0: ttl is 400000000"],
  ["text and base64", '[{"key":"a","value":"x","value_b64":"eA=="}]', "element 0: has both value"],
  ["two expiries", '[{"key":"a","value":"x","expires":1,"expiry":2}]', "have the same meaning"],
  ["names only", '[{"name":"a"},{"name":"b"}]', "wrangler kv bulk get"],
  ["other JSON", '{"result":[],"success":true}', '"result" can be a key with a JSON value'],
  [
    "a wrong value of Consul",
    '[{"key":"a","flags":0,"value":"eA=="},{"key":"b","flags":0,"value":"é"}]',
    "element 1: value: must be base64",
  ],
  [
    "Excel",
    Buffer.from("PK\x03\x04\x14\0\x08\x08\x08\0!\0[Content_Types].xml", "latin1"),
    "CSV UTF-8",
  ],
  ["old Excel", Buffer.from("d0cf11e0a1b11ae1", "hex"), "CSV UTF-8"],
  ["a zip archive", Buffer.from("PK\x03\x04\x14\0\0\0keys.csv", "latin1"), "unpack it"],
  [
    "an export without line breaks",
    exported.map((line) => JSON.stringify(line)).join(""),
    "an object in each line",
  ],
  ["CSV without line breaks", "key,valuea,xb,y", 'has the columns "key", "valuea", "xb", "y"'],
  [
    "a table in Markdown",
    "| key | value |\n|:---|---|\n| a | 1 |\n",
    "row 2: underlines the names",
  ],
  ["a date of Excel", "key,value,expires\na,x,46418", "the dates of a spreadsheet"],
  ["a thousands separator", "key;value;ttl\na;x;3.600", "can mean 3600 or 3.6"],
  ["single quotes", "'key','value'\n'a','x'", `has the columns "'key'", "'value'"`],
  ["typographic quotes", "“key”,“value”\n“a”,“x”", 'has the columns "“key”", "“value”"'],
  ["a comma too many", '[{"key":"a","value":"x"},]', "element 1 is empty: remove the comma"],
  ["a comment", '// keys\n[{"key":"a","value":"x"}]', "remove the text before it"],
  ["an export after jq", exported.map((line) => JSON.stringify(line, null, 2)).join("\n"), "jq -c"],
  ["a code fence", "```csv\nkey,value\na,x\n```", 'and begins with "```"'],
  [
    "line ends of old Apple computers",
    exported.map((line) => JSON.stringify(line)).join("\r"),
    "the line ends LF or CRLF",
  ],
  ["unknown bytes", Buffer.from([1, 2, 0, 0, 3]), "has zero bytes"],
  ["SQLite", Buffer.from("SQLite format 3\0"), "has zero bytes"],
])("A file with %s is refused with the cause", async (_, body, detail) => {
  const store = new StoreUnderTest();
  const problem = await problemIn(await importFile(store, body));
  expect(problem).toMatchObject({ code: "bad_body", outcome: "not_applied" });
  expect(problem.detail).toContain(detail);
  expect(await store.revision()).toBe(0);
});

describe("The response reports", () => {
  test("ignored columns and fields", async () => {
    const store = new StoreUnderTest();
    const table = "id,key,value,color\n1,a,x,red\n2,b,y,\n";
    expect(await jsonIn(await importFile(store, table))).toMatchObject({
      ignored: { id: 2, color: 1 },
    });
    const array = '[{"key":"a","value":"x","color":"red","size":null}]';
    expect(await jsonIn(await importFile(store, array, "?overwrite"))).toMatchObject({
      ignored: { color: 1 },
    });
  });

  test("keys that occur again, of which the last value counts", async () => {
    const store = new StoreUnderTest();
    const rows = Array.from({ length: 3000 }, (_, i) => `k${i % 2999},${i}`);
    const result = await jsonIn(await importFile(store, `key,value\n${rows.join("\n")}`));
    expect(result).toMatchObject({ imported: 3000, repeated: 1 });
    expect(await store.valueOf("k0")).toBe("2999");
  });

  test("keys with spaces that may only fill a column", async () => {
    const store = new StoreUnderTest();
    const result = await jsonIn(await importFile(store, "key,value\na ,x\nb,y\n"));
    expect(result).toMatchObject({ spaced: 1 });
  });

  test("keys that expire too late for the store", async () => {
    const store = new StoreUnderTest();
    const table = "key,value,expires\na,1,9999-12-31T23:59:59Z\nb,2,4102444800\n";
    expect(await jsonIn(await importFile(store, table))).toMatchObject({ distant_expiry: 2 });
  });

  test("nothing else for a file that is stored as it is", async () => {
    const store = new StoreUnderTest();
    expect(await jsonIn(await importFile(store, csv))).toEqual({
      imported: 2,
      skipped: { leased: 0, expired: 0 },
      revision: 1,
    });
  });
});

describe("A dry run", () => {
  test("returns what would be written, and writes nothing", async () => {
    const store = new StoreUnderTest();
    const body = "key;value;ttl;note\na;x;60;n\nold;x;-2;\n";
    expect(await jsonIn(await importFile(store, body, "?dry_run=true"))).toEqual({
      dry_run: true,
      format: "csv",
      imported: 1,
      skipped: { leased: 0, expired: 1 },
      revision: 0,
      ignored: { note: 1 },
      keys: [{ key: "a", value: "x", expires: startMs / 1000 + 60 }],
    });
    expect(await store.revision()).toBe(0);
  });

  test("stores no part of a large value", async () => {
    const store = new StoreUnderTest();
    const line = JSON.stringify({ key: "a", value: "x".repeat(3_000_000) });
    const body = `${line}\n{"done":true,"count":1,"revision":1}\n`;
    for (const query of ["?dry_run", "?dry_run&replace"]) {
      expect(await jsonIn(await importFile(store, body, query))).toMatchObject({ imported: 1 });
    }
    expect(await store.revision()).toBe(0);
    expect(store.store.storage.state.uploads.stagingUsage().bytes).toBe(0);
  });

  test("finds the same mistakes", async () => {
    const store = new StoreUnderTest();
    const problem = await problemIn(await importFile(store, "key,value\n..,x\n", "?dry_run"));
    expect(problem).toMatchObject({ code: "bad_key" });
    expect(problem.detail).toContain("row 2: ");
    const piece = await importFile(store, csv, "?dry_run&replace&restore=a&piece=1");
    expect(await problemIn(piece)).toMatchObject({ code: "bad_parameter" });
  });
});
