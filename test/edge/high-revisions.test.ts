/** Namespaces that many restores have brought to high revisions. */
import { describe, expect, test } from "vitest";
import { StoreUnderTest, jsonIn, lineOf, onRealStores } from "./store-under-test.ts";

onRealStores();

/** Returns a store that continues at a revision, as if restores had led there. */
async function storeAt(revision: number, voters?: readonly string[]): Promise<StoreUnderTest> {
  const store = new StoreUnderTest(voters);
  if (voters === undefined) await store.put("old");
  const { machine } = store.store.driver;
  machine.restore({ ...machine.state, revision });
  return store;
}

const linesAt = (revision: number): object[] => [
  { format: "quorumkv-export", version: 1, namespace: "x", revision },
  { key: "a", value: "restored" },
  { done: true, count: 1, revision },
];

const restore = (store: StoreUnderTest, revision = 1): Promise<Response> =>
  store.send("POST", "/import?replace", {
    body: linesAt(revision)
      .map((line) => `${JSON.stringify(line)}\n`)
      .join(""),
  });

function rebuild(store: StoreUnderTest): Promise<Response> {
  const confirm = "I accept that acknowledged writes may be lost";
  const body = JSON.stringify({ survivor: "1", lost: ["2", "3"], confirm });
  return store.send("POST", "/cluster/rebuild", { body });
}

describe("A restore", () => {
  test.each([
    [3_999_800_000_000_007, 3_999_900_000_000_001],
    [3_999_900_000_000_007, 4_000_000_000_000_001],
    [4_000_000_000_000_007, 4_000_000_100_000_001],
    [8_999_999_900_000_007, 9_000_000_000_000_001],
  ])("at revision %i continues at %i, and ends earlier bookmarks", async (before, after) => {
    const store = await storeAt(before);
    const bookmark = (await store.put("a")).headers.get("KV-Bookmark")!;
    const session = { "KV-Consistency": "session", "KV-Bookmark": bookmark };
    expect(await lineOf(await store.get("a", session))).toBe("200");
    expect((await restore(store)).status).toBe(200);
    expect((await store.get("a")).headers.get("ETag")).toBe(`"${after}"`);
    expect(await lineOf(await store.get("a", session))).toBe("400 bad_bookmark");
  });

  test.each([
    [3_999_800_000_000_007, 4_000_000_300_000_007, 4_000_100_100_000_001],
    [4_000_000_000_000_007, 4_000_000_100_000_007, 4_000_100_100_000_001],
    [8_500_000_000_000_007, 8_500_000_000_000_007, 8_500_000_100_000_001],
  ])("at revision %i passes an export of revision %i", async (before, exported, revision) => {
    expect(await jsonIn(await restore(await storeAt(before), exported))).toMatchObject({
      revision,
    });
  });

  test("does not follow an export that is too close to the end of the revisions", async () => {
    const store = await storeAt(7_999_900_000_000_007);
    expect(await lineOf(await restore(store, 8e15))).toBe("409 revisions_exhausted");
  });

  test("is refused before revisions would stop being exact, and writes continue", async () => {
    const store = await storeAt(9_000_000_000_000_001);
    const response = await restore(store);
    expect([response.status, await response.json()]).toMatchObject([
      409,
      { code: "revisions_exhausted" },
    ]);
    expect(store.store.storage.state.restores.get()).toBeNull();
    expect(await store.valueOf("old")).toBe("value");
    expect((await store.put("a")).headers.get("ETag")).toBe('"9000000000000002"');
  });
});

describe("A rebuild", () => {
  test.each([
    // The lost replicas may have executed further restores.
    [99_900_000_000_007, 200_000_000_000_001],
    [150_000_000_000_007, 200_000_000_000_001],
    [4_000_000_100_000_007, 4_100_000_000_000_001],
  ])("at revision %i continues at %i, beyond all lost revisions", async (before, after) => {
    const store = await storeAt(before, ["1", "2", "3"]);
    expect((await rebuild(store)).status).toBe(200);
    const { headers } = await store.put("a");
    expect(headers.get("ETag")).toBe(`"${after}"`);
    const session = { "KV-Consistency": "session", "KV-Bookmark": headers.get("KV-Bookmark")! };
    expect(await lineOf(await store.get("a", session))).toBe("200");
  });

  test("is refused if no range of revisions is left", async () => {
    const store = await storeAt(9_000_000_000_000_001, ["1", "2", "3"]);
    expect(await lineOf(await rebuild(store))).toBe("409 revisions_exhausted");
    expect(store.store.driver.rebuild()).toBe(false);
  });
});

test("Revisions of 16 digits work in conditions, transactions, lists and the history", async () => {
  const store = await storeAt(9_000_000_000_000_000);
  const revision = 9_000_000_000_000_001;
  await store.send("PUT", "/history?keep=1h");
  await store.put("a", "first");
  expect((await store.put("a", "second", { "If-Match": `"${revision}"` })).status).toBe(200);
  expect(await (await store.send("GET", `/keys/a?revision=${revision}`)).text()).toBe("first");
  const transaction = { if: [{ key: "a", revision: revision + 1 }], then: [] };
  expect(await jsonIn(await store.transact(transaction))).toMatchObject({ succeeded: true });
  const page = await jsonIn<{ cursor: string }>(await store.send("GET", "/keys?limit=1"));
  const next = await store.send("GET", `/keys?limit=1&cursor=${page.cursor}`);
  expect(await jsonIn(next)).toMatchObject({ revision: revision + 1 });
  const { lease } = await jsonIn<{ lease: string }>(await store.send("POST", "/leases?ttl=10s"));
  expect(await lineOf(await store.send("PUT", `/leases/${lease}`))).toBe("200");
});
