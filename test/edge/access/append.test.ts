/** The permission `append` adds entries, and neither changes nor shows any other key. */
import { describe, expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { createApp } from "../../../src/edge/app.ts";
import type { Right } from "../../../src/edge/permissions/principal.ts";
import { lifetime } from "../edge-under-test.ts";
import { GuardedStore } from "./guarded-store.ts";

const app = createApp({ isForBindings: true });

function connect(store: GuardedStore, props: object, options: object = {}): QuorumKV {
  const context = { ...lifetime, props } as unknown as ExecutionContext;
  const fetch = async (url: string, init?: RequestInit) =>
    app.fetch(new Request(url, init), store.env, context);
  return new QuorumKV({ fetch }, { namespace: store.namespace, ...options });
}

const withToken = async (store: GuardedStore, can: readonly Right[]) =>
  connect(store, {}, { token: await store.tokenFor(can, ["audit/"]) });
const withProps = async (store: GuardedStore, can: readonly Right[]) =>
  connect(store, { namespace: store.namespace, prefix: "audit/", can });
const asRoot = (store: GuardedStore) => connect(store, {}, { token: store.rootToken });

const contentsOf = async (store: GuardedStore) => (await asRoot(store).list({ values: true })).keys;

describe.each([
  ["A token", withToken],
  ["A binding", withProps],
])("%s with append", (_, grant) => {
  test("creates its only namespace, and appends alone and in transactions", async () => {
    const store = new GuardedStore();
    const kv = await grant(store, ["append"]);
    await kv.append("audit/", "1", { ttl: "1h", metadata: { by: "ann" } });
    await kv.txn().append("audit/", "2").append("audit/by/ann/", "3").commit();
    const first = await kv.append("audit/", "4", { idempotencyKey: "four" });
    expect(await kv.append("audit/", "4", { idempotencyKey: "four" })).toEqual(first);
    expect((await contentsOf(store)).map(({ value }) => value)).toEqual(["1", "2", "4", "3"]);
  });

  test("can do nothing else", async () => {
    const store = new GuardedStore();
    const { key } = await asRoot(store).append("audit/", "secret");
    const before = await contentsOf(store);
    const kv = await grant(store, ["append"]);
    const txn = () => kv.txn().append("audit/", "x");
    const calls = {
      overwrite: () => kv.put(key, "x"),
      create: () => kv.put("audit/0000000000000001", "x", { ifRevision: 0 }),
      upload: () => kv.put(key, new Uint8Array(3_000_000)),
      delete: () => kv.delete(key),
      trim: () => kv.deletePrefix("audit/", { end: `${key}\0` }),
      touch: () => kv.touch(key, { ttl: 1 }),
      lock: () => kv.lock(key, { ttl: 10 }),
      lease: () => kv.lease({ ttl: 10 }),
      get: () => kv.get(key),
      list: () => kv.list({ prefix: "audit/" }),
      watch: () => kv.watch({ prefix: "audit/", from: 0 }).next(),
      otherLog: () => kv.append("other/", "x"),
      otherLogInTransaction: () => txn().append("other/", "x").commit(),
      putInTransaction: () => txn().put(key, "x").commit(),
      deleteInTransaction: () => txn().delete(key).commit(),
      deletePrefixInTransaction: () => txn().deletePrefix("audit/").commit(),
      touchInTransaction: () => txn().touch(key, { ttl: 1 }).commit(),
      incrementInTransaction: () => txn().increment(key).commit(),
      getInTransaction: () => txn().get(key).commit(),
      condition: () => txn().check({ key, value: "secret" }).commit(),
      otherwise: () => txn().otherwise().delete(key).commit(),
    };
    for (const [name, call] of Object.entries(calls))
      await expect(call(), name).rejects.toMatchObject({ code: "forbidden" });
    expect(await contentsOf(store)).toEqual(before);
  });

  test("cannot block a log with the entries of logs below it", async () => {
    const store = new GuardedStore();
    const kv = await grant(store, ["append"]);
    const txn = kv.txn();
    for (let i = 0; i < 128; i++) txn.append(`audit/9${i}/`, "x");
    await txn.commit();
    const { key } = await asRoot(store).append("audit/", "kept");
    expect(await asRoot(store).get(key)).toBe("kept");
  });

  test("and read can append under a condition, but store no result of a mere read", async () => {
    const store = new GuardedStore();
    const kv = await grant(store, ["read", "append"]);
    const { key } = await kv.append("audit/", "1");
    const txn = kv.txn({ idempotencyKey: "a" }).check({ key, exists: false });
    const { results } = await txn.otherwise().append("audit/", "2").commit();
    expect(results).toMatchObject([{ op: "append" }]);
    await expect(kv.txn({ idempotencyKey: "b" }).get(key).commit()).rejects.toMatchObject({
      code: "forbidden",
    });
  });

  test("gets no stored response of a client that may read", async () => {
    const store = new GuardedStore();
    const reader = await grant(store, ["read", "append"]);
    const once = { idempotencyKey: "same" };
    const { key } = await reader.append("audit/", "1", once);
    const kv = await grant(store, ["append"]);
    const result = await kv.append("audit/", "1", once).catch((error: unknown) => error);
    expect(JSON.stringify(result)).not.toContain(key);
  });
});

test("An entry cannot have a lease, whose owner could delete it", async () => {
  const store = new GuardedStore();
  const granted = await store.send("POST", "/leases?ttl=1h");
  const { lease } = await granted.json<{ readonly lease: string }>();
  const token = await store.tokenFor(["append"]);
  const body = JSON.stringify({ then: [{ op: "append", prefix: "audit/", value: "x", lease }] });
  const alone = await store.send("POST", `/append?prefix=audit/&lease=${lease}`, { token, body });
  const inTransaction = await store.send("POST", "/txn", { token, body });
  expect([alone.status, inTransaction.status]).toEqual([400, 400]);
});

test("The refusal of an append out of order does not name the later entry", async () => {
  const store = new GuardedStore();
  await asRoot(store).put("audit/8765432187654321", "secret");
  const token = await store.tokenFor(["append"]);
  const response = await store.send("POST", "/append?prefix=audit/", { token, body: "x" });
  expect(response.status).toBe(409);
  expect(JSON.stringify([...response.headers]) + (await response.text())).not.toMatch(
    /87654321|secret/,
  );
});
