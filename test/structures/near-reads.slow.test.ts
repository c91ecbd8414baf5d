/** The reads of a transaction after its first one. The client is in weur, next to replica 3. */
import { expect, test } from "vitest";
import { transact, type Tx } from "../../src/structures/collection.ts";
import { oceanMs } from "../world/durations.ts";
import { type Interceptor, type Store, withClockLead, withStore } from "./store.ts";

const inOrder =
  (...keys: string[]) =>
  async (tx: Tx) => {
    const values = [];
    for (const key of keys) values.push(await tx.get(key));
    return values;
  };

function isolateFollower({ world }: Store): void {
  for (const other of ["1", "2"]) world.cut("3", other);
}

const levelsOf = ({ requests }: Store): string[] =>
  requests.splice(0).map(({ path }) => /consistency=(\w+)/.exec(path)?.[1] ?? "linearizable");

test("Three reads cross the ocean once, even if their values expire later", () =>
  withStore(async (store) => {
    await store.kv.txn().put("x", 1, { ttl: "1m" }).put("y", 2, { ttl: "1m" }).commit();
    await store.world.pause(1000);
    levelsOf(store);
    const startMs = Date.now();
    const values = await transact(store.open({ from: "weur" }), inOrder("x", "y", "z"));
    expect(values).toEqual(["1", "2", null]);
    expect(levelsOf(store)).toEqual(["linearizable", "session", "session"]);
    expect(Math.round((Date.now() - startMs) / oceanMs)).toBe(1);
  }));

test("A follower that is cut off hides no write from before the call", () =>
  withStore(async (store) => {
    const kv = store.open({ from: "weur" });
    await kv.get("a");
    isolateFollower(store);
    await store.kv.put("x", "new");
    expect(await transact(kv, inOrder("a", "x"))).toEqual(["1", "new"]);
  }));

test("A proxy that drops the bookmark of a request causes no stale read", () =>
  withStore(async (store) => {
    isolateFollower(store);
    await store.kv.put("x", "new");
    const intercept: Interceptor = ({ method, path, body }) =>
      store.world.fetch("weur", method, path, { body });
    expect(await transact(store.open({ intercept }), inOrder("a", "x"))).toEqual(["1", "new"]);
  }));

test.each(["plain", "cached"])(
  "A function sees what its own %s client has written meanwhile",
  (kind) =>
    withStore(async (store) => {
      const plain = store.open({ from: "weur" });
      const kv = kind === "plain" ? plain : plain.cached("1m");
      const value = await transact(kv, async (tx) => {
        await tx.get("a");
        isolateFollower(store);
        await kv.put("x", "new");
        return tx.get("x");
      });
      expect(value).toBe("new");
    }),
);

test.each([0, -3_600_000])(
  "A later read shows no expired value if the clock leads by %d ms",
  (leadMs) =>
    withStore(async (store) => {
      await store.kv.put("x", "brief", { ttl: 20 });
      await store.world.pause(19_900);
      // The simulation has no HTTP server, which adds this header.
      const intercept: Interceptor = async (_, send) => {
        const response = await send();
        response.headers.set("Date", new Date(store.world.agenda.nowMs).toUTCString());
        return response;
      };
      const read = () => transact(store.open({ from: "weur", intercept }), inOrder("a", "x"));
      expect(await withClockLead(leadMs, read)).toEqual(["1", null]);
      expect(levelsOf(store).slice(-2)).toEqual(["session", "linearizable"]);
    }),
);

test("The reads after a value with a lease or an imminent expiry are linearizable", () =>
  withStore(async (store) => {
    const lease = await store.kv.lease({ ttl: 60 });
    await store.kv.txn().put("leased", 1, { lease }).put("brief", 1, { ttl: 8 }).commit();
    for (const key of ["leased", "brief"]) {
      levelsOf(store);
      await transact(store.open({ from: "weur" }), inOrder(key, "a", "b"));
      expect(levelsOf(store)).toEqual(Array(3).fill("linearizable"));
    }
    await lease.revoke();
  }));

test("A transaction continues if the store refuses its bookmark", () =>
  withStore(async (store) => {
    const problem = { code: "bad_bookmark", outcome: "not_applied", detail: "restored" };
    const intercept: Interceptor = async ({ path }, send) =>
      path.includes("session") ? Response.json(problem, { status: 400 }) : send();
    expect(await transact(store.open({ intercept }), inOrder("x", "a"))).toEqual([null, "1"]);
  }));

test("A slow replica gets only one read of a transaction", () =>
  withStore(async (store) => {
    const delay: Interceptor = ({ path }, send) =>
      store.world.pause(path.includes("session") ? 2 * oceanMs : 0).then(send);
    await transact(store.open({ intercept: delay }), inOrder("a", "b", "c", "d"));
    expect(levelsOf(store)).toEqual(["linearizable", "session", "linearizable", "linearizable"]);
  }));
