import { describe, expect, test } from "vitest";
import { accessControl, rootHeaders } from "../namespaces/namespaces-under-test.ts";
import { onRealStores, startMs } from "../store-under-test.ts";
import { errorIn, KvUnderTest, resultIn } from "./kv-under-test.ts";

onRealStores();

const startSeconds = startMs / 1000;

const namesIn = async (kv: KvUnderTest): Promise<string[]> =>
  (await resultIn<{ name: string }[]>(await kv.send("GET", "/keys"))).map(({ name }) => name);

describe("Many keys", () => {
  test("are written also with fields that have a meaning only in an export", async () => {
    const kv = new KvUnderTest();
    const body = [{ key: "a", value: "1", lease: "12 months" }];
    await resultIn(await kv.send("PUT", "/bulk", { body }));
    expect(await namesIn(kv)).toEqual(["a"]);
  });

  test("are written and deleted up to 10,000 at once, and more change nothing", async () => {
    const kv = new KvUnderTest();
    const keys = Array.from({ length: 10_001 }, (_, i) => `k${i}`);
    const pairs = keys.map((key) => ({ key, value: "1" }));
    const count = async () => (await kv.native("GET", "/keys?count")).json();
    for (const [method, path, body, before] of [
      ["PUT", "/bulk", pairs, 0],
      ["POST", "/bulk/delete", keys, 10_000],
    ] as const) {
      const error = await errorIn(await kv.send(method, path, { body }));
      expect(error.message).toContain("at most 10000");
      expect(await count()).toMatchObject({ count: before });
      await resultIn(await kv.send(method, path, { body: body.slice(1) }));
      expect(await count()).toMatchObject({ count: 10_000 - before });
    }
  });

  test("are deleted in parts, and an error counts those that are", async () => {
    const kv = new KvUnderTest();
    const keys = Array.from({ length: 200 }, (_, i) => `key-${i}`);
    const body = keys.map((key) => ({ key, value: "1" }));
    await resultIn(await kv.send("PUT", "/bulk", { body }));
    const call = `${kv.namespace} /client`;
    // The second transaction finds no replica.
    kv.store.before.set(call, () => {
      kv.store.before.set(call, () => kv.store.unreachable.add(kv.namespace));
    });
    const error = await errorIn(await kv.send("POST", "/bulk/delete", { body: keys }));
    expect(error.message).toContain("the first 128 keys were deleted");
    expect(["applied", "unknown"]).toContain(error.outcome);
    kv.store.unreachable.clear();
    expect(await namesIn(kv)).toHaveLength(72);
  });

  test("are stored with their metadata and expiry", async () => {
    const kv = new KvUnderTest();
    const body = [
      { key: "text", value: "é" },
      { key: "bytes", value: "AP8=", base64: true },
      { key: "all", value: "1", metadata: { by: "ann" }, expiration_ttl: 60, expiration: 1 },
      { key: "at", value: "1", expiration: startSeconds + 90 },
      { key: "old", value: "1", expiration: 3600 },
      { key: "text", value: "last" },
    ];
    expect(await resultIn(await kv.send("PUT", "/bulk", { body }))).toEqual({
      successful_key_count: 5,
      unsuccessful_keys: ["old"],
    });
    expect(await resultIn(await kv.send("GET", "/keys"))).toEqual([
      { name: "all", expiration: startSeconds + 60, metadata: { by: "ann" } },
      { name: "at", expiration: startSeconds + 90 },
      { name: "bytes" },
      { name: "text" },
    ]);
    const bytes = await (await kv.send("GET", "/values/bytes")).arrayBuffer();
    expect([...new Uint8Array(bytes)]).toEqual([0, 255]);
    expect(await (await kv.native("GET", "/keys/text")).text()).toBe("last");
  });

  test("are read as text or JSON, with or without metadata", async () => {
    const kv = new KvUnderTest();
    await resultIn(
      await kv.send("PUT", "/bulk", {
        body: [
          { key: "a", value: '{"id":12345678901234567890}', metadata: 1, expiration_ttl: 60 },
          { key: "__proto__", value: "[]" },
        ],
      }),
    );
    const get = async (body: object) => (await kv.send("POST", "/bulk/get", { body })).text();
    const keys = ["a", "none", "__proto__", "a"];
    const all = [
      [{ keys }, String.raw`{"a":"{\"id\":12345678901234567890}","none":null,"__proto__":"[]"}`],
      [{ keys, type: "json" }, '{"a":{"id":12345678901234567890},"none":null,"__proto__":[]}'],
      [
        { keys: ["a", "none", "__proto__"], type: "json", withMetadata: true },
        `{"a":{"value":{"id":12345678901234567890},"metadata":1,"expiration":${startSeconds + 60}},` +
          '"none":null,"__proto__":{"value":[],"metadata":null}}',
      ],
    ] as const;
    for (const [body, values] of all) {
      expect(await get(body)).toContain(`"result":{"values":${values}}`);
    }
  });

  test("are read with values of any size, up to 25 MiB together", async () => {
    const kv = new KvUnderTest();
    const sizes = { a: 700_000, b: 700_000, c: 1_500_000, d: 1 };
    for (const [key, size] of Object.entries(sizes)) {
      await resultIn(await kv.send("PUT", `/values/${key}`, { body: key.repeat(size) }));
    }
    const body = { keys: Object.keys(sizes) };
    const { values } = await resultIn<{ values: Record<string, string> }>(
      await kv.send("POST", "/bulk/get", { body }),
    );
    for (const [key, size] of Object.entries(sizes)) {
      expect(values[key] === key.repeat(size), key).toBe(true);
    }
    // As one text, they would be in memory several times.
    const { body: pieces } = await kv.send("POST", "/bulk/get", { body });
    let count = 0;
    for await (const _ of pieces!) count++;
    expect(count).toBeGreaterThan(body.keys.length);
    await resultIn(
      await kv.send("PUT", "/values/d", { body: new Uint8Array(25 * 1024 * 1024 - 1_000_000) }),
    );
    const error = await errorIn(await kv.send("POST", "/bulk/get", { body }));
    expect(error).toMatchObject({ status: 413, code: 10_024 });
  });

  test.each([
    ["POST", "/bulk/delete"],
    ["DELETE", "/bulk"],
  ])("are deleted by %s %s, whether they exist or not", async (method, path) => {
    const kv = new KvUnderTest();
    const keys = Array.from({ length: 300 }, (_, i) => `key ${i}`);
    await resultIn(
      await kv.send("PUT", "/bulk", { body: keys.map((key) => ({ key, value: key })) }),
    );
    const body = [...keys.slice(1), "none", "key 1"];
    expect(await resultIn(await kv.send(method, path, { body }))).toEqual({
      successful_key_count: 301,
      unsuccessful_keys: [],
    });
    expect(await namesIn(kv)).toEqual(["key 0"]);
  });
});

test.each([
  ["PUT", "/bulk", [{ key: "a", value: "1" }, { key: "b" }], "element 1: value: must be of type"],
  ["PUT", "/bulk", { key: "a" }, "the body must be a JSON array"],
  ["PUT", "/bulk", "[", "it has no end"],
  ["POST", "/bulk/delete", [1], "0: must be of type string"],
  ["POST", "/bulk/get", { keys: ["a"], type: "stream" }, 'type: must be "text" or "json"'],
  ["POST", "/bulk/get", { keys: Array.from({ length: 129 }, String) }, "at most 128 keys"],
])("%s %s with %j changes nothing: %s", async (method, path, body, reason) => {
  const kv = new KvUnderTest();
  const error = await errorIn(await kv.send(method, path, { body }));
  expect(error).toMatchObject({ status: 400, code: 10_029, outcome: "not_applied" });
  expect(error.message).toContain(reason);
  expect(await namesIn(kv)).toEqual([]);
});

test("A value that is not JSON cannot be read as JSON", async () => {
  const kv = new KvUnderTest();
  await resultIn(await kv.send("PUT", "/values/a", { body: "text" }));
  const body = { keys: ["a"], type: "json" };
  const error = await errorIn(await kv.send("POST", "/bulk/get", { body }));
  expect(error).toMatchObject({ status: 400, code: 10_029 });
  expect(error.message).toContain('the value of "a" is not JSON');
});

test("A token with a prefix can read, write and delete many keys below it, and no others", async () => {
  const kv = new KvUnderTest(accessControl);
  await resultIn(await kv.send("PUT", "/values/b", { body: "1", headers: rootHeaders }));
  const headers = await kv.store.authorize([kv.namespace], ["read", "write"], ["a/"]);
  const requests = (key: string) =>
    [
      [
        "PUT",
        "/bulk",
        [
          { key: "a/1", value: "1" },
          { key, value: "1" },
        ],
      ],
      ["POST", "/bulk/get", { keys: ["a/1", key] }],
      ["POST", "/bulk/delete", ["a/1", key]],
    ] as const;
  for (const [method, path, body] of requests("b")) {
    const error = await errorIn(await kv.send(method, path, { body, headers }));
    expect(error).toMatchObject({ status: 403, code: 10_037, outcome: "not_applied" });
  }
  expect((await kv.send("GET", "/values/a%2F1", { headers })).status).toBe(404);
  for (const [method, path, body] of requests("a/2")) {
    await resultIn(await kv.send(method, path, { body, headers }));
  }
});
