import { describe, expect, test, vi } from "vitest";
import { uploadLimits, uploadTimeoutMs } from "../../src/kv/staging/uploads.ts";
import { maxLargeValueBytes } from "../../src/protocol/limits.ts";
import { stalledUploadMs } from "../../src/replica/writes/upload-quota.ts";
import { StoreUnderTest, jsonIn, lineOf, onRealStores } from "./store-under-test.ts";

onRealStores();

const MiB = 1024 * 1024;

/** Bytes that differ in every part. */
function bytesOf(length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let i = 0; i < length; i++) bytes[i] = i * 31 + (i >> 12);
  return bytes;
}

const readAll = async (response: Response): Promise<Uint8Array> =>
  new Uint8Array(await response.arrayBuffer());

/** A body in chunks, without a Content-Length. */
function streamed(bytes: Uint8Array, chunk: number): ReadableStream<Uint8Array> {
  let at = 0;
  return new ReadableStream({
    pull(controller) {
      if (at >= bytes.byteLength) return controller.close();
      controller.enqueue(bytes.slice(at, (at += chunk)));
    },
  });
}

describe("A value of more than 1 MiB", () => {
  test.each([MiB, MiB + 1, 3 * MiB, 3 * MiB + 12_345])(
    "of %d bytes is returned unchanged",
    async (size) => {
      const store = new StoreUnderTest();
      const bytes = bytesOf(size);
      expect((await store.put("a", bytes, { "Content-Type": "a/b" })).status).toBe(201);
      const response = await store.get("a");
      expect(response.headers.get("Content-Length")).toBe(String(size));
      expect(response.headers.get("Content-Type")).toBe("a/b");
      expect(Buffer.compare(await readAll(response), bytes)).toBe(0);
      const head = await store.send("HEAD", "/keys/a");
      expect(head.headers.get("Content-Length")).toBe(String(size));
    },
  );

  test("is not read for a HEAD", async () => {
    const store = new StoreUnderTest();
    await store.put("a", bytesOf(2 * MiB));
    const read = vi.spyOn(store.store.storage.state.uploads, "part");
    expect((await store.send("HEAD", "/keys/a")).status).toBe(200);
    await new Promise((resolve) => setTimeout(resolve, 10));
    expect(read).not.toHaveBeenCalled();
  });

  test.each([1000, 65_536, 700_000, 2 * MiB])("can arrive in chunks of %d bytes", async (chunk) => {
    const store = new StoreUnderTest();
    const bytes = bytesOf(2 * MiB + 7);
    expect((await store.send("PUT", "/keys/a", { body: streamed(bytes, chunk) })).status).toBe(201);
    expect(Buffer.compare(await readAll(await store.get("a")), bytes)).toBe(0);
  });

  test("is put only if its condition holds", async () => {
    const store = new StoreUnderTest();
    const [one, other] = [bytesOf(2 * MiB), bytesOf(2 * MiB + 1)];
    const tag = (await store.put("a", one)).headers.get("ETag")!;
    expect(await lineOf(await store.put("a", other, { "If-None-Match": "*" }))).toBe(
      "412 precondition_failed",
    );
    expect((await readAll(await store.get("a"))).byteLength).toBe(one.byteLength);
    expect((await store.put("a", other, { "If-Match": tag })).status).toBe(200);
    expect((await readAll(await store.get("a"))).byteLength).toBe(other.byteLength);
  });

  test("is put once with one Idempotency-Key, and other bytes with that key are refused", async () => {
    const store = new StoreUnderTest();
    const name = { "Idempotency-Key": "k" };
    const bytes = bytesOf(2 * MiB);
    const first = await store.put("a", bytes, name);
    const again = await store.put("a", bytes, name);
    expect(again.headers.get("Idempotency-Replayed")).toBe("true");
    expect(again.headers.get("ETag")).toBe(first.headers.get("ETag"));
    bytes[MiB + 500_000]! ^= 1;
    expect(await lineOf(await store.put("a", bytes, name))).toBe("422 idempotency_key_reused");
  });

  test("is omitted from lists and transactions, except for its metadata", async () => {
    const store = new StoreUnderTest();
    await store.put("a", bytesOf(2 * MiB));
    const { keys } = await jsonIn<{ keys: object[] }>(await store.send("GET", "/keys?values"));
    expect(keys).toMatchObject([{ name: "a", size: 2 * MiB }]);
    expect(keys[0]).not.toHaveProperty("value");
    const read = await store.transact({ then: [{ op: "get", key: "a" }] });
    expect(await jsonIn(read)).toMatchObject({ results: [{ found: true, omitted: true }] });
  });

  test("can be read to its end after it was replaced", async () => {
    const store = new StoreUnderTest();
    const bytes = bytesOf(3 * MiB);
    await store.put("a", bytes);
    const response = await store.get("a");
    await store.put("a", "small");
    store.pass(60_000);
    expect(Buffer.compare(await readAll(response), bytes)).toBe(0);
    expect(await store.valueOf("a")).toBe("small");
  });

  test("is part of an export, and restored by an import", async () => {
    const [store, other] = [new StoreUnderTest(), new StoreUnderTest()];
    const bytes = bytesOf(2 * MiB);
    await store.put("a", bytes);
    const body = await (await store.send("GET", "/export")).text();
    expect(await jsonIn(await other.send("POST", "/import", { body }))).toMatchObject({
      imported: 1,
    });
    expect(Buffer.compare(await readAll(await other.get("a")), bytes)).toBe(0);
  });
});

describe("An upload", () => {
  const stage = (store: StoreUnderTest, upload: string) =>
    store.store.driver.writes.write([
      { type: "stage", upload, part: 0, data: Uint8Array.of(1), requestId: upload, floor: 0 },
    ]);

  /** True if a part of a client's value was staged at the current time. */
  function wasJustStaged({ store: { storage } }: StoreUnderTest): boolean {
    const uploads = storage.state.uploads.listDue(Date.now() + uploadTimeoutMs, 1000);
    const theirs = uploads.find((upload) => !upload.startsWith("u"));
    return (
      theirs !== undefined &&
      storage.state.uploads.get(theirs)!.dueMs === Date.now() + uploadTimeoutMs
    );
  }

  test("beyond the limit is refused: 429 too_many_uploads", async () => {
    const store = new StoreUnderTest();
    await store.put("before");
    for (let i = 0; i < uploadLimits.count; i++) await stage(store, `u${i}`);
    expect(await lineOf(await store.put("a", bytesOf(2 * MiB)))).toBe("429 too_many_uploads");
    store.pass(uploadTimeoutMs);
    expect((await store.put("a", bytesOf(2 * MiB))).status).toBe(201);
  });

  test("that stalls for some seconds is discarded for a new one", async () => {
    const store = new StoreUnderTest();
    await store.put("before");
    for (let i = 0; i < uploadLimits.count; i++) await stage(store, `u${i}`);
    store.pass(stalledUploadMs - 1);
    expect(await lineOf(await store.put("a", bytesOf(2 * MiB)))).toBe("429 too_many_uploads");
    store.pass(1);
    const puts = ["a", "b", "c"].map((key) => store.put(key, bytesOf(2 * MiB)));
    for (const put of puts) expect((await put).status).toBe(201);
    // Only as many as needed are discarded.
    expect(store.store.storage.state.uploads.stagingUsage().count).toBe(
      uploadLimits.count - puts.length,
    );
  });

  test("is kept while its client is sending, even slowly", async () => {
    const store = new StoreUnderTest();
    await store.put("before");
    const bytes = bytesOf(MiB + 100_000);
    let at = 0;
    const body = new ReadableStream<Uint8Array>({
      async pull(controller) {
        if (at === bytes.byteLength) return controller.close();
        controller.enqueue(bytes.slice(at, (at += at === 0 ? MiB + 20_000 : 20_000)));
        while (!wasJustStaged(store)) await new Promise((resolve) => setTimeout(resolve, 1));
        // Other uploads begin and stall all the time.
        store.pass(stalledUploadMs - 1000);
        for (let i = 0; i < uploadLimits.count; i++) await stage(store, `u${at}/${i}`);
      },
    });
    expect((await store.send("PUT", "/keys/a", { body })).status).toBe(201);
    expect(Buffer.compare(await readAll(await store.get("a")), bytes)).toBe(0);
  });

  test("with a Content-Length above the limit is not staged: 413 value_too_large", async () => {
    const store = new StoreUnderTest();
    await store.put("before");
    const bytes = new Uint8Array(maxLargeValueBytes + 1);
    const headers = { "Content-Length": String(bytes.byteLength) };
    const entries = store.store.driver.raft.log.last.index;
    const response = await store.send("PUT", "/keys/a", { headers, body: streamed(bytes, MiB) });
    expect(await lineOf(response)).toBe("413 value_too_large");
    expect(store.store.driver.raft.log.last.index).toBe(entries);
  });

  test("is lost if it takes more than a minute: 503 upload_lost", async () => {
    const store = new StoreUnderTest();
    const bytes = bytesOf(6 * MiB);
    let at = 0;
    const body = new ReadableStream<Uint8Array>({
      async pull(controller) {
        if (at === 5 * MiB) {
          // The client pauses, not the replica: a part in flight would time out.
          const staged = () => store.store.storage.state.uploads.stagingUsage().bytes;
          while (staged() < at) await new Promise((resolve) => setTimeout(resolve, 1));
          // The first parts have expired when the last ones arrive.
          store.pass(2 * uploadTimeoutMs);
        }
        if (at === bytes.byteLength) return controller.close();
        controller.enqueue(bytes.slice(at, (at += MiB)));
      },
    });
    expect(await lineOf(await store.send("PUT", "/keys/a", { body }))).toBe("503 upload_lost");
    expect(await store.valueOf("a")).toBeNull();
  });
});
