/** The client stores values unchanged, and reports only true results. */
import { runInNewContext } from "node:vm";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import type { QuorumKV, WatchOptions } from "../../src/client/index.ts";
import { Namespaces } from "../../src/client/namespaces.ts";
import { collection, transact } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { fetchInWorld } from "../cli/cli-in-world.ts";
import { type Interceptor, type Store, withStore } from "../structures/store.ts";

const records = collection("records", z.any(), { strict: true, index: { n: () => 1 } });
const jobs = queue("jobs", z.any());

describe("A value that JSON would change", () => {
  const writes: Record<string, (kv: QuorumKV, value: object) => unknown> = {
    put: (kv, value) => kv.put("a", value),
    txn: (kv, value) => kv.txn().put("a", value).commit(),
    check: (kv, value) => kv.txn().check({ key: "a", value }).commit(),
    update: (kv, value) => kv.update("a", () => value, { type: "json" }),
    transact: (kv, value) => transact(kv, (tx) => tx.put("a", value)),
    metadata: (kv, metadata) => kv.put("a", "1", { metadata }),
    "metadata of txn": (kv, metadata) => kv.txn().put("a", "1", { metadata }).commit(),
    "metadata of update": (kv, metadata) => kv.update("a", () => "1", { metadata }),
    record: (kv, value) => records(kv).put("a", value),
    job: (kv, value) => jobs(kv).enqueue(value),
  };
  const parts = [NaN, Infinity, -Infinity, new Date(NaN), [undefined], () => {}, new Uint8Array(1)];

  test.for(Object.keys(writes))("is refused at any depth: %s", (name) =>
    withStore(async ({ kv }) => {
      const code = name.startsWith("metadata") ? "bad_metadata" : "bad_value";
      const { revision } = await kv.list();
      for (const part of parts) {
        const write = async () => writes[name]!(kv, { lines: [{ part }] });
        await expect(write, String(part)).rejects.toMatchObject({ code });
      }
      expect((await kv.list()).revision).toBe(revision);
      await writes[name]!(kv, { none: null, unset: undefined, text: "NaN", large: [1e308] });
    }),
  );

  class Money {
    readonly #cents = 5;
    get cents(): number {
      return this.#cents;
    }
  }

  test.for(Object.keys(writes))("includes a Buffer and private fields: %s", (name) =>
    withStore(async ({ kv }) => {
      const code = name.startsWith("metadata") ? "bad_metadata" : "bad_value";
      for (const value of [{ image: Buffer.from("a") }, { price: new Money() }, new Money()])
        await expect(async () => writes[name]!(kv, value)).rejects.toMatchObject({ code });
    }),
  );

  test("includes neither a class with toJSON, nor an empty object", () =>
    withStore(async ({ kv }) => {
      class Price extends Money {
        toJSON(): object {
          return { cents: this.cents };
        }
      }
      await kv.put("a", new Price());
      // The parsed query of Fastify has such a prototype.
      const query: unknown = Object.create(Object.create(null) as object);
      await kv.put("b", [{}, runInNewContext("({})"), query, { type: "Buffer" }]);
      expect([await kv.get("a"), await kv.get("b")]).toEqual([
        '{"cents":5}',
        '[{},{},{},{"type":"Buffer"}]',
      ]);
    }));

  test("does not keep update from changing a value in which another program has stored 1e999", () =>
    withStore(async ({ kv }) => {
      await kv.put("a", '{"max":1e999,"n":1}', { metadataJson: "[1e999]" });
      await kv.update<object>("a", (old) => ({ ...old, n: 2 }), { type: "json" });
      const stored = { value: '{"max":1e999,"n":2}', metadataJson: "[1e999]" };
      expect(await kv.entry("a")).toMatchObject(stored);
    }));

  test("includes a date in a job, unless the schema restores it", () =>
    withStore(async ({ kv }) => {
      const at = new Date(0);
      await expect(jobs(kv).enqueue({ at })).rejects.toMatchObject({ code: "bad_value" });
      const dated = queue("dated", z.object({ at: z.coerce.date() }))(kv);
      await dated.enqueue({ at });
      expect((await dated.claim())?.data).toEqual({ at });
    }));
});

test("All writes treat half of an emoji alike", () =>
  withStore(async ({ kv }) => {
    const [text, stored] = ["ok 🎉".slice(0, 4), "ok \ufffd"];
    await kv.put("a", text, { metadata: text });
    await kv.txn().check({ key: "a", value: text }).put("b", text, { metadata: text }).commit();
    expect((await kv.update("c", () => text, { metadata: text }))?.value).toBe(stored);
    const seen = await transact(kv, (tx) => (tx.put("d", text, { metadata: text }), tx.get("d")));
    expect(seen).toBe(stored);
    const entries = await Array.fromAsync(kv.entries());
    expect(entries).toMatchObject(Array(4).fill({ value: stored, metadata: text }));
    for (const call of [kv.put(text, ""), kv.deletePrefix(text), kv.count({ prefix: text })])
      await expect(call).rejects.toMatchObject({ status: 0 });
  }));

test("An index and once refuse undefined, and the bounds of a range accept it", () =>
  withStore(async ({ kv }) => {
    await records(kv).put("a", 1);
    for (const method of ["list", "count"] as const) {
      const query = records(kv)[method]({ index: undefined });
      await expect(query).rejects.toThrow(`index of ${method} cannot be undefined`);
    }
    for (const none of [null, undefined])
      expect(await records(kv).count({ index: "n", from: none, to: none })).toBe(1);
    await expect(jobs(kv).enqueue(1, { once: undefined as never })).rejects.toThrow("once");
    for (const _ of [1, 2]) expect(await jobs(kv).enqueue(1, { once: null })).not.toBeNull();
  }));

describe("A value that the store omits", () => {
  const page = { html: "x".repeat(70_000) };
  const firstEvent = async (kv: QuorumKV, options: WatchOptions<"json" | undefined>) => {
    const watch = kv.watch({ key: "page", ...options } as WatchOptions);
    const { value: event } = await watch.next();
    await watch.return();
    return event!;
  };

  test("is read by a watch, also after writes of other keys", () =>
    withStore(async ({ kv }) => {
      const from = (await kv.put("page", page)).revision - 1;
      await kv.put("other", "1");
      const event = await firstEvent(kv, { from, type: "json" });
      expect([event.value, event.omitted]).toEqual([page, undefined]);
      expect((await firstEvent(kv, { from })).value).toBe(JSON.stringify(page));
      expect((await firstEvent(kv, { from, readOmitted: false })).omitted).toBe(true);
    }));

  test.for([null, "1h"])("and that was replaced is read only from a history: %s", (history) =>
    withStore(async (store) => {
      const { kv } = store;
      await namespacesOf(store).create("shop", { history });
      const from = (await kv.put("page", page)).revision - 1;
      await kv.put("page", "null");
      const { value, omitted } = await firstEvent(kv, { from, type: "json" });
      expect([value, omitted]).toEqual(history ? [page, undefined] : [undefined, true]);
    }),
  );

  test("differs from a stored null in a transaction", () =>
    withStore(async ({ kv }) => {
      await kv.put("large", ["x".repeat(1_200_000)]);
      await kv.put("null", "null");
      const { results } = await kv.txn().get("null", "json").get("large", "json").commit();
      const [none, large] = [results[0].entry!, results[1].entry!];
      expect([none.value, none.omitted]).toEqual([null, undefined]);
      expect([large.value, large.omitted]).toEqual([undefined, true]);
    }));
});

describe("The end of a block", () => {
  /** Opens a client whose requests are lost while `link.isDown` is set. */
  function openCut(store: Store) {
    const link = { isDown: false };
    const intercept: Interceptor = (_, send) =>
      link.isDown ? Promise.reject(new TypeError("fetch failed")) : send();
    return { link, kv: store.open({ intercept }) };
  }

  test("throws if another client has held its lock, or its lease has expired", () =>
    withStore(async (store) => {
      const { kv, link } = openCut(store);
      const [lock, lease] = [await kv.lock("job", 5), await kv.lease(5)];
      link.isDown = true;
      await store.world.pause(10_000);
      await (await store.kv.lock("job")).release();
      link.isDown = false;
      const lost = { outcome: "unknown", message: expect.stringContaining("was lost") };
      await expect(lock[Symbol.asyncDispose]()).rejects.toMatchObject(lost);
      await expect(lease[Symbol.asyncDispose]()).rejects.toMatchObject(lost);
    }));

  test("does not throw if the renewals were late, but the lock is still held", () =>
    withStore(async (store) => {
      const { kv, link } = openCut(store);
      const lock = await kv.lock("job", 30);
      link.isDown = true;
      await store.world.pause(28_000);
      link.isDown = false;
      expect(lock.signal.aborted).toBe(true);
      await lock[Symbol.asyncDispose]();
    }));

  test("does not throw after a release in the block, or after a lost response", () =>
    withStore(async (store) => {
      let losses = 1;
      const kv = store.open({
        async intercept({ method }, send) {
          const response = await send();
          if (method === "DELETE" && losses-- > 0) throw new TypeError("fetch failed");
          return response;
        },
      });
      await (await kv.lock("job"))[Symbol.asyncDispose]();
      const lock = await kv.lock("job");
      await lock.release();
      await lock[Symbol.asyncDispose]();
    }));

  test("does not say during an outage that nothing was applied", () =>
    withStore(async (store) => {
      const intercept: Interceptor = async ({ method }, send) =>
        method === "DELETE" ? new Response(null, { status: 429 }) : send();
      const lock = await store.open({ intercept, retryMs: 0 }).lock("job");
      await expect(lock[Symbol.asyncDispose]()).rejects.toMatchObject({ outcome: "unknown" });
    }));
});

const namespacesOf = ({ world }: Store): Namespaces =>
  new Namespaces("http://store.test", { fetch: fetchInWorld(world) });

test("create extends a history, and only configure shortens it", () =>
  withStore(async (store) => {
    const namespaces = namespacesOf(store);
    expect((await namespaces.create("new", { history: "1m" })).history).toBe(60);
    for (const history of ["1h", "1m", 60, "none", null])
      expect((await namespaces.create("new", { history })).history).toBe(3600);
    expect((await namespaces.configure("new", { history: "1m" })).history).toBe(60);
  }));

test("The client's timeout limits each request of deletePrefix, and that of the call limits all", () =>
  withStore(async (store) => {
    const keys = Array.from({ length: 1001 }, (_, i) => `a/${i}`);
    const intercept: Interceptor = (_, send) => store.world.pause(3000).then(send);
    const kv = store.open({ intercept, timeout: "5s" });
    await store.putAll(keys, "1");
    const cut = kv.deletePrefix("a/", { timeout: "5s" });
    await expect(cut).rejects.toMatchObject({ code: "timeout", outcome: "unknown" });
    await store.world.pause(5000);
    await store.putAll(keys, "1");
    expect(await kv.deletePrefix("a/")).toBe(1001);
  }));
