import { describe, expect, test, vi } from "vitest";
import { QuorumKV, QuorumKVError } from "../../src/client/index.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

/** The error with which a call fails. */
async function errorOf(call: Promise<unknown>): Promise<QuorumKVError> {
  const error: unknown = await call.then(
    () => null,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(QuorumKVError);
  return error as QuorumKVError;
}

describe("Values", () => {
  const { kv } = new ClientUnderTest();

  test("are returned in the requested form, and text is not parsed", async () => {
    await kv.put("a", "12345678901234567890");
    expect(await kv.get("a")).toBe("12345678901234567890");
    expect(await kv.get("a", { type: "text" })).toBe("12345678901234567890");
    expect(await kv.get("a", "json")).toBe(Number("12345678901234567890"));
    const bytes = await kv.get("a", "arrayBuffer");
    expect(new TextDecoder().decode(bytes!)).toBe("12345678901234567890");
    const stream = await kv.get("a", "stream");
    expect(await new Response(stream).text()).toBe("12345678901234567890");
    expect(await kv.get("none")).toBeNull();
    expect(await kv.get("none", "stream")).toBeNull();
  });

  test.each([
    ["text", "käse"],
    ["a buffer", new TextEncoder().encode("käse").buffer],
    ["a part of a buffer", new TextEncoder().encode("<käse>").subarray(1, -1)],
    ["a stream", new Response("käse").body!],
  ])("can be put as %s", async (_, value) => {
    await kv.put("b", value);
    expect(await kv.get("b")).toBe("käse");
  });

  test("keep a byte order mark, which JSON may have", async () => {
    await kv.put("bom", "\ufeff1");
    expect(await kv.get("bom")).toBe("\ufeff1");
    expect(await kv.get(["bom"])).toEqual(new Map([["bom", "\ufeff1"]]));
    expect(await kv.get("bom", "json")).toBe(1);
    expect(await kv.get(["bom"], "json")).toEqual(new Map([["bom", 1]]));
  });

  test("can be empty", async () => {
    await kv.put("empty", "");
    expect(await kv.get("empty")).toBe("");
    expect((await kv.get("empty", "arrayBuffer"))!.byteLength).toBe(0);
    expect(await new Response(await kv.get("empty", "stream")).text()).toBe("");
    expect(await kv.get(["empty"])).toEqual(new Map([["empty", ""]]));
  });

  test("that are not JSON are reported as such", async () => {
    await kv.put("text", "hello");
    for (const call of [kv.get("text", "json"), kv.get(["text"], "json")]) {
      expect(await errorOf(call)).toMatchObject({
        code: "bad_value",
        message: expect.stringContaining("the value is not JSON"),
      });
    }
  });

  test("have attributes", async () => {
    const expires = Math.floor(Date.now() / 1000) + 3600;
    const options = { metadata: { by: "Jürgen 🙂" }, contentType: "text/css", expiration: expires };
    const { revision, created } = await kv.put("c", "x", options);
    expect(created).toBe(true);
    expect(await kv.entry("c")).toEqual({
      value: "x",
      revision,
      createRevision: revision,
      version: 1,
      contentType: "text/css",
      metadata: { by: "Jürgen 🙂" },
      expires,
      lease: null,
    });
    expect(await kv.getWithMetadata("c")).toEqual({
      value: "x",
      metadata: { by: "Jürgen 🙂" },
      cacheStatus: null,
    });
    expect(await kv.getWithMetadata("none")).toEqual({
      value: null,
      metadata: null,
      cacheStatus: null,
    });
    await kv.put("c", "y");
    expect(await kv.entry("c")).toMatchObject({ contentType: null, metadata: null, expires: null });
  });

  test("of several keys are read at once, also if they are long", async () => {
    const long = "x".repeat(700_000);
    await Promise.all([kv.put("d/1", long), kv.put("d/2", long), kv.put("d/3", "3")]);
    const values = await kv.get(["d/1", "d/2", "d/3", "none", "d/3"]);
    expect([...values]).toEqual([
      ["d/1", long],
      ["d/2", long],
      ["d/3", "3"],
      ["none", null],
    ]);
    expect(await kv.get(["d/3"], "json")).toEqual(new Map([["d/3", 3]]));
    expect(await kv.getWithMetadata(["none"])).toEqual(
      new Map([["none", { value: null, metadata: null, cacheStatus: null }]]),
    );
    expect(await kv.entry(["d/1", "d/3", "none"])).toEqual(
      new Map([
        ["d/1", await kv.entry("d/1")],
        ["d/3", await kv.entry("d/3")],
        ["none", null],
      ]),
    );
    expect(await kv.get([])).toEqual(new Map());
  });

  test("are listed in pages", async () => {
    for (const name of ["e/1", "e/2", "e/3"]) await kv.put(name, name, { metadata: { name } });
    const first = await kv.list({ prefix: "e/", limit: 2 });
    expect(first.keys.map(({ name, metadata }) => [name, metadata])).toEqual([
      ["e/1", { name: "e/1" }],
      ["e/2", { name: "e/2" }],
    ]);
    if (first.list_complete) throw new Error("the list must continue");
    const next = await kv.list({ prefix: "e/", limit: 2, cursor: first.cursor });
    expect(next).toMatchObject({ keys: [{ name: "e/3" }], list_complete: true });
  });

  test("are found, iterated over and deleted by prefix", async () => {
    const names = ["f/1", "f/2", "f/3"];
    for (const name of names) await kv.put(name, name);
    expect([await kv.has("f/1"), await kv.has("f/"), await kv.has("f/4")]).toEqual([
      true,
      false,
      false,
    ]);
    const found: string[] = [];
    for await (const { name } of kv.keys({ prefix: "f/", pageSize: 2 })) found.push(name);
    expect(found).toEqual(names);
    expect(await kv.deletePrefix("f/")).toBe(3);
    expect(await kv.has("f/1")).toBe(false);
  });

  test.each(["a/b", "a b+c%2F?#&", "käse/🙂", "...", ".a"])("have keys like %s", async (key) => {
    await kv.put(key, key);
    expect(await kv.get(key)).toBe(key);
    expect((await kv.list({ prefix: key })).keys.map(({ name }) => name)).toContain(key);
    expect((await kv.delete(key)).deleted).toBe(true);
    expect((await kv.delete(key)).deleted).toBe(false);
  });

  test.each(["", ".", "..", "\ud800"])("cannot have the key %j", async (key) => {
    expect((await errorOf(kv.put(key, "x"))).code).toBe("bad_key");
  });
});

describe("Conditions", () => {
  const { kv } = new ClientUnderTest();

  test("protect a value that another client has changed", async () => {
    const { revision } = await kv.put("a", "1", { ifRevision: 0 });
    const exists = await errorOf(kv.put("a", "2", { ifRevision: 0 }));
    expect(exists).toMatchObject({
      code: "precondition_failed",
      outcome: "not_applied",
      status: 412,
      retryable: false,
      revision,
    });
    const changed = await kv.put("a", "2", { ifRevision: revision });
    expect((await errorOf(kv.delete("a", { ifRevision: revision }))).revision).toBe(
      changed.revision,
    );
    expect((await kv.delete("a", { ifRevision: changed.revision })).deleted).toBe(true);
  });

  test.each([null, Number.NaN, -1, "3"])("are never left out: %j", async (revision) => {
    await kv.put("b", "old");
    const ifRevision = revision as never;
    expect((await errorOf(kv.put("b", "new", { ifRevision }))).code).toBe("bad_condition");
    expect((await errorOf(kv.delete("b", { ifRevision }))).code).toBe("bad_condition");
    const missing = { key: "b", revision: undefined } as never;
    expect(() => kv.txn().check(missing)).toThrow('the check of "b" needs a value for revision');
    expect(await kv.get("b")).toBe("old");
  });

  test("of a deletion are never undefined", async () => {
    await kv.put("e", "old");
    expect(await errorOf(kv.delete("e", { ifRevision: undefined as never }))).toMatchObject({
      code: "bad_condition",
      message: expect.stringContaining("ifRevision must be a revision or 0, not undefined"),
    });
    const ifUnchanged = await kv.entry("e");
    expect((await kv.delete("e", { ifUnchanged })).deleted).toBe(true);
  });

  test.each(["revision", "createRevision", "version", "exists", "value"])(
    "of a transaction have no undefined %s beside other fields",
    (name) => {
      const condition = { key: "f", exists: true, version: 1, [name]: undefined };
      expect(() => kv.txn().check(condition)).toThrow(`the check of "f" needs a value for ${name}`);
    },
  );

  test.each(["revision", "value"])("on the %s have no undefined bound", async (name) => {
    await kv.put("g", "1");
    const transaction = kv.txn().check({ key: "g", [name]: { gt: 0, lt: undefined } });
    expect(await errorOf(transaction.delete("g").commit())).toMatchObject({
      code: "bad_body",
      message: expect.stringContaining(`${name} of check("g"): its field lt`),
    });
    expect(await kv.get("g")).toBe("1");
  });

  test("hold for an entry until its key changes", async () => {
    const missing = await kv.entry("c");
    await kv.put("c", "1", { ifUnchanged: missing });
    const first = await kv.entry("c");
    expect(await errorOf(kv.put("c", "2", { ifUnchanged: missing }))).toMatchObject({
      code: "precondition_failed",
      revision: first!.revision,
    });
    await kv.put("c", "2", { ifUnchanged: first });
    expect((await errorOf(kv.delete("c", { ifUnchanged: first }))).code).toBe(
      "precondition_failed",
    );
    const [listed] = (await kv.list({ prefix: "c" })).keys;
    expect((await kv.delete("c", { ifUnchanged: listed! })).deleted).toBe(true);
    expect((await kv.delete("c", { ifUnchanged: null })).deleted).toBe(false);
  });

  test.each([undefined, {}, { revision: undefined }, { revision: 0 }, { revision: "3" }, 3])(
    "cannot be the entry %j",
    async (entry) => {
      await kv.put("d", "old");
      const ifUnchanged = entry as never;
      for (const call of [kv.put("d", "new", { ifUnchanged }), kv.delete("d", { ifUnchanged })])
        expect((await errorOf(call)).code).toBe("bad_condition");
      expect(() => kv.txn().ifUnchanged("d", ifUnchanged)).toThrow("ifUnchanged must be an entry");
      expect(await kv.get("d")).toBe("old");
    },
  );

  test("exclude each other", async () => {
    const options = { ifUnchanged: null, ifRevision: 0 };
    expect((await errorOf(kv.put("none", "x", options))).code).toBe("bad_condition");
    expect(() => kv.txn(options as object)).toThrow('txn has no option "ifUnchanged"');
    expect(await kv.get("none")).toBeNull();
  });

  test("let concurrent updates take effect one after the other", async () => {
    const add = () => kv.update("n", (old) => String(Number(old ?? 0) + 1));
    await Promise.all(Array.from({ length: 10 }, add));
    expect(await kv.get("n")).toBe("10");
  });

  test("let an update keep the attributes, delete the value, or leave it", async () => {
    const metadata = { by: "ann" };
    await kv.put("u", '{"n":1}', { metadata, contentType: "application/json", ttl: "1h" });
    const options = { type: "json" } as const;
    const before = await kv.entry("u");
    const after = await kv.update<{ n: number }>("u", (old) => ({ n: old!.n + 1 }), options);
    expect(after).toMatchObject({ value: { n: 2 }, metadata, expires: before!.expires });
    expect(after).toEqual(await kv.entry("u", "json"));
    await kv.update("u", () => "2", { ttl: "2h" });
    expect((await kv.entry("u"))!.expires).toBeGreaterThan(before!.expires!);
    const { revision } = (await kv.entry("u"))!;
    expect(await kv.update("u", () => undefined)).toMatchObject({ value: "2", revision });
    expect(await kv.update("u", () => null)).toBeNull();
    expect(await kv.get("u")).toBeNull();
  });
});

test("An update begins again if the value expires meanwhile", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("short", "1", { ttl: 1 });
  const seen: (string | null)[] = [];
  const result = await kv.update("short", (old) => {
    seen.push(old);
    vi.setSystemTime(Date.now() + 1500);
    return "2";
  });
  expect(seen).toEqual(["1", null]);
  expect(result).toMatchObject({ value: "2", expires: null });
});

describe("Transactions", () => {
  const { kv } = new ClientUnderTest();

  test("take effect together if their conditions hold", async () => {
    const { revision } = await kv.put("stock", "3");
    const bytes = new Uint8Array([0, 255]);
    const outcome = await kv
      .txn()
      .check({ key: "stock", revision, exists: true })
      .put("order", bytes, { metadata: { by: "ann" }, ttl: 60 })
      .increment("sold", 2)
      .get("order")
      .delete("stock")
      .deletePrefix("none/")
      .commit();
    expect(outcome).toMatchObject({
      succeeded: true,
      revision: revision + 1,
      results: [
        { op: "put", created: true },
        { op: "increment", value: 2 },
        { op: "get", entry: { value: bytes, metadata: { by: "ann" }, revision: revision + 1 } },
        { op: "delete", deleted: 1 },
        { op: "delete_prefix", deleted: 0 },
      ],
    });
  });

  test("can require that keys are unchanged", async () => {
    const [stock, none] = [await kv.entry("order", "arrayBuffer"), await kv.entry("none")];
    const change = () => kv.txn().ifUnchanged("order", stock).ifUnchanged("none", none);
    expect((await change().put("none", "x").commit()).succeeded).toBe(true);
    expect((await change().put("none", "y").commit()).succeeded).toBe(false);
    expect(await kv.get("none")).toBe("x");
    await kv.delete("none");
  });

  test("store attributes like a put", async () => {
    const metadataJson = '{"id":12345678901234567890}';
    const expiration = Math.floor(Date.now() / 1000) + 3600;
    const options = { metadataJson, expiration, contentType: "text/css" };
    await Promise.all([kv.put("p", "x", options), kv.txn().put("t", "x", options).commit()]);
    const [put, inTransaction] = [await kv.entry("p"), await kv.entry("t")];
    const attributes = { metadataJson, expires: expiration, contentType: "text/css" };
    for (const entry of [put, inTransaction]) expect(entry).toMatchObject(attributes);
    // An entry can be passed on.
    const copy = kv.txn().put("t2", "x", inTransaction!).get("t2");
    const { results } = await copy.commit();
    expect(results[1]).toMatchObject({ entry: attributes });
    await kv.put("p2", "x", put!);
    expect(await kv.entry("p2")).toMatchObject(attributes);
  });

  test("change nothing otherwise, or something else", async () => {
    const failed = kv.txn().check({ key: "none", value: "x" }).put("a", "1");
    expect(await failed.commit()).toMatchObject({ succeeded: false, results: [] });
    expect(await kv.get("a")).toBeNull();
    const other = kv
      .txn()
      .check({ key: "none", exists: true })
      .otherwise()
      .get("none")
      .put("a", "2");
    expect(await other.commit()).toMatchObject({
      succeeded: false,
      results: [
        { op: "get", entry: null },
        { op: "put", created: true },
      ],
    });
    expect(await kv.get("a")).toBe("2");
  });
});

test("A session sends the newest bookmark, also from a missing key", async () => {
  const client = new ClientUnderTest();
  await client.kv.put("a", "1");
  const session = client.kv.session();
  await client.kv.put("b", "2");
  expect(await session.get("none")).toBeNull();
  await session.get("a");
  const sent = client.requests
    .slice(-2)
    .map(({ url, headers }) => [
      new URL(url).searchParams.get("consistency"),
      headers.get("KV-Bookmark")?.split(".").slice(0, 3).join("."),
    ]);
  expect(sent).toEqual([
    ["session", "1.1.1"],
    ["session", "1.1.2"],
  ]);
  expect(client.kv.session(session.bookmark).bookmark).toBe(session.bookmark);
});

test("An error of has() has a description", async () => {
  const client = new ClientUnderTest();
  const { status, ...problem } = { status: 403, code: "forbidden", outcome: "not_applied" };
  const body = { ...problem, retryable: false, detail: "no right to read" };
  client.faults.push(Response.json(body, { status }));
  expect((await errorOf(client.kv.has("a"))).message).toBe("no right to read");
  client.faults.push(new Response("no such page", { status: 404 }));
  expect((await errorOf(client.kv.has("a"))).code).toBe("bad_response");
});

test("The namespace can be chosen", async () => {
  const client = new ClientUnderTest();
  const url = "http://store.test/base/";
  const asked: string[] = [];
  const fetch = (path: string) => {
    asked.push(path);
    return Promise.resolve(new Response("x", { headers: { "KV-Revision": "1" } }));
  };
  const kv = new QuorumKV({ url, fetch });
  await kv.get("a");
  await kv.namespace("shop").get("a");
  await new QuorumKV({ fetch }).get("a");
  await new QuorumKV({ fetch }, { namespace: "shop" }).get("a");
  expect(asked).toEqual([
    "http://store.test/base/v1/ns/default/keys/a",
    "http://store.test/base/v1/ns/shop/keys/a",
    "http://quorumkv/v1/ns/_/keys/a",
    "http://quorumkv/v1/ns/shop/keys/a",
  ]);
  expect(() => new QuorumKV({ url: "kv.example.com" })).toThrow("is not the URL of a store");
  expect(client.requests).toEqual([]);
});

test("The URL can come first, as text or an object", async () => {
  const asked: string[] = [];
  const options = {
    namespace: "shop",
    token: "secret",
    fetch: (path: string, init?: RequestInit) => {
      asked.push(`${path} ${new Headers(init!.headers).get("Authorization")}`);
      return Promise.resolve(new Response("x", { headers: { "KV-Revision": "1" } }));
    },
  };
  const url = "https://kv.example.com/base";
  const clients = [
    new QuorumKV(url, options),
    new QuorumKV(new URL(url), options),
    new QuorumKV({ ...options, url: new URL(url) as never }),
  ];
  for (const kv of clients) {
    await kv.get("a");
    await kv.namespace("other").session().get("b");
  }
  const expected = [`${url}/v1/ns/shop/keys/a`, `${url}/v1/ns/other/keys/b?consistency=session`];
  expect(asked).toEqual(clients.flatMap(() => expected.map((path) => `${path} Bearer secret`)));
});

test.each([undefined, null, "", "kv.example.com", "ftp://kv.example.com"])(
  "%j is not the URL of a store",
  (url) => {
    expect(() => new QuorumKV(url as never)).toThrow(`"${url}" is not the URL of a store`);
  },
);
