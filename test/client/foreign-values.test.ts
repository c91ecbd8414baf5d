/** Streams of Node, async iterables, and values of another realm, in the client and the adapters. */
import { createReadStream } from "node:fs";
import { Readable, Stream } from "node:stream";
import { runInNewContext } from "node:vm";
import { describe, expect, test } from "vitest";
import { asRedis, asUpstash } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import type { QuorumKV } from "../../src/client/index.ts";
import { maxStreamBytes } from "../../src/client/limits.ts";
import { maxLargeValueBytes } from "../../src/protocol/limits.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { streamOf } from "../support/stream.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

type Write = (kv: QuorumKV, value: any) => Promise<unknown>;

async function* generate(...parts: unknown[]): AsyncGenerator<string> {
  for (const part of parts) {
    if (part instanceof Error) throw part;
    yield part as string;
  }
}

const foreignBytes = (): Uint8Array => runInNewContext("new Uint8Array([104, 105])");

describe.each<[string, Write]>([
  ["put", (kv, value) => kv.put("a", value)],
  ["update", (kv, value) => kv.update("a", () => value, { type: "arrayBuffer" })],
  ["Redis", (kv, value) => asRedis(kv).set("a", value)],
  ["unstorage", (client, value) => quorumkvDriver({ client, all: true }).setItemRaw("a", value)],
  ["Workers KV", (kv, value) => asKVNamespace(kv).put("a", value)],
  ["guarded Workers KV", (kv, value) => asKVNamespace(kv, { conflicts: "refuse" }).put("a", value)],
])("%s", (_, write) => {
  test("stores the content of streams, and bytes of another realm", async () => {
    const { kv } = new ClientUnderTest();
    for (const [given, value] of [
      [Readable.from([Buffer.from("a"), "é"]), "aé"],
      [generate("\ud83d", "", "\ude00", foreignBytes()), "😀hi"],
      [generate(), ""],
      [streamOf(generate("é", foreignBytes().buffer) as never), "éhi"],
      [foreignBytes().buffer, "hi"],
    ]) {
      await write(kv, given);
      expect(await kv.entry("a")).toMatchObject({ value, contentType: null });
    }
  });

  test("keeps the old value if a stream fails, or was read before", async () => {
    const { kv } = new ClientUnderTest();
    const used = [Readable.from(["old"]), generate("old"), new Blob(["old"]).stream()];
    for (const stream of used) await write(kv, stream);
    for (const stream of used) await expect(write(kv, stream)).rejects.toThrow("already been read");
    await expect(write(kv, generate("a", new Error("broken")))).rejects.toThrow("broken");
    await expect(write(kv, generate("a", { row: 1 }))).rejects.toThrow("text or bytes");
    const failing = streamOf(generate("a", new Error("broken")) as never);
    await expect(write(kv, failing)).rejects.toThrow("broken");
    const missing = createReadStream(`${import.meta.dirname}/missing`);
    await expect(write(kv, missing)).rejects.toThrow("ENOENT");
    expect(await kv.get("a")).toBe("old");
  });
});

test.each<[string, Write]>([
  ["a field of put", (kv, file) => kv.put("a", { file })],
  ["metadata", (kv, file) => kv.put("a", "1", { metadata: { file } })],
  ["a field of Redis", (kv, file) => asRedis(kv).set("a", { file } as never)],
  // @ts-expect-error A transaction takes no stream.
  ["a transaction", async (kv, value: Readable) => kv.txn().put("a", value).commit()],
  // @ts-expect-error A condition takes no stream.
  ["a check", async (kv, value: Readable) => kv.txn().check({ key: "a", value }).commit()],
  ["update of JSON", (kv, value) => kv.update("a", () => value, { type: "json" })],
  ["a conditional set", (kv, value) => asRedis(kv).set("a", value, { NX: true })],
  ["Upstash", (kv, value) => asUpstash(kv).set("a", value)],
])("A stream is refused in %s", async (_, write) => {
  const { kv } = new ClientUnderTest();
  for (const stream of [Readable.from(["a"]), generate(), new Blob([]).stream(), new Stream()])
    await expect(write(kv, stream)).rejects.toThrow(/not a stream|cannot be a stream/);
  expect(await kv.count()).toBe(0);
});

test("update refuses data whose content JSON would lose", async () => {
  const { kv } = new ClientUnderTest();
  const update = (value: unknown) => kv.update("a", () => value, { type: "json" });
  await update(new Date(0));
  for (const value of [new Map([[1, 2]]), { tags: new Set([1]) }, { user: Promise.resolve(1) }])
    await expect(update(value)).rejects.toMatchObject({ code: "bad_value" });
  expect(await kv.get("a", "json")).toBe("1970-01-01T00:00:00.000Z");
});

test("unstorage treats the value of a long key like any other", async () => {
  const driver = quorumkvDriver({ client: new ClientUnderTest().kv, all: true });
  const key = "k".repeat(3000);
  for (const value of [Readable.from(["hi"]), foreignBytes().buffer]) {
    await driver.setItemRaw(key, value as never);
    expect(await driver.getItem(key)).toBe("hi");
  }
  await expect(driver.setItemRaw(key, new Map() as never)).rejects.toThrow("not a Map");
});

test("A conditional set takes bytes of another realm, and a read takes its dates", async () => {
  const { kv, requests } = new ClientUnderTest();
  await asRedis(kv).set("a", foreignBytes(), { NX: true });
  expect(await kv.get("a")).toBe("hi");
  await kv.get("a", { at: runInNewContext("new Date(5)") }).catch(() => {});
  expect(new URL(requests.at(-1)!.url).searchParams.get("at")).toBe("1970-01-01T00:00:00.005Z");
});

test("put refuses a stream that another reader has begun", async () => {
  const { kv } = new ClientUnderTest();
  const [shared, begun] = [Readable.from(["a", "b"]), Readable.from(["a", "b"])];
  const first = kv.put("a", shared);
  await expect(kv.put("b", shared)).rejects.toThrow("already been read");
  await first;
  begun.read();
  await expect(kv.put("b", begun)).rejects.toThrow("already been read");
  const web = streamOf([foreignBytes(), foreignBytes()]);
  const reader = web.getReader();
  await reader.read();
  reader.releaseLock();
  await expect(kv.put("b", web)).rejects.toThrow("already been read");
  expect([await kv.get("a"), await kv.get("b")]).toEqual(["ab", null]);
});

test("put sends nothing of a stream that fails, and names its cause", async () => {
  const { kv, requests } = new ClientUnderTest();
  const cause = new Error("broken");
  await expect(kv.put("a", generate("a", cause))).rejects.toMatchObject({
    code: "bad_value",
    outcome: "not_applied",
    cause,
  });
  expect(requests).toEqual([]);
});

test.each([
  ["is endless", new Uint8Array(1024 * 1024), {}, "value_too_large"],
  ["has an invalid part", 1, {}, "bad_value"],
  ["stalls until the timeout", null, { timeout: "10ms" }, "timeout"],
])("put cancels a stream that %s", async (_, part, options, code) => {
  const { kv, requests } = new ClientUnderTest();
  const cancelled = Promise.withResolvers<void>();
  const stream = new ReadableStream({
    pull: (controller) => void (part && controller.enqueue(part)),
    cancel: cancelled.resolve,
  });
  const error = { code, outcome: "not_applied" };
  await expect(kv.put("a", stream, options)).rejects.toMatchObject(error);
  await cancelled.promise;
  expect(requests).toEqual([]);
});

test("put closes a stream of Node that stalls", async () => {
  const stream = new Readable({ read() {} });
  const writing = new ClientUnderTest().kv.put("a", stream, { timeout: "10ms" });
  await expect(writing).rejects.toMatchObject({ code: "timeout" });
  await expect.poll(() => stream.destroyed).toBe(true);
});

test("put accepts a stream of exactly the largest value", async () => {
  expect(maxStreamBytes).toBe(maxLargeValueBytes);
  let size;
  const { kv } = new ClientUnderTest({
    fetch: async (_, init) => {
      if (init!.method !== "PUT") return new Response(null, { status: 403 });
      size = (init!.body as Uint8Array).length;
      return new Response(null, { status: 201, headers: { "KV-Revision": "1" } });
    },
  });
  await kv.put("a", streamOf([new Uint8Array(maxStreamBytes - 1), new Uint8Array(1)]));
  expect(size).toBe(maxStreamBytes);
});

test("update stores an object with its own tag, unless JSON would lose its content", async () => {
  const { kv } = new ClientUnderTest();
  const update = (price: unknown) => kv.update("a", () => ({ price }), { type: "json" });
  await update({ cents: 1, [Symbol.toStringTag]: "Money" });
  for (const value of [new Map(), new Error("lost")])
    await expect(update(Object.assign(value, { cents: 2 }))).rejects.toThrow("convert it");
  expect(await kv.get("a", "json")).toEqual({ price: { cents: 1 } });
});

test("An adapter that copies its options refuses a stream in the metadata", async () => {
  const { kv } = new ClientUnderTest();
  const metadata = { body: Readable.from(["a"]) };
  const guarded = asKVNamespace(kv, { conflicts: "refuse" });
  await expect(guarded.put("a", "1", { metadata })).rejects.toThrow(/stream/);
  expect(await kv.get("a")).toBeNull();
});
