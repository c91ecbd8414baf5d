/** No replayed or late response tells a caller that it holds a lock or lease that has ended. */
import { describe, expect, test } from "vitest";
import { codeOf, type Interceptor, type Store, withStore } from "../../structures/store.ts";

describe("The retry of an acquisition with an Idempotency-Key", () => {
  async function acquire({ world }: Store, holder: string) {
    const init = { headers: { "Idempotency-Key": holder }, body: holder };
    const { status, headers, text } = await world.ask("weur", "POST", "/locks/cron?ttl=30s", init);
    const body = JSON.parse(text) as { token: number; expires: number };
    return { ...body, status, isReplayed: headers.has("Idempotency-Replayed") };
  }

  test("fails if the lock has expired, and another client holds it", () =>
    withStore(async (store) => {
      await acquire(store, "a");
      await store.world.pause(31_000);
      const { token } = await acquire(store, "b");
      expect(await acquire(store, "a")).toMatchObject({
        status: 412,
        retryable: false,
        current_revision: token,
      });
      expect(await store.kv.get("cron")).toBe("b");
    }));

  test("fails if the lock was released, and leaves it free", () =>
    withStore(async (store) => {
      const { token } = await acquire(store, "a");
      await store.world.succeed("enam", "DELETE", `/locks/cron?token=${token}`);
      expect(await acquire(store, "a")).toMatchObject({ status: 412, current_revision: null });
      expect((await acquire(store, "b")).status).toBe(200);
    }));

  test("renews the lock for its full TTL", () =>
    withStore(async (store) => {
      const { token, expires } = await acquire(store, "a");
      await store.world.pause(28_000);
      const retry = await acquire(store, "a");
      expect(retry).toMatchObject({ status: 200, token, isReplayed: true });
      expect(retry.expires).toBeGreaterThan(expires + 28);
      await store.world.pause(28_000);
      expect((await acquire(store, "b")).status).toBe(409);
    }));

  test("has the outcome unknown if the store cannot renew the lock", () =>
    withStore(async (store) => {
      const { world } = store;
      await acquire(store, "a");
      const retry = acquire(store, "a");
      // The replayed result is on its way back to the edge.
      await world.pause(500);
      for (const id of ["2", "3"]) world.strike(id, "dead");
      world.restart("1");
      expect(await retry).toMatchObject({ code: "no_leader", outcome: "unknown", retryable: true });
    }));
});

test.each(["Idempotency-Key", "KV-Request-Id"])(
  "The retry of a lease's renewal with %s renews it again, until it has expired",
  (header) =>
    withStore(async ({ world }) => {
      const { text } = await world.succeed("enam", "POST", "/leases?ttl=5s");
      const path = `/leases/${(JSON.parse(text) as { lease: string }).lease}`;
      const statuses = [];
      for (const pauseMs of [0, 3000, 3000, 8000]) {
        await world.pause(pauseMs);
        statuses.push(
          (await world.ask("enam", "PUT", path, { headers: { [header]: "k" } })).status,
        );
      }
      expect(statuses).toEqual([200, 200, 200, 404]);
    }),
);

describe("After a late response to its first renewal, the client", () => {
  /** Delays the responses to the next requests of each method by these times. */
  const delaying =
    ({ world }: Store, delaysMs: Readonly<Record<string, number[]>>): Interceptor =>
    async ({ method }, send) => {
      const response = await send();
      await world.pause(delaysMs[method]?.shift() ?? 0);
      return response;
    };

  test("returns no lock that another client has got meanwhile", () =>
    withStore(async (store) => {
      const slow = store.open({ intercept: delaying(store, { POST: [1000], PUT: [3500] }) });
      const other = store.world.pause(2000).then(() => store.kv.lock("l", { ttl: 30 }));
      expect(await codeOf(slow.lock("l", { ttl: 2, wait: 8 }))).toBe("lock_held");
      await (await other).release();
    }));

  test("acquires a free lock again", () =>
    withStore(async (store) => {
      await store.kv.put("other", "");
      const slow = store.open({ intercept: delaying(store, { POST: [2000], PUT: [6000] }) });
      await using lock = await slow.lock("l", { ttl: 5 });
      await store.world.pause(10_000);
      expect(lock.signal.aborted).toBe(false);
      expect((await store.kv.entry("l"))?.createRevision).toBe(lock.token);
    }));

  test("gives up at the third late lock", () =>
    withStore(async (store) => {
      await store.kv.put("other", "");
      const delaysMs = { POST: Array(5).fill(2000), PUT: Array(5).fill(6000) };
      const slow = store.open({ intercept: delaying(store, delaysMs) });
      expect(await codeOf(slow.lock("l", { ttl: 5 }))).toBe("precondition_failed");
      expect(delaysMs.PUT).toHaveLength(2);
    }));

  test("returns no lease that has expired", () =>
    withStore(async (store) => {
      await store.kv.put("other", "");
      const slow = store.open({ intercept: delaying(store, { POST: [2000], PUT: [6000] }) });
      expect(await codeOf(slow.lease({ ttl: 5 }))).toBe("lease_not_found");
    }));

  test("revokes a lease that it does not return", () =>
    withStore(async (store) => {
      await store.kv.put("other", "");
      let path = "";
      // The renewal is applied just in time, and its response takes most of the new TTL.
      const intercept: Interceptor = async (request, send) => {
        if (request.method === "PUT") [path = ""] = request.path.split("?");
        if (request.method === "PUT") await store.world.pause(2000);
        const response = await send();
        if (request.method !== "DELETE") await store.world.pause(2200);
        return response;
      };
      expect(await codeOf(store.open({ intercept }).lease({ ttl: 5 }))).toBe("lease_not_found");
      await store.world.pause(500);
      expect((await store.world.ask("enam", "GET", path)).status).toBe(404);
    }));
});
