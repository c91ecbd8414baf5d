/** Each operation stops at a signal, and says what has taken effect. test/cli has the usual cases. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { createBackup, listBackups, readManifest } from "../../src/admin/backups.ts";
import { type Deletion, deleteNamespace, deleteRange } from "../../src/admin/delete.ts";
import { downloadBackup, exportKeys } from "../../src/admin/export.ts";
import { countKeys } from "../../src/admin/facts.ts";
import { type Restored, restoreMissing } from "../../src/admin/history/restore.ts";
import { countDistinct, previewUpload } from "../../src/admin/import/upload.ts";
import { passLetters } from "../../src/admin/letters.ts";
import type { Connector } from "../../src/admin/operation.ts";
import { restoreBackup } from "../../src/admin/replace.ts";
import { identifyToken, listRevoked, revokeToken } from "../../src/admin/tokens.ts";
import { claimsOf } from "../../src/client/claims.ts";
import { QueueAdmin } from "../../src/structures/queue/admin.ts";
import { AdminUnderTest, pass, refusal } from "./store-under-test.ts";

let store: AdminUnderTest;
let stop: AbortController;

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2027, 0, 1) });
  store = new AdminUnderTest();
  stop = new AbortController();
  await store.send("PUT", "", { body: '{"history":"24h"}' });
});
afterEach(() => void vi.useRealTimers());

const errorOf = (operation: Promise<unknown>) =>
  operation.then(
    () => expect.unreachable(),
    (error: unknown) => Object(error),
  );

/** The ids of backups have whole seconds. */
const nextSecond = () => vi.setSystemTime(Date.now() + 1000);

test("A count follows the cursor of the store", async () => {
  store.intercept = async (request) =>
    Response.json(
      { count: 7, revision: 1, cursor: request.includes("cursor") ? null : "c" },
      { headers: { "KV-Revision": "1" } },
    );
  expect(await countKeys(store.connect())).toEqual({ count: 14, isComplete: true, revision: 1 });
});

describe("The deletion of a range", () => {
  test("stops after the request that was sent, and a second attempt keeps the way back", async () => {
    await store.putKeys("a/", 1200);
    store.intercept = (request, send) => (request.startsWith("DELETE") && stop.abort(), send());
    const { effect, cause } = await errorOf(
      deleteRange(store.connect(), "a/", { signal: stop.signal }),
    );
    expect([cause, await store.kv.count()]).toEqual([stop.signal.reason, 200]);
    expect(effect).toMatchObject({ deleted: 1000, isComplete: false, isUncertain: false });
    const done = await deleteRange(store.connect(), "a/", { earlier: effect });
    expect(done).toMatchObject({ deleted: 1200, undoRevision: effect.undoRevision });
    await restoreMissing(store.connect(), "a/", String(done.undoRevision));
    expect(await store.kv.count()).toBe(1200);
  });

  test("reports a revision for the undo before its first request", async () => {
    await store.putKeys("a/", 2);
    let reported: Deletion | undefined;
    const sent = Promise.withResolvers<unknown>();
    store.intercept = (request, send) =>
      request.startsWith("DELETE") ? (sent.resolve(send()), new Promise(() => {})) : send();
    void deleteRange(store.connect(), "a/", { onProgress: (each) => (reported = each) });
    await sent.promise;
    expect(await store.keys()).toBe("");
    await restoreMissing(store.connect(), "a/", String(reported!.undoRevision));
    expect(await store.keys()).toBe("a/0,a/1");
  });

  test("needs no read permission", async () => {
    await store.putKeys("a/", 2);
    const token = await store.tokenFor(["write"]);
    const connection = store.connect(store.namespace, 0, undefined, token);
    expect(await deleteRange(connection, "a/")).toMatchObject({ deleted: 2 });
  });

  test("deletes nothing if there are more keys than were confirmed", async () => {
    await store.putKeys("a/", 3);
    const { cause } = await errorOf(deleteRange(store.connect(), "a/", { confirmed: 2 }));
    expect([cause.code, await store.kv.count()]).toEqual(["changed", 3]);
  });

  test("names a revision for the undo if its first response is lost", async () => {
    await store.putKeys("a/", 2);
    store.intercept = async (request, send) => {
      const response = await send();
      return request.startsWith("DELETE") ? refusal("outcome_unknown", 500, "unknown") : response;
    };
    const { effect } = await errorOf(deleteRange(store.connect(), "a/", { confirmed: 2 }));
    expect([effect.isUncertain, await store.keys()]).toEqual([true, ""]);
    await restoreMissing(store.connect(), "a/", String(effect.undoRevision));
    expect(await store.keys()).toBe("a/0,a/1");
  });
});

test("A restore from the history takes a time, stops at a signal, and counts its keys", async () => {
  await store.putKeys("a/", 200);
  vi.setSystemTime(Date.now() + 600_000);
  await deleteRange(store.connect(), "a/");
  const onProgress = ({ counts }: Restored) => counts.create > 0 && stop.abort();
  const control = { signal: stop.signal, onProgress };
  const { effect } = await errorOf(restoreMissing(store.connect(), "a/", "5m ago", control));
  expect([effect.counts.create, await store.kv.count()]).toEqual([128, 128]);
  const resumed = await restoreMissing(store.connect(), "a/", "5m ago", { earlier: effect });
  expect(resumed).toMatchObject({ counts: { create: 200, skip: 0 }, left: [] });
});

test("A restore from the history names the keys that do not get their values back", async () => {
  await store.putKeys("a/", 3);
  await store.kv.put("a/expired", "1", { ttl: "5m" });
  await store.kv.put("a/leased", "1", { lease: (await store.kv.lease({ ttl: "1h" })).id });
  const { undoRevision } = await deleteRange(store.connect(), "a/");
  vi.setSystemTime(Date.now() + 600_000);
  await store.kv.txn().put("a/1", "2").put("a/new", "2").commit();
  const { counts, left } = await restoreMissing(store.connect(), "a/", String(undoRevision));
  expect([counts.create, await store.kv.get("a/1"), await store.kv.get("a/new")]).toEqual([
    2,
    "2",
    "2",
  ]);
  expect(left).toEqual([
    { name: "a/1", reason: "written" },
    { name: "a/expired", reason: "expired" },
    { name: "a/leased", reason: "leased" },
  ]);
});

test.each(["retryAll", "deleteAllDead"] as const)(
  "A pass of %s counts the dead letters of all its attempts",
  async (method) => {
    const letters = Array.from({ length: 200 }, (_, n) => ({
      key: `q:dead/${n}`,
      value: '{"data":1}',
    }));
    await store.send("POST", "/import", { body: JSON.stringify(letters) });
    const { revision } = await countKeys(store.connect());
    const queue = new QueueAdmin(store.kv, "q");
    const control = { signal: stop.signal, onProgress: (count: number) => count && stop.abort() };
    const { effect } = await errorOf(passLetters(queue, method, revision, control));
    expect([effect < 200, await queue.countDead()]).toEqual([true, 200 - effect]);
    expect(await passLetters(queue, method, revision, { earlier: effect })).toBe(200);
  },
);

test("A preview counts a repeated key once", async () => {
  const bytes = Buffer.from("key,value\na,1\nb,2\na,3\n");
  expect(countDistinct(await previewUpload(store.connect(), { bytes }, false))).toBe(2);
});

test("A restore reports an invalid name or a missing permission without a safety backup", async () => {
  await store.kv.put("a", "1");
  const backup = await createBackup(store, store.namespace);
  nextSecond();
  const token = await store.tokenFor(["read", "admin"]);
  const limited: Connector = {
    connect: (name, ms, onResponse) => store.connect(name, ms, onResponse, token),
  };
  const errors = [
    await errorOf(restoreBackup(store, backup, "Not valid", { safety: true })),
    await errorOf(restoreBackup(limited, backup, store.namespace, { safety: true })),
  ];
  expect(errors.map(({ cause }) => cause.code)).toEqual(["bad_namespace", "forbidden"]);
  expect(await listBackups(store.connect())).toHaveLength(1);
});

test("The deletion of a namespace stops during its safety backup", async () => {
  await store.kv.put("a", "1");
  const options = { safety: true, signal: stop.signal, onProgress: () => stop.abort() };
  const { effect } = await errorOf(deleteNamespace(store, store.namespace, options));
  expect([effect, await store.keys()]).toEqual([
    { safetyBackup: null, outcome: "not_applied" },
    "a",
  ]);
});

describe("The undo of a restore that was attempted twice", () => {
  /** Fails the last request of the first attempt, and returns the keys after the undo, and the number of safety backups. */
  async function undoSecondAttempt(isApplied: boolean, meanwhile?: () => Promise<unknown>) {
    await store.kv.put("early", "1");
    const backup = await createBackup(store, store.namespace);
    await store.kv.put("late", "1");
    const restore = (options: object, from = backup) => {
      nextSecond();
      return restoreBackup(store, from, store.namespace, options);
    };
    store.intercept = async (request, send) => {
      if (!request.includes("backup=")) return send();
      if (isApplied) await send();
      return refusal("internal_error", 500, isApplied ? "unknown" : "not_applied");
    };
    const { effect } = await errorOf(restore({ safety: true }));
    store.intercept = pass;
    await meanwhile?.();
    const { safetyBackup } = await restore({ safety: true, earlier: effect });
    expect(await store.keys()).toBe("early");
    await restore({}, safetyBackup!);
    return [await store.keys(), (await listBackups(store.connect())).length - 1];
  }

  test.each([true, false])(
    "is the state before the first attempt, if applied is %s",
    async (isApplied) => {
      expect(await undoSecondAttempt(isApplied)).toEqual(["early,late", isApplied ? 2 : 1]);
    },
  );

  test("leaves a second safety backup with the writes since an attempt with an unknown outcome", async () => {
    const write = () => store.kv.put("later", "1");
    expect(await undoSecondAttempt(true, write)).toEqual(["early,late", 2]);
    const newest = (await listBackups(store.connect())).at(-1)!;
    await restoreBackup(store, await readManifest(store.connect(), newest.id), store.namespace, {});
    expect(await store.keys()).toBe("early,later");
  });

  test("has the writes since a first attempt that has changed nothing", async () => {
    const write = () => store.kv.put("later", "1");
    expect(await undoSecondAttempt(false, write)).toEqual(["early,late,later", 2]);
  });
});

describe("A stream", () => {
  const textOf = async (chunks: AsyncIterable<Uint8Array>) =>
    Buffer.concat(await Array.fromAsync(chunks)).toString();

  beforeEach(() => store.putKeys("a/", 2));

  test("of an export fails without its last line", async () => {
    const whole = await textOf(await exportKeys(store.connect(), { prefix: "a/" }));
    store.intercept = async (_, send) => new Response(whole.replace(/.*\n$/, ""), await send());
    await expect(textOf(await exportKeys(store.connect(), {}))).rejects.toMatchObject({
      code: "incomplete",
    });
  });

  test("of an export fails after a signal", async () => {
    const chunks = await exportKeys(store.connect(), {}, { signal: stop.signal });
    stop.abort();
    await expect(textOf(chunks)).rejects.toBe(stop.signal.reason);
  });

  test("of a backup has the settings, and fails if a file is cut", async () => {
    const backup = await createBackup(store, store.namespace);
    const text = await textOf(downloadBackup(store.connect(), backup));
    expect(text).toMatch(/^\{"format".*"history":86400[^]*"done":true.*\n$/);
    store.intercept = async (_, send) => {
      const response = await send();
      return new Response((await response.bytes()).subarray(0, -1), response);
    };
    await expect(textOf(downloadBackup(store.connect(), backup))).rejects.toMatchObject({
      code: "backup_damaged",
    });
  });
});

describe("A revocation", () => {
  const create = (more: object = {}) =>
    store.createToken({ namespaces: [store.namespace], can: ["read"], ...more });

  test("lists the name of the token", async () => {
    const { token, id } = await create({ name: "billing" });
    await revokeToken(store.connect(null), await identifyToken(store, token));
    expect((await listRevoked(store.connect(null))).revoked).toEqual([{ id, name: "billing" }]);
  });

  // The store accepts such a token from a backend, and ignores its name.
  test.each(["ann@example.com", "", "a".repeat(65)])(
    "works for a token with the invalid name %j",
    async (name) => {
      const { token, id } = await create();
      const [header, , signature] = token.split(".");
      const claims = Buffer.from(JSON.stringify({ ...claimsOf(token), token_name: name }));
      const named = [header, claims.toString("base64url"), signature].join(".");
      await revokeToken(store.connect(null), await identifyToken(store, named));
      expect((await listRevoked(store.connect(null))).revoked).toEqual([{ id }]);
    },
  );

  test("takes no name that a token cannot have", async () => {
    const { status } = await store.fetch(
      "DELETE",
      `/v1/tokens/${(await create()).id}?tokenName=a@b`,
    );
    expect(status).toBe(400);
  });

  test("trusts neither a name, a mistyped id, nor a text that is nearly the root token", async () => {
    const { id } = await create();
    expect(await identifyToken(store, id)).not.toHaveProperty("isUnverified");
    const mistyped = id.slice(0, -1) + (id.endsWith("0") ? "1" : "0");
    for (const text of ["billing", mistyped, store.rootToken.slice(1)])
      expect(await identifyToken(store, text)).toMatchObject({ isUnverified: true });
    await expect(identifyToken(store, store.rootToken)).rejects.toMatchObject({
      code: "bad_token",
    });
  });

  test("by the deletion of a namespace is listed also after a restore, until its tokens have expired", async () => {
    const listed = async () => (await listRevoked(store.connect(null))).namespaces;
    await store.kv.put("a", "1");
    const { safetyBackup } = await deleteNamespace(store, store.namespace, { safety: true });
    await restoreBackup(store, safetyBackup!, store.namespace, {});
    expect([await store.keys(), await listed()]).toEqual([
      "a",
      [{ name: store.namespace, revoked: expect.closeTo(Date.now() / 1000, -2) }],
    ]);
    vi.setSystemTime(Date.now() + 367 * 86_400_000);
    expect(await listed()).toEqual([]);
  });

  test("is not listed for a deletion that has kept the tokens", async () => {
    await deleteNamespace(store, store.namespace, { revokeTokens: false });
    expect(await listRevoked(store.connect(null))).toEqual({ revoked: [], namespaces: [] });
  });
});
