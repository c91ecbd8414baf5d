/** Imports that read a backup instead of their body. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { Right } from "../../../src/edge/permissions/principal.ts";
import { writeLimits } from "../../../src/edge/backups/writer.ts";
import { GuardedStore } from "../access/guarded-store.ts";
import { problemIn } from "../edge-under-test.ts";
import { jsonIn, onRealStores } from "../store-under-test.ts";
import { BackupsUnderTest } from "./backups-under-test.ts";

onRealStores();
// The shortest delay before each retry.
beforeEach(() => void vi.spyOn(Math, "random").mockReturnValue(0));
afterEach(() => void vi.restoreAllMocks());

const restorePiece = (store: BackupsUnderTest, id: string, piece: number): Promise<Response> => {
  const backup = `${store.store.namespace}/${id}`;
  return store.send("POST", `/import?replace&restore=r&piece=${piece}&backup=${backup}`);
};

/** A store with a backup of several files, whose keys have changed since. */
async function changed(): Promise<{ store: BackupsUnderTest; id: string; lines: string[] }> {
  const store = new BackupsUnderTest();
  await store.fill(6);
  const id = await store.backUp();
  const lines = store.textOf(id).split("\n").slice(1, -2);
  await store.put("big-0", "new");
  await store.put("other", "new");
  return { store, id, lines };
}

const keysOf = async (store: BackupsUnderTest): Promise<string[]> =>
  (await store.export()).split("\n").slice(1, -2);

test("Each file is a piece, and all keys are replaced with the last", async () => {
  const { store, id, lines } = await changed();
  const before = await keysOf(store);
  const manifest = await store.send("GET", `/backups/${id}`);
  const { files } = await manifest.json<{ files: object[] }>();
  expect(files.length).toBeGreaterThan(1);
  for (let piece = 1; piece < files.length; piece++) {
    expect(await jsonIn(await restorePiece(store, id, piece))).toMatchObject({ piece });
    expect(await keysOf(store)).toEqual(before);
  }
  const last = await restorePiece(store, id, files.length);
  expect(await jsonIn(last)).toMatchObject({ imported: 6, skipped: { leased: 0, expired: 0 } });
  expect(await keysOf(store)).toEqual(lines);
});

test("A backup lacks the keys that have expired before it, and its restore skips those that expire later", async () => {
  const store = new BackupsUnderTest();
  for (const key of ["early?ttl=10s", "late?ttl=20s", "lasting"]) await store.put(key);
  store.pass(10_100);
  const id = await store.backUp(writeLimits);
  expect(store.keysOf(id)).toEqual([["lasting", "late"]]);
  store.pass(10_000);
  const restored = await jsonIn(await restorePiece(store, id, 1));
  expect(restored).toMatchObject({ imported: 1, skipped: { expired: 1 } });
});

describe("The settings of the namespace", () => {
  const keepOf = async (store: BackupsUnderTest): Promise<number | null> =>
    (await jsonIn<{ keep: number | null }>(await store.send("GET", "/history"))).keep;
  const keep = (store: BackupsUnderTest, time: string): Promise<Response> =>
    store.send("PUT", `/history?keep=${time}`);

  /** A store with a backup of the time when it kept its history for 2 hours. */
  async function withHistory(): Promise<{ store: BackupsUnderTest; id: string }> {
    const store = new BackupsUnderTest();
    await store.put("a");
    await keep(store, "2h");
    return { store, id: await store.backUp() };
  }

  test("are in the manifest", async () => {
    const { store, id } = await withHistory();
    const manifest = await store.send("GET", `/backups/${id}`);
    expect(await manifest.json()).toMatchObject({ settings: { replicas: 1, history: 7200 } });
  });

  test("lengthen the history, but never shorten it", async () => {
    const { store, id } = await withHistory();
    await store.send("DELETE", "/history");
    await jsonIn(await restorePiece(store, id, 1));
    expect(await keepOf(store)).toBe(7200);
    // The keys that were replaced can still be read.
    await keep(store, "3h");
    store.pass(1000);
    await jsonIn(await restorePiece(store, id, 1));
    expect(await keepOf(store)).toBe(10_800);
  });

  test("are restored from the first line of an export, too", async () => {
    const store = new BackupsUnderTest();
    const header = { format: "quorumkv-export", version: 1, namespace: "a", revision: 0 };
    const settings = { replicas: 3, regions: ["weur", "enam", "wnam"], history: 60, title: "A" };
    const last = { done: true, count: 0, revision: 0 };
    const send = (first: object, query: string): Promise<Response> => {
      const body = [first, last].map((line) => JSON.stringify(line)).join("\n");
      return store.send("POST", `/import${query}`, { body });
    };
    await jsonIn(await send({ ...header, settings }, ""));
    expect(await keepOf(store)).toBeNull();
    await jsonIn(await send({ ...header, settings }, "?replace"));
    expect(await keepOf(store)).toBe(60);
    const wrong = await problemIn(await send({ ...header, settings: { replicas: 2 } }, "?replace"));
    expect(wrong.detail).toMatch(/^line 1: settings.replicas/);
  });

  test("stay as they are for a token without the right admin", async () => {
    const { store, id } = await withHistory();
    const guarded = new GuardedStore({ BACKUPS: store.bucket.binding });
    const namespaces = ["*"];
    const path = `/import?replace&restore=r&piece=1&backup=${store.store.namespace}/${id}`;
    const keepAfter = async (can: Right[]): Promise<unknown> => {
      const { token } = await guarded.createToken({ namespaces, can });
      expect((await guarded.send("POST", path, { token })).status).toBe(200);
      return (await guarded.send("GET", "/history")).json();
    };
    expect(await keepAfter(["read", "write"])).toMatchObject({ keep: null });
    vi.setSystemTime(Date.now() + 1000);
    expect(await keepAfter(["read", "write", "admin"])).toMatchObject({ keep: 7200 });
  });
});

test.each([
  ["is missing", (store: BackupsUnderTest, key: string) => store.bucket.objects.delete(key)],
  [
    "differs from what was stored",
    (store: BackupsUnderTest, key: string) => store.bucket.put(key, "damaged"),
  ],
])("A file that %s changes no key", async (mistake, damage) => {
  const { store, id } = await changed();
  const before = await keysOf(store);
  const key = store.bucket.keys.findLast((each) => each.endsWith(".gz"))!;
  await damage(store, key);
  const number = Number(/(\d+)\.ndjson/.exec(key)![1]);
  for (let piece = 1; piece < number; piece++) await jsonIn(await restorePiece(store, id, piece));
  const problem = await problemIn(await restorePiece(store, id, number));
  expect(problem).toMatchObject({ code: "backup_damaged", outcome: "not_applied" });
  expect(problem.detail).toContain(mistake);
  expect(problem.detail).toContain("the existing keys are unchanged");
  expect(await keysOf(store)).toEqual(before);
});

test("A damaged manifest is reported as such", async () => {
  const { store, id } = await changed();
  const key = `${store.store.namespace}/${id}.json`;
  for (const text of ["", "{}", store.bucket.textOf(key).slice(0, -9)]) {
    await store.bucket.put(key, text);
    const problem = await problemIn(await restorePiece(store, id, 1));
    expect(problem).toMatchObject({ code: "backup_damaged", outcome: "not_applied" });
  }
});

test.each([
  ["&restore=r&piece=1&backup=", "backup must be namespace and id"],
  ["&restore=r&piece=1&backup=a", "backup must be namespace and id"],
  ["&restore=r&piece=1&backup=a/b/c", "backup must be namespace and id"],
  ["&restore=r&piece=1&backup=../x", "namespace"],
  ["&restore=r&piece=1&backup=eu.orders/b", "must stay in the jurisdiction eu"],
  ["&backup=a/b", "backup needs replace, restore and piece"],
])("?replace%s is rejected", async (query, detail) => {
  const store = new BackupsUnderTest();
  const response = await store.send("POST", `/import?replace${query}`);
  expect(response.status).toBe(400);
  expect((await problemIn(response)).detail).toContain(detail);
});

test("An unknown backup, and a file that it does not have, are not found", async () => {
  const { store, id } = await changed();
  const unknown = await problemIn(await restorePiece(store, "2027-01-01T00-00-00Z-99", 1));
  expect(unknown).toMatchObject({ code: "backup_not_found", outcome: "not_applied" });
  const file = await problemIn(await store.send("GET", `/backups/${id}/9999.ndjson.gz`));
  expect(file.code).toBe("backup_not_found");
  expect(file.detail).toContain("none is 9999.ndjson.gz");
});

test("A restore needs the right to read the namespace of the backup", async () => {
  const { store, id } = await changed();
  const guarded = new GuardedStore({ BACKUPS: store.bucket.binding });
  const source = store.store.namespace;
  const path = `/import?replace&restore=r&piece=1&backup=${source}/${id}`;
  const send = async (namespaces: string[], can: Right[]) => {
    const { token } = await guarded.createToken({ namespaces, can });
    return guarded.send("POST", path, { token });
  };
  expect((await send([guarded.namespace], ["read", "write"])).status).toBe(403);
  expect((await send([guarded.namespace, source], ["write"])).status).toBe(403);
  expect(
    (await send([guarded.namespace, source], ["read", "write"])).status,
    "not of this store",
  ).toBe(404);
  expect((await send([guarded.namespace, source], ["read", "write", "admin"])).status).toBe(200);
});
