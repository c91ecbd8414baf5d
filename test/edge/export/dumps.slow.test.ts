/** Dumps of other stores whose meaning shows only in their whole structure. */
import { describe, expect, test } from "vitest";
import { parameters } from "../../../src/edge/request/parameters.ts";
import { statedFormats } from "../../../src/files/formats.ts";
import { problemIn } from "../edge-under-test.ts";
import { StoreUnderTest, jsonIn, onRealStores, startMs } from "../store-under-test.ts";

onRealStores();

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const json = (content: unknown): string => JSON.stringify(content);
const pretty = (content: unknown): string => JSON.stringify(content, null, 2);
const lines = (objects: readonly object[]): string => `${objects.map(json).join("\n")}\n`;

/** Imports a file into a new store. */
async function imported(body: string, query = "") {
  const store = new StoreUnderTest();
  const result = await jsonIn<object>(await store.send("POST", `/import${query}`, { body }));
  const { keys } = await jsonIn<{ keys: { name: string; value: string }[] }>(
    await store.send("GET", "/keys?values"),
  );
  const content = Object.fromEntries(keys.map(({ name, value }) => [name, value]));
  const expiryOf = async (key: string) => (await store.get(key)).headers.get("KV-Expires");
  return { store, result, content, expiryOf };
}

/** Returns the reason for which a file is refused before any write. */
async function refusal(body: string, query = ""): Promise<string> {
  const store = new StoreUnderTest();
  const problem = await problemIn(await store.send("POST", `/import${query}`, { body }));
  expect(problem).toMatchObject({ code: "bad_body", outcome: "not_applied" });
  expect(await store.revision()).toBe(0);
  return problem.detail;
}

test.each(["9999-12-31T23:59:59Z", 253_402_300_799])(
  "An expiry beyond ten years, like %s, means none",
  async (expiration) => {
    const { content, expiryOf } = await imported(json([{ key: "a", value: "1", expiration }]));
    expect([content["a"], await expiryOf("a")]).toEqual(["1", null]);
  },
);

describe("An expiry of 0", () => {
  test.each<[string, unknown]>([
    ["expiry", 0],
    ["expires", 0],
    ["ttl", 0],
    ["pttl", "0"],
    ["expiration_ttl", 0],
    ["expiresAt", "1970-01-01T00:00:00.000Z"],
    ["expiration", "0001-01-01T00:00:00Z"],
    ["Expires", "/Date(-62135596800000)/"],
  ])("as %s: %j means none, and is reported", async (name, value) => {
    const row = { key: "a", value: "1", [name]: value };
    const table = `key,value,${name}\na,1,${String(value)}\n`;
    for (const file of [json([row]), lines([row, { key: "b", value: "2" }]), table]) {
      const { result, content, expiryOf } = await imported(file);
      expect(result).toMatchObject({ skipped: { expired: 0 }, zero_expiry: 1 });
      expect([content["a"], await expiryOf("a")]).toEqual(["1", null]);
    }
  });

  test("means none in an export", async () => {
    const last = { done: true, count: 1, revision: 1 };
    const { content } = await imported(lines([{ key: "a", value: "1", expires: 0 }, last]));
    expect(content).toEqual({ a: "1" });
  });

  test("does not hide the expiry in another field", async () => {
    const expiration = startMs / 1000 + 60;
    const file = json([{ key: "a", value: "1", expiration_ttl: 0, expiration }]);
    const { result, expiryOf } = await imported(file);
    expect(await expiryOf("a")).toBe(String(expiration));
    expect(result).not.toHaveProperty("zero_expiry");
  });
});

describe("JSON Lines", () => {
  const ms = startMs + 60_000;
  test.each<[string, object]>([
    ["a dump of Redis", { db: 0, expiry: ms, type: "string" }],
    ["the fields of Wrangler", { expiration_ttl: 60 }],
    ["expires in ms", { expires: ms }],
    ["a date, and no metadata", { expires: new Date(ms).toISOString(), metadata: null }],
  ])("with %s are read like an array", async (_, fields) => {
    const rows = [
      { key: "a", value: "1", ...fields },
      { key: "b", value: "1", ...fields },
    ];
    const reversed = rows.map((row) => Object.fromEntries(Object.entries(row).toReversed()));
    const array = await imported(json(rows));
    const spread = rows.map(pretty).join("\n");
    for (const file of [lines(rows), lines(reversed), spread, reversed.map(json).join(" ")]) {
      const { store, result, content, expiryOf } = await imported(file);
      expect([result, content]).toEqual([array.result, { a: "1", b: "1" }]);
      expect(await expiryOf("b")).toBe(String(ms / 1000));
      expect((await store.get("b")).headers.get("KV-Metadata")).toBeNull();
    }
  });

  const first = { key: "a", value: "1" };
  test("with a list and a hash of Redis store them as JSON", async () => {
    const rows = [{ value: ["x"], key: "l" }, first, { key: "h", type: "hash", value: { a: "1" } }];
    expect((await imported(lines(rows))).content).toEqual({ l: '["x"]', a: "1", h: '{"a":"1"}' });
  });

  test.each([
    ["a cut line", `${json(first)}\n\n{"key":"b","val`, "line 3: is not valid JSON"],
    [
      "the keys of Deno KV",
      lines([1, 2].map((n) => ({ key: ["users", n], value: "1", versionstamp: "01" }))),
      "line 1: key: is a list of parts, as in Deno KV",
    ],
    [
      "an encoding that can also be that of the key",
      lines([first, { key: "Yg==", value: "MQ==", encoding: "base64" }]),
      'line 2: "encoding" is "base64", so the value may be encoded',
    ],
    [
      "the last line of a longer export",
      lines([first, { done: true, count: 2, revision: 1 }]),
      "its last line counts 2 keys, but it has 1",
    ],
  ])("with %s are refused", async (_, file, detail) => {
    expect(await refusal(file)).toContain(detail);
  });
});

describe("An export of Consul", () => {
  const exportOf = (content: Record<string, string>) =>
    Object.entries(content).map(([key, value]) => ({ key, flags: 0, value: base64(value) }));

  test.each([
    ["a long first value", { a: "x".repeat(6000), z: "hello" }],
    ["braces in the first key", { "api/{id}/limit": "1", z: "hello" }],
    ["a folder first", { "a/": "", z: "hello" }],
  ])("with %s is decoded", async (_, content) => {
    const rows = exportOf(content);
    const fromApi = rows.map(({ key, value }) => ({
      LockIndex: 0,
      Key: key,
      Flags: 0,
      Value: value || null,
      ModifyIndex: 7,
    }));
    const files = [pretty(rows), lines(rows), json(fromApi), json({ value: fromApi, Count: 2 })];
    for (const file of files) expect((await imported(file)).content).toEqual(content);
  });

  test("is not assumed for other objects with flags", async () => {
    const texts = json([{ key: "a", flags: 0, value: "a text" }]);
    expect((await imported(texts)).content).toEqual({ a: "a text" });
    const cached = ["true", "1"].map((value) => ({ key: value, flags: 0, ttl: 60, value }));
    expect((await imported(json(cached))).content).toEqual({ true: "true", 1: "1" });
  });

  test("without values is refused", async () => {
    expect(await refusal(json([{ key: "a", flags: 0 }]))).toContain("no key has a value");
  });
});

describe("A dump of etcd", () => {
  const header = { cluster_id: 1, member_id: 2, revision: 9, raft_term: 2 };
  const pair = (key: string, value?: string) => ({
    key: base64(key),
    create_revision: 2,
    mod_revision: 2,
    version: 1,
    ...(value !== undefined && { value: base64(value) }),
  });
  const kvs = [pair("a"), pair("b", "2")];

  test.each([
    ["as etcdctl writes it", json({ header, kvs, count: 2 })],
    [
      "from the HTTP gateway",
      json({ header, kvs: kvs.map((each) => ({ ...each, lease: "0" })), more: false, count: "2" }),
    ],
    ["after jq .kvs", pretty(kvs)],
    ["after jq -c .kvs[]", lines(kvs)],
    [
      "in pages",
      lines([
        { header, kvs: [pair("b", "2"), pair("a")], more: true, count: 3 },
        { header, kvs: [pair("b", "2")], count: 1 },
      ]),
    ],
  ])("%s is decoded, with its empty values", async (_, file) => {
    const { result, content } = await imported(file);
    expect(content).toEqual({ a: "", b: "2" });
    expect(result).not.toHaveProperty("partial");
  });

  const keysOnly = { header, kvs: [pair("a"), pair("b")], count: 2 };
  test.each([
    ["--keys-only", json(keysOnly), "no key has a value"],
    ["--keys-only | jq .kvs", json(keysOnly.kvs), "no key has a value"],
    ["--keys-only after a whole dump", lines([{ header, kvs }, keysOnly]), "no key has a value"],
    ["--count-only", json({ header, count: 2 }), "counts 2 keys, but has none"],
    ["an interrupted command", json({ header, kvs, count: 2 }).slice(0, -4), "it has no end"],
    ["other text after it", `${json({ header, kvs })}\nError: timeout`, "other text follows"],
    [
      "version 2",
      json({ action: "get", node: { key: "/a", value: "1", modifiedIndex: 2 } }),
      '"node" contains another key, "/a"',
    ],
  ])("of %s is refused", async (_, file, detail) => {
    expect(await refusal(file)).toContain(detail);
  });

  test.each<[object, object]>([
    [
      { header, kvs, more: true, count: 500 },
      { keys: 2, total: 500 },
    ],
    [
      { count: "500", header, kvs },
      { keys: 2, total: 500 },
    ],
    [{ header, kvs, more: true }, { keys: 2 }],
  ])("that is partial is reported: %#", async (dump, partial) => {
    for (const query of ["", "?dry_run"]) {
      const { result } = await imported(json(dump), query);
      expect(result).toHaveProperty("partial", partial);
    }
  });

  test("without keys imports none", async () => {
    expect((await imported(json({ header }))).result).toMatchObject({ imported: 0 });
  });
});

test.each<Record<string, string>>([
  { name: "shop", color: "red" },
  { key: "secret", region: "eu" },
  { format: "json", done: "no" },
  { value: "1", expires: "never" },
  { key: "1", KEY: "2", value: "3" },
])("The object %j has a key for each field", async (content) => {
  for (const file of [json(content), pretty(content)]) {
    expect((await imported(file)).content).toEqual(content);
  }
});

test.each([
  json({ key: "a", value: "1", ttl: 60 }),
  pretty({ key: "a", value: "1" }),
  json({ Name: "a", Value: "1" }),
  json({ key: "a", flags: 0, value: base64("1") }),
])("The object %j is one key", async (file) => {
  expect((await imported(file)).content).toEqual({ a: "1" });
});

describe("A file with two readings is refused, and read as its format says:", () => {
  const settings = { name: "shop", value: "42", color: "red" };
  const flagged = (key: string, value: string) => ({ key, flags: 0, value });
  test.each<[string, string, Record<string, object>]>([
    ["name and value", pretty(settings), { object: settings, list: { shop: "42" } }],
    [
      "one line",
      lines([{ key: "a", value: "1" }]),
      { object: { key: "a", value: "1" }, list: { a: "1" } },
    ],
    [
      "flags, and a field that Consul lacks",
      json([{ ...flagged("a", "MQ=="), cas: 7 }]),
      { consul: { a: "1" }, list: { a: "MQ==" } },
    ],
    [
      "flags as text",
      json([{ ...flagged("a", "MQ=="), flags: "0" }]),
      { consul: { a: "1" }, list: { a: "MQ==" } },
    ],
    [
      "flags only in a later element",
      json([{ key: "a", value: "MQ==" }, flagged("b", "Mg==")]),
      { consul: { a: "1", b: "2" }, list: { a: "MQ==", b: "Mg==" } },
    ],
    [
      "flags, and base64 only in a later value",
      json([flagged("a", "1"), flagged("b", "Mg==")]),
      { list: { a: "1", b: "Mg==" } },
    ],
    ["only empty values of etcd", json({ kvs: [{ key: "YQ==" }] }), { etcd: { a: "" } }],
  ])("%s", async (_, file, readings) => {
    const detail = await refusal(file);
    for (const [format, content] of Object.entries(readings)) {
      expect(detail).toContain(`choose the format ${format}`);
      expect((await imported(file, `?format=${format}`)).content).toEqual(content);
    }
  });
});

test.each([
  ["key,value\na,1\n", "?format=consul", "the format consul must begin with [ or {"],
  ['[{"key":"a","value":"1"}]', "?format=object", "the format object must begin with {"],
  ['{"key":"a","value":"1"}\n', "?format=export", "its last line is missing"],
  ['{"key":"a","value":"1"}\n', "?format=jsonl&replace", "replace needs an export"],
])("%j is refused with %s", async (file, query, detail) => {
  expect(await refusal(file, query)).toContain(detail);
});

test("The parameter format accepts the formats of the CLI", () => {
  expect(parameters.format.form).toEqual(statedFormats);
});

test("A table whose title looks like JSON is read with its format", async () => {
  expect((await imported("[Keys]\nkey,value\na,1\n", "?format=csv")).content).toEqual({ a: "1" });
});
