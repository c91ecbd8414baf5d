import { describe, expect, test } from "vitest";
import { problemIn } from "../edge-under-test.ts";
import { StoreUnderTest, jsonIn, lineOf, onRealStores } from "../store-under-test.ts";

onRealStores();

const exported = async (store: StoreUnderTest): Promise<string> =>
  (await store.send("GET", "/export")).text();

const imported = (store: StoreUnderTest, body: string, query = ""): Promise<Response> =>
  store.send("POST", `/import${query}`, { body });

/** A store with some keys, and its export. */
async function filled(): Promise<{ store: StoreUnderTest; body: string }> {
  const store = new StoreUnderTest();
  for (let i = 0; i < 300; i++) await store.put(`k${i}`, `value ${i}`);
  await store.put("typed", "x", {
    "Content-Type": "a/b",
    "KV-Metadata": '{"by":"é"}'.replace("é", "\\u00e9"),
  });
  await store.put("bytes", Uint8Array.of(0, 255, 128));
  return { store, body: await exported(store) };
}

describe("an import", () => {
  test("writes all keys of an export, with their metadata", async () => {
    const { body } = await filled();
    const other = new StoreUnderTest();
    expect(await jsonIn(await imported(other, body))).toMatchObject({ imported: 302 });
    const again = (await exported(other)).replace(/^.*\n/, "").replace(/"revision":\d+\}\n$/, "");
    expect(again).toBe(body.replace(/^.*\n/, "").replace(/"revision":\d+\}\n$/, ""));
  });

  test.each([
    '{"id":12345678901234567890}',
    '{ "a": 1.0 }',
    `[${"1e20,".repeat(200)}0]`,
    '"\\u00E9"',
  ])("keeps the exact text of metadata: %s", async (metadata) => {
    const [store, other] = [new StoreUnderTest(), new StoreUnderTest()];
    await store.put("a", "x", { "KV-Metadata": metadata });
    await jsonIn(await imported(other, await exported(store)));
    expect((await other.get("a")).headers.get("KV-Metadata")).toBe(metadata);
  });

  test("keeps other keys, or replaces all of them", async () => {
    const { body } = await filled();
    const other = new StoreUnderTest();
    await other.put("mine");
    await imported(other, body, "?overwrite");
    expect(await other.valueOf("mine")).toBe("value");
    const old = (await other.get("k1")).headers;
    const { revision } = await jsonIn<{ revision: number }>(
      await imported(other, body, "?replace"),
    );
    expect(await other.valueOf("mine")).toBeNull();
    expect(await other.valueOf("k1")).toBe("value 1");
    // ETags, bookmarks and watches from before match nothing.
    expect(revision).toBeGreaterThan(100_000_000_000);
    const tag = { "If-Match": old.get("ETag")! };
    expect(await lineOf(await other.put("k1", "x", tag))).toBe("412 precondition_failed");
    const bookmark = { "KV-Bookmark": old.get("KV-Bookmark")! };
    const session = await other.send("GET", "/keys/k1?consistency=session", { headers: bookmark });
    expect(await lineOf(session)).toBe("400 bad_bookmark");
  });

  test.each(["garbage", "", '{"key":"a","value":"x"}\n'])(
    "deletes nothing if the body is not an export: %j",
    async (body) => {
      const store = new StoreUnderTest();
      await store.put("a", "here");
      const problem = await problemIn(await imported(store, body, "?replace"));
      expect(problem).toMatchObject({ code: "bad_body", outcome: "not_applied" });
      expect(await store.valueOf("a")).toBe("here");
    },
  );

  test("reports that nothing was changed if there is no leader", async () => {
    const { body } = await filled();
    const response = await imported(
      new StoreUnderTest(["1", "2", "3"]),
      body,
      "?replace&timeout=100",
    );
    expect(response.status).toBe(503);
    const problem = await response.json<object>();
    expect(problem).toMatchObject({ code: "no_leader", outcome: "not_applied", imported: 0 });
    expect(problem).not.toMatchObject({ detail: expect.stringContaining("deleted") });
  });

  test("writes nothing of a short export with a mistake", async () => {
    const { body } = await filled();
    const cut = body.split("\n").slice(0, 200).join("\n");
    const other = new StoreUnderTest();
    const problem = await problemIn(await imported(other, cut));
    expect(problem).toMatchObject({ code: "bad_body", outcome: "not_applied", imported: 0 });
    expect(await other.revision()).toBe(0);
  });

  test("reports the keys of a long export that stay after a mistake", async () => {
    const store = new StoreUnderTest();
    const lines = Array.from({ length: 9 }, (_, i) =>
      JSON.stringify({ key: `k${i}`, value: "x".repeat(1024 * 1024) }),
    );
    const problem = await problemIn(await imported(store, [...lines, "oops"].join("\n")));
    expect(problem).toMatchObject({ code: "bad_body", outcome: "applied", imported: 8 });
    expect(await store.valueOf("k0")).toHaveLength(1024 * 1024);
  });

  test("returns a bookmark that includes the imported keys", async () => {
    const { body } = await filled();
    const other = new StoreUnderTest();
    const { headers } = await imported(other, body);
    expect(headers.get("KV-Bookmark")).toBe(
      `1.1.${await other.revision()}.${other.store.namespace}`,
    );
  });

  test("skips keys with a lease, and expired keys", async () => {
    const store = new StoreUnderTest();
    const { lease } = await jsonIn<{ lease: string }>(await store.send("POST", "/leases?ttl=1h"));
    await store.send("PUT", `/keys/leased?lease=${lease}`, { body: "x" });
    await store.send("PUT", "/keys/short?ttl=10s", { body: "x" });
    await store.send("PUT", "/keys/long?ttl=1h", { body: "x" });
    const body = await exported(store);
    const other = new StoreUnderTest();
    other.pass(10_000);
    expect(await jsonIn(await imported(other, body))).toMatchObject({
      imported: 1,
      skipped: { leased: 1, expired: 1 },
    });
    expect((await other.get("long")).headers.get("KV-Expires")).not.toBeNull();
  });
});
