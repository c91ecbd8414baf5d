/** Options whose value is missing, as from a variable that was never set, and objects that the caller changes. */
import { describe, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";
import { jsonResult } from "./store-response.ts";

onRealStores();

const unset = [undefined, null, Number.NaN] as const;

describe.each(unset)("%s", (value) => {
  const missing = value as never;

  test("is no prefix of keys to delete", async () => {
    const { kv, requests } = new ClientUnderTest();
    await kv.put("a", "1");
    const error = { code: "bad_parameter", outcome: "not_applied" };
    await expect(kv.deletePrefix(missing)).rejects.toMatchObject(error);
    expect(() => kv.txn().deletePrefix(missing)).toThrow("the prefix must be text");
    expect(requests.length).toBe(1);
    expect(await kv.deletePrefix("", { all: true })).toBe(1);
  });

  test("is no key", async () => {
    const { kv, requests } = new ClientUnderTest();
    const calls = [
      kv.get(missing),
      kv.getWithMetadata(missing),
      kv.entry(missing),
      kv.has(missing),
      kv.put(missing, "x"),
      kv.delete(missing),
      kv.update(missing, () => "x"),
    ];
    for (const call of calls) await expect(call).rejects.toMatchObject({ code: "bad_key" });
    expect(requests).toEqual([]);
  });

  test("is no namespace or URL", () => {
    const { kv } = new ClientUnderTest();
    expect(() => kv.namespace(missing)).toThrow("the namespace must be text");
    expect(() => new QuorumKV({ url: missing })).toThrow("is not the URL of a store");
  });
});

test.each([undefined, null])("%s stands for the default of options", async (value) => {
  const missing = value as never;
  const { kv, requests } = new ClientUnderTest({ token: missing, retryMs: missing });
  const options = { lease: missing, idempotencyKey: null, contentType: missing };
  for (const text of ["1", "2"]) await kv.put("a", text, options);
  const sent = requests.map(({ headers }) => [...headers.values()].join("\n"));
  expect(sent.join("\n")).not.toContain(String(value));
  expect(await kv.entry("a")).toMatchObject({ value: "2", contentType: null, lease: null });
});

test.each(["", ".", ".."])("%j is not a namespace", (name) => {
  expect(() => new ClientUnderTest().kv.namespace(name)).toThrow("cannot be a namespace");
});

test("A failing request is not repeated for ever if retryMs is not a number", async () => {
  const client = new ClientUnderTest({ retryMs: Number.NaN });
  client.faults.push("loseRequest");
  await expect(client.kv.get("a")).rejects.toMatchObject({ code: "connection_failed" });
});

test("An empty idempotency key is an error, since retries would not be recognised", async () => {
  const { kv } = new ClientUnderTest();
  for (const idempotencyKey of ["", " "]) {
    const calls = [
      kv.put("a", "1", { idempotencyKey }),
      kv.delete("a", { idempotencyKey }),
      (async () => kv.txn({ idempotencyKey }).increment("a").commit())(),
    ];
    for (const call of calls) {
      await expect(call).rejects.toMatchObject({ code: "bad_idempotency_key" });
    }
  }
});

test("An unknown type is an error, and not a missing value", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("a", "1");
  for (const type of ["buffer", "", 5]) {
    await expect(kv.get("a", { type: type as never })).rejects.toMatchObject({
      code: "bad_parameter",
      message: expect.stringContaining("arrayBuffer"),
    });
  }
  expect(await kv.get("a", { type: null as never })).toBe("1");
});

describe("The caller can change", () => {
  test("bytes while they are being sent", async () => {
    let count = 0;
    // A token from a function is awaited before the request.
    const client = new ClientUnderTest({ token: () => Promise.resolve(`t${count++}`) });
    const bytes = new Uint8Array(1);
    const puts = [1, 2].map((value) => {
      bytes[0] = value;
      return client.kv.put(`a/${value}`, bytes);
    });
    await Promise.all(puts);
    const stored = [await client.kv.get("a/1"), await client.kv.get("a/2")];
    expect(stored).toEqual(["\u0001", "\u0002"]);
  });

  test("the keys of a read", async () => {
    const { kv } = new ClientUnderTest();
    await kv.put("a", "1");
    const keys = ["a"];
    const read = kv.get(keys);
    keys[0] = "b";
    expect(await read).toEqual(new Map([["a", "1"]]));
  });

  test("metadata in a transaction", async () => {
    const { kv } = new ClientUnderTest();
    const metadata = { by: "ann" };
    const transaction = kv.txn().put("a", "1", { metadata });
    metadata.by = "bob";
    await transaction.commit();
    expect(await kv.getWithMetadata("a")).toMatchObject({ metadata: { by: "ann" } });
  });

  test("nothing by using the same options twice", async () => {
    const { kv } = new ClientUnderTest();
    const options = Object.freeze({ ttl: 60, metadata: Object.freeze({ by: "ann" }) });
    for (const key of ["a", "b"]) {
      await kv.put(key, "1", options);
      await kv.update(key, () => "2", options);
      expect(await kv.entry(key)).toMatchObject({ version: 2, metadata: { by: "ann" } });
    }
  });
});

test("The option `fetch` is not called as a method, which the `fetch` of browsers and Workers rejects", async () => {
  const receivers: unknown[] = [];
  async function fetch(this: unknown): Promise<Response> {
    receivers.push(this);
    return jsonResult({});
  }
  await new QuorumKV("http://shop.test", { fetch }).delete("a");
  expect(receivers).toEqual([undefined]);
});

test.each([" ", "\n", "\r\n"])("%j around a URL or a token is ignored", async (space) => {
  for (const path of ["", "/"]) {
    const url = `${space}http://store.test${path}${space}`;
    const { kv, requests } = new ClientUnderTest({ url, token: `${space}secret${space}` });
    await kv.put("a", "1");
    expect(requests[0]!.url).toMatch(/^http:\/\/store\.test\/v1\/ns\//);
    expect(requests[0]!.headers.get("Authorization")).toBe("Bearer secret");
  }
});

test("Half of an emoji in an option is named as the cause", async () => {
  const { kv } = new ClientUnderTest();
  const half = "hi \ud83d";
  const calls = [
    async () => kv.list({ prefix: half }),
    async () => kv.count({ start: half }),
    async () => kv.put("a", "1", { idempotencyKey: half }),
    async () => kv.follow({ prefix: half }).next(),
    async () => kv.watch({ key: half }).next(),
  ];
  for (const call of calls) await expect(call()).rejects.toThrow("not valid Unicode");
});
