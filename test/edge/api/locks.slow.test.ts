import { describe, expect, test, vi } from "vitest";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { StoreUnderTest, jsonIn, lineOf, onRealStores } from "../store-under-test.ts";
import { maxWaitMs } from "../../support/eventually.ts";

onRealStores();

interface Lock {
  readonly lock: string;
  readonly token: number;
  readonly lease: string;
  readonly expires: number;
}

const lock = (store: StoreUnderTest, query = "ttl=10s", headers = {}): Promise<Response> =>
  store.send("POST", `/locks/jobs/nightly?${query}`, { headers, body: "worker" });

const unlock = (store: StoreUnderTest, token: number): Promise<Response> =>
  store.send("DELETE", `/locks/jobs/nightly?token=${token}`);

const renew = (store: StoreUnderTest, token: number): Promise<Response> =>
  store.send("PUT", `/locks/jobs/nightly?token=${token}`);

const waitForWatch = (store: StoreUnderTest): Promise<unknown> =>
  vi.waitFor(() => expect(store.store.watches.counts.poll).toBe(1), maxWaitMs);

/** Keys are deleted and put by others than the holder of the lock. */
describe("A key that is to be locked", () => {
  test("is refused at once if its value does not expire, also with a wait", async () => {
    const store = new StoreUnderTest();
    await store.put("jobs/nightly", "data");
    const name = { "Idempotency-Key": "mine" };
    for (const query of ["ttl=10s", "ttl=10s&wait=60s"]) {
      expect(await lineOf(await lock(store, query, name))).toBe("409 not_a_lock");
    }
    expect(await store.valueOf("jobs/nightly")).toBe("data");
    await store.delete("jobs/nightly");
    expect((await lock(store, "ttl=10s", name)).status).toBe(200);
  });

  test("counts as held until its value expires", async () => {
    const store = new StoreUnderTest();
    await store.send("PUT", "/keys/jobs/nightly?ttl=5s", { body: "data" });
    expect(await lineOf(await lock(store))).toBe("409 lock_held");
    const waiter = lock(store, "ttl=10s&wait=60s");
    await waitForWatch(store);
    store.pass(5_000);
    expect((await waiter).status).toBe(200);
  });

  test("is no longer awaited once somebody has put a value that does not expire", async () => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store));
    const waiter = lock(store, "ttl=10s&wait=60s");
    await waitForWatch(store);
    await store.put("jobs/nightly", "data", { "If-Match": `"${token}"` });
    expect(await lineOf(await waiter)).toBe("409 not_a_lock");
  });
});

describe("A lock without a KV-Lock-Id", () => {
  const key = "jobs/nightly";
  const inTransaction = (operation: object) => (store: StoreUnderTest) =>
    store.transact({ then: [operation] });
  const shorten = (store: StoreUnderTest, token: number) =>
    store.transact({ if: [{ key, create_revision: token }], then: [{ op: "touch", key, ttl: 1 }] });

  test.each<[string, (store: StoreUnderTest, token: number) => Promise<Response>]>([
    ["its key", (store) => store.delete(key)],
    ["a prefix", (store) => store.send("DELETE", "/keys?prefix=jobs/")],
    ["all keys", (store) => store.send("DELETE", "/keys?all")],
    ["its key in a transaction", inTransaction({ op: "delete", key })],
    ["a prefix in a transaction", inTransaction({ op: "delete_prefix", prefix: "jobs/" })],
    ["its key by a short TTL", shorten],
  ])("stays closed after the deletion of %s until the holder releases it", async (_, remove) => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store));
    expect((await remove(store, token)).ok).toBe(true);
    store.pass(2000);
    expect((await store.get(key)).status).toBe(404);
    const refusal = { code: "lock_held", detail: expect.stringMatching(`token=${token}$`) };
    expect(await (await lock(store)).json()).toMatchObject(refusal);
    await unlock(store, token);
    expect((await lock(store)).status).toBe(200);
  });

  test("can be broken with the token in the refusal, which is nobody's own", async () => {
    const store = new StoreUnderTest();
    await lock(store);
    const refusal = await (await lock(store)).json<{ current_revision: number }>();
    expect(refusal).not.toHaveProperty("own_token");
    expect((await unlock(store, refusal.current_revision)).status).toBe(204);
    expect((await lock(store)).status).toBe(200);
  });
});

describe("A lock with a KV-Lock-Id", () => {
  const as = (id: string) => ({ "KV-Lock-Id": id });

  test("stays closed after the deletion of its key until the holder releases it", async () => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store, "ttl=1h", as("a")));
    await store.delete("jobs/nightly");
    expect(await lineOf(await renew(store, token))).toBe("412 precondition_failed");
    for (const headers of [{}, as("b")]) {
      const refused = await lock(store, "ttl=10s", headers);
      expect(refused.status).toBe(409);
      expect(await refused.json()).toMatchObject({ code: "lock_held", current_revision: null });
    }
    const waiter = lock(store, "ttl=10s&wait=60s", as("b"));
    await waitForWatch(store);
    expect(await (await unlock(store, token)).json()).toMatchObject({
      code: "precondition_failed",
      outcome: "applied",
    });
    expect((await waiter).status).toBe(200);
  });

  test("stays closed after the deletion of its key for the rest of its time", async () => {
    const store = new StoreUnderTest();
    await lock(store, "ttl=10s", as("a"));
    await store.delete("jobs/nightly");
    store.pass(9_000);
    expect(await lineOf(await lock(store))).toBe("409 lock_held");
    store.pass(1_000);
    expect((await lock(store)).status).toBe(200);
  });

  test("is free at once after the deletion of its key if its lease is revoked", async () => {
    const store = new StoreUnderTest();
    const { lease } = await jsonIn<Lock>(await lock(store, "ttl=1h", as("a")));
    expect((await store.send("DELETE", `/leases/${lease}`)).status).toBe(200);
    expect((await lock(store)).status).toBe(200);
  });

  test("is shown to a retry of the request, which does not wait for it", async () => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store, "ttl=1h", as("a")));
    const repeated = await lock(store, "ttl=1h&wait=60s", as("a"));
    expect(await repeated.json()).toMatchObject({ code: "lock_held", own_token: token });
    expect(await (await lock(store, "ttl=1h", as("b"))).json()).not.toHaveProperty("own_token");
  });

  test.each(["", "ä b", "x".repeat(65)])("is refused with the id %j", async (id) => {
    const store = new StoreUnderTest();
    expect(await lineOf(await lock(store, "ttl=1h", as(id)))).toBe("400 bad_parameter");
  });
});

test.each([
  ["has released the lock", 0, "204"],
  ["has found another holder", 1, "412 precondition_failed"],
])(
  "The retry of a release gets the result of an earlier edge's transaction that %s",
  async (_, tokenOffset, line) => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store));
    const headers = { "Idempotency-Key": "mine" };
    const path = `/locks/jobs/nightly?token=${token + tokenOffset}`;
    const upgrade = releaseByTransaction(store);
    await store.send("DELETE", path, { headers });
    upgrade();
    const again = await store.send("DELETE", path, { headers });
    expect(again.headers.get("Idempotency-Replayed")).toBe("true");
    expect(await lineOf(again)).toBe(line);
  },
);

test("A lock is refused without an effect while the leader does not know its command", async () => {
  const store = new StoreUnderTest();
  const upgrade = interceptCalls(store, async (url, init, fetch) =>
    new TextDecoder().decode(init.body as ArrayBuffer).includes("acquireLock")
      ? new Response("unknown type acquireLock of request", { status: 400 })
      : fetch(url, init),
  );
  expect(await (await lock(store)).json()).toMatchObject({
    code: "unavailable",
    outcome: "not_applied",
    detail: expect.stringContaining("the deployment is not complete"),
  });
  upgrade();
  expect((await lock(store)).status).toBe(200);
});

describe("A lock", () => {
  test("has one holder at a time, and each gets a higher token", async () => {
    const store = new StoreUnderTest();
    const first = await jsonIn<Lock>(await lock(store));
    expect(first.lock).toBe("jobs/nightly");
    expect(await store.valueOf("jobs/nightly")).toBe("worker");
    expect(await lineOf(await lock(store))).toBe("409 lock_held");
    expect((await unlock(store, first.token)).status).toBe(204);
    const second = await jsonIn<Lock>(await lock(store));
    expect(second.token).toBeGreaterThan(first.token);
  });

  test("is not released with another token", async () => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store));
    expect(await lineOf(await unlock(store, token - 1))).toBe("412 precondition_failed");
    expect(await lineOf(await lock(store))).toBe("409 lock_held");
  });

  test("revokes its lease when it is released", async () => {
    const store = new StoreUnderTest();
    const { token, lease } = await jsonIn<Lock>(await lock(store, "ttl=1h"));
    await unlock(store, token);
    expect(await lineOf(await store.send("GET", `/leases/${lease}`))).toBe("404 lease_not_found");
  });

  test("does not revoke the lease of another client that has put the key since", async () => {
    const store = new StoreUnderTest();
    const { token, lease } = await jsonIn<Lock>(await lock(store, "ttl=1h"));
    const other = await jsonIn<Lock>(await store.send("POST", "/leases?ttl=1h"));
    for (const key of ["jobs/nightly", "members/ann"]) {
      await store.send("PUT", `/keys/${key}?lease=${other.lease}`, { body: "ann" });
    }
    expect((await unlock(store, token)).status).toBe(204);
    expect(await store.valueOf("jobs/nightly")).toBeNull();
    expect(await store.valueOf("members/ann")).toBe("ann");
    const { keys } = await jsonIn<{ keys: string[] }>(
      await store.send("GET", `/leases/${other.lease}`),
    );
    expect(keys).toEqual(["members/ann"]);
    expect(other.lease).not.toBe(lease);
  });

  test("is released once by two requests with one Idempotency-Key, which get the same response", async () => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store));
    const headers = { "Idempotency-Key": "mine" };
    const release = () => store.send("DELETE", `/locks/jobs/nightly?token=${token}`, { headers });
    const first = await release();
    await lock(store);
    const again = await release();
    expect([first.status, again.status]).toEqual([204, 204]);
    expect(again.headers.get("KV-Revision")).toBe(first.headers.get("KV-Revision"));
    expect(again.headers.get("Idempotency-Replayed")).toBe("true");
    expect(await lineOf(await lock(store))).toBe("409 lock_held");
  });

  test("is free when its lease has expired, which then cannot be renewed", async () => {
    const store = new StoreUnderTest();
    const { lease } = await jsonIn<Lock>(await lock(store));
    store.pass(9_000);
    expect((await store.send("PUT", `/leases/${lease}`)).status).toBe(200);
    store.pass(9_000);
    expect(await lineOf(await lock(store))).toBe("409 lock_held");
    store.pass(1_000);
    expect((await lock(store)).status).toBe(200);
    expect(await lineOf(await store.send("PUT", `/leases/${lease}`))).toBe("404 lease_not_found");
  });

  test("is held for its full time again when its holder renews it", async () => {
    const store = new StoreUnderTest();
    const first = await jsonIn<Lock>(await lock(store));
    store.pass(9_000);
    const response = await renew(store, first.token);
    expect(response.headers.get("ETag")).toBe(`"${first.token}"`);
    const renewed = await jsonIn<Lock>(response);
    expect(renewed).toEqual({ ...first, expires: expect.any(Number) });
    expect(renewed.expires).toBeGreaterThan(first.expires);
    store.pass(9_000);
    expect(await lineOf(await lock(store))).toBe("409 lock_held");
    store.pass(1_000);
    expect(await lineOf(await renew(store, first.token))).toBe("412 precondition_failed");
    const second = await jsonIn<Lock>(await lock(store));
    expect(await lineOf(await renew(store, first.token))).toBe("412 precondition_failed");
    expect((await renew(store, second.token)).status).toBe(200);
  });

  test("is not renewed if its key was put again, perhaps with the lease of other keys", async () => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store));
    const other = await jsonIn<Lock>(await store.send("POST", "/leases?ttl=5s"));
    const headers = { "If-Match": `"${token}"` };
    await store.send("PUT", `/keys/jobs/nightly?lease=${other.lease}`, { body: "ann", headers });
    store.pass(4_000);
    expect(await lineOf(await renew(store, token))).toBe("412 precondition_failed");
    store.pass(1_000);
    expect(await store.valueOf("jobs/nightly")).toBeNull();
  });

  test("that was refused can be acquired later with the same Idempotency-Key", async () => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store));
    const name = { "Idempotency-Key": "mine" };
    expect(await lineOf(await lock(store, "ttl=10s", name))).toBe("409 lock_held");
    await unlock(store, token);
    const got = await jsonIn<Lock>(await lock(store, "ttl=10s", name));
    // `wait` is not part of what the Idempotency-Key identifies.
    expect(await jsonIn<Lock>(await lock(store, "ttl=10s&wait=1s", name))).toEqual(got);
  });

  test("is released if its client has disconnected, except with an Idempotency-Key", async () => {
    const store = new StoreUnderTest();
    const disconnect = async (headers: Readonly<Record<string, string>>): Promise<void> => {
      const client = new AbortController();
      const resume = store.store.stall();
      const path = "/locks/jobs/nightly?ttl=10s&wait=10s";
      const sent = store.send("POST", path, { body: "gone", headers, signal: client.signal });
      await store.store.untilReceived(1);
      client.abort();
      resume();
      await sent;
    };
    await disconnect({});
    expect(await store.valueOf("jobs/nightly")).toBeNull();
    await disconnect({ "Idempotency-Key": "mine" });
    expect(await store.valueOf("jobs/nightly")).toBe("gone");
  });

  test("is released if the disconnect is noticed just after the attempt", async () => {
    const store = new StoreUnderTest();
    // Afterwards the edge knows the leader.
    await store.put("a");
    const client = new AbortController();
    const calls = recordCalls(store, ({ ok }) => ok && setTimeout(() => client.abort()));
    const path = "/locks/jobs/nightly?ttl=10s";
    await store.send("POST", path, { body: "gone", signal: client.signal });
    expect(calls[0]).toBe(replicaPaths.client);
    expect(await store.valueOf("jobs/nightly")).toBeNull();
  });

  test("is not awaited any more when the client disconnects", async () => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store));
    const client = new AbortController();
    const path = "/locks/jobs/nightly?ttl=10s&wait=60s";
    const waiter = store.send("POST", path, { body: "gone", signal: client.signal });
    await vi.waitFor(() => expect(store.store.watches.counts.poll).toBe(1), maxWaitMs);
    client.abort();
    await vi.waitFor(() => expect(store.store.watches.counts.poll).toBe(0), maxWaitMs);
    expect(await lineOf(await waiter)).toBe("409 lock_held");
    await unlock(store, token);
    expect(await store.valueOf("jobs/nightly")).toBeNull();
  });

  test("protects another key by its token", async () => {
    const store = new StoreUnderTest();
    const old = await jsonIn<Lock>(await lock(store));
    store.pass(10_000);
    const { token } = await jsonIn<Lock>(await lock(store));
    const count = (held: number): Promise<Response> =>
      store.transact({
        if: [{ key: "jobs/nightly", create_revision: held }],
        then: [{ op: "increment", key: "count" }],
      });
    expect(await lineOf(await count(old.token))).toBe("412 precondition_failed");
    expect(await lineOf(await count(token))).toBe("200");
    expect(await store.valueOf("count")).toBe("1");
  });

  test("is watched by a waiter with one call, to the replica that refused it", async () => {
    const store = new StoreUnderTest();
    const { token } = await jsonIn<Lock>(await lock(store));
    const calls = recordCalls(store);
    const waiter = lock(store, "ttl=10s&wait=10s");
    await vi.waitFor(() => expect(calls).toContain(replicaPaths.watch), maxWaitMs);
    await unlock(store, token);
    expect((await waiter).status).toBe(200);
    expect(calls.filter((path) => path !== replicaPaths.client)).toEqual([replicaPaths.watch]);
  });
});

type Fetch = (url: string, init: RequestInit) => Promise<Response>;

/** Lets a function handle the calls to the replica. Returns how to end that. */
function interceptCalls(
  store: StoreUnderTest,
  handle: (...call: [...Parameters<Fetch>, Fetch]) => Promise<Response>,
): () => void {
  const { REPLICA } = store.store.env;
  const { get } = REPLICA;
  REPLICA.get = (name) => ({ fetch: (url, init) => handle(url, init, get(name).fetch) });
  return () => void (REPLICA.get = get);
}

/** Records the paths of all calls to the replica, and calls `onResponse` after each. */
function recordCalls(
  store: StoreUnderTest,
  onResponse: (response: Response) => unknown = () => {},
): string[] {
  const calls: string[] = [];
  interceptCalls(store, async (url, init, fetch) => {
    calls.push(new URL(url).pathname);
    const response = await fetch(url, init);
    onResponse(response);
    return response;
  });
  return calls;
}

/** Replaces each release of a lock by the transaction that earlier edges can send instead. Returns how to end that. */
function releaseByTransaction(store: StoreUnderTest): () => void {
  return interceptCalls(store, async (url, init, fetch) => {
    if (new URL(url).pathname !== replicaPaths.client) return fetch(url, init);
    const batch = fromBytes<ClientBatch>(init.body as ArrayBuffer);
    const requests = batch.requests.map((request) => {
      if (request.type !== "releaseLock") return request;
      const { key, token, requestId, floor, idempotency } = request;
      const get = { type: "get", key };
      const branches = {
        if: [{ key, condition: { type: "created", revision: token } }],
        then: [get, { type: "delete", key }],
        else: [get],
      };
      return { type: "transaction", ...branches, requestId, floor, idempotency };
    });
    return fetch(url, { ...init, body: toBytes({ ...batch, requests }) });
  });
}
