/** Locks of tokens that are limited to some keys. */
import { expect, test } from "vitest";
import { problemIn } from "../edge-under-test.ts";
import { GuardedStore } from "./guarded-store.ts";

interface Lease {
  readonly lease: string;
  readonly token?: number;
}

const leaseIn = async (response: Response): Promise<Lease> => {
  expect(response.status).toBe(200);
  return response.json<Lease>();
};

/** Puts a key with a lease, and returns the revision: the token of a lock. */
async function putWith(store: GuardedStore, key: string, lease: string): Promise<string> {
  const response = await store.send("PUT", `/keys/${key}?lease=${lease}`, { body: "1" });
  expect(response.status).toBe(201);
  return response.headers.get("KV-Revision")!;
}

test("A renewal that would keep keys of others is refused with the reason", async () => {
  const store = new GuardedStore();
  const token = await store.tokenFor(["write"], ["job"]);
  const lock = await leaseIn(await store.send("POST", "/locks/job?ttl=1h", { token }));
  const renew = (sent: object) => store.send("PUT", `/locks/job?token=${lock.token}`, sent);
  expect((await renew({ token })).status).toBe(200);
  await putWith(store, "other", lock.lease);
  const { code, detail, current_revision: current } = await problemIn(await renew({ token }));
  expect([code, current]).toEqual(["precondition_failed", lock.token]);
  expect(detail).toContain("its lease has other keys");
  expect((await renew({})).status).toBe(200);
});

test("A replayed acquisition keeps no keys of others either", async () => {
  const store = new GuardedStore();
  const token = await store.tokenFor(["write"], ["job"]);
  const headers = { "Idempotency-Key": "mine" };
  const acquire = () => store.send("POST", "/locks/job?ttl=1h", { token, headers });
  const lock = await leaseIn(await acquire());
  expect((await acquire()).status).toBe(200);
  await putWith(store, "other", lock.lease);
  const problem = await problemIn(await acquire());
  const { code, detail, current_revision: current } = problem;
  expect([code, current]).toEqual(["precondition_failed", lock.token]);
  expect(detail).toContain("its lease has other keys");
  // The first request has acquired the lock, which is still held.
  expect(problem).toMatchObject({ outcome: "unknown", retryable: false });
});

const statusOf = async (store: GuardedStore, path: string): Promise<number> =>
  (await store.send("GET", path)).status;

test("A release deletes no keys that the token may not write", async () => {
  const store = new GuardedStore();
  const { lease } = await leaseIn(await store.send("POST", "/leases?ttl=1h"));
  await putWith(store, "other", lease);
  const revision = await putWith(store, "job", lease);
  const token = await store.tokenFor(["write"], ["job"]);
  const released = await store.send("DELETE", `/locks/job?token=${revision}`, { token });
  expect(released.status).toBe(204);
  expect(await statusOf(store, "/keys/job")).toBe(404);
  expect(await statusOf(store, "/keys/other")).toBe(200);
  expect(await statusOf(store, `/leases/${lease}`)).toBe(200);
});

test.each([
  ["limited to the lock", ["job"], 200],
  ["for all keys", [""], 404],
])("A release with a token %s revokes the lease of the lock", async (_, prefixes, other) => {
  const store = new GuardedStore();
  const token = await store.tokenFor(["write"], prefixes);
  for (const others of [[], ["other"]]) {
    const lock = await leaseIn(await store.send("POST", "/locks/job?ttl=1h", { token }));
    for (const key of others) await putWith(store, key, lock.lease);
    const released = await store.send("DELETE", `/locks/job?token=${lock.token}`, { token });
    expect(released.status).toBe(204);
    const expected = others.length === 0 ? 404 : other;
    expect(await statusOf(store, `/leases/${lock.lease}`)).toBe(expected);
    for (const key of others) expect(await statusOf(store, `/keys/${key}`)).toBe(other);
  }
});
