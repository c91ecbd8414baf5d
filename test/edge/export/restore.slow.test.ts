/** Imports with `replace`, on a real store. */
import { describe, expect, test } from "vitest";
import { allKeys } from "../../../src/kv/key-range.ts";
import { restoreTimeoutMs } from "../../../src/kv/staging/restores.ts";
import { problemIn } from "../edge-under-test.ts";
import { StoreUnderTest, jsonIn, onRealStores } from "../store-under-test.ts";
import { streamOf } from "../../support/stream.ts";

onRealStores();

/** The idle time after which a restore loses its place to a new one. */
const stalledRestoreMs = 60_000;

const header = '{"format":"quorumkv-export","version":1,"namespace":"shop","revision":3}';
const item = (key: string, value = "new"): string => JSON.stringify({ key, value });
const trailer = (count: number): string => `{"done":true,"count":${count},"revision":3}`;
const text = (...lines: string[]): string => `${lines.join("\n")}\n`;

const restored = (
  store: StoreUnderTest,
  body: string | ReadableStream<Uint8Array>,
  query = "",
): Promise<Response> => store.send("POST", `/import?replace${query}`, { body });

/** A store with three keys. */
async function filled(): Promise<StoreUnderTest> {
  const store = new StoreUnderTest();
  for (const key of ["a", "b", "c"]) await store.put(key, "old");
  return store;
}

async function keysOf(store: StoreUnderTest): Promise<string[]> {
  const { keys } = await jsonIn<{ keys: { name: string; value: string }[] }>(
    await store.send("GET", "/keys?values"),
  );
  return keys.map(({ name, value }) => `${name}=${value}`);
}

const oldKeys = ["a=old", "b=old", "c=old"];

describe("an import that replaces all keys", () => {
  test.each([
    [
      "a wrong line",
      text(header, '{"key":"a","value":7,"content_type":null}', item("b"), trailer(2)),
      "line 2: value: must be of type string, not 7",
    ],
    ["no last line", text(header, item("a")), "its last line is missing"],
    ["a missing key", text(header, item("a"), trailer(2)), "counts 2 keys, but it has 1"],
    ["half a line", `${header}\n${item("a").slice(0, 9)}`, "line 2: is not valid JSON"],
    ["an empty key", text(header, item(""), trailer(1)), "line 2: a key must have"],
    ["more than an export", text(header, trailer(0), item("a")), "line 3: follows the last line"],
    ["another header", text(header, header, trailer(0)), "line 2: is the first line of another"],
    [
      "an interrupted export",
      text(header, item("a"), '{"done":false,"error":{}}'),
      "line 3: the export was interrupted",
    ],
  ])("keeps the existing keys if the file has %s", async (_, body, detail) => {
    const store = await filled();
    const problem = await problemIn(await restored(store, body));
    expect(problem).toMatchObject({ status: 400, outcome: "not_applied", imported: 0 });
    expect(problem.detail).toContain(detail);
    expect(problem.detail).toContain("the existing keys are unchanged");
    expect(await keysOf(store)).toEqual(oldKeys);
    expect(store.store.storage.state.restores.get()).toBeNull();
  });

  test("shows the existing keys until the whole file has arrived", async () => {
    const store = await filled();
    const lines = [header, item("a"), item("d"), trailer(2)];
    const body = new ReadableStream<Uint8Array>({
      async pull(controller) {
        expect(await keysOf(store)).toEqual(oldKeys);
        const line = lines.shift();
        if (line === undefined) controller.close();
        else controller.enqueue(new TextEncoder().encode(`${line}\n`));
      },
    });
    const answer = { imported: 2, skipped: { leased: 0, expired: 0 }, revision: 100_000_000_001 };
    expect(await jsonIn(await restored(store, body))).toEqual(answer);
    expect(await keysOf(store)).toEqual(["a=new", "d=new"]);
  });

  test("accepts the same key several times, and keeps its last value", async () => {
    const store = await filled();
    const body = text(header, item("a", "1"), item("a", "2"), trailer(2));
    expect(await jsonIn(await restored(store, body))).toMatchObject({ imported: 2 });
    expect(await keysOf(store)).toEqual(["a=2"]);
  });

  test("is a gap for watches, after which they continue", async () => {
    const store = await filled();
    await jsonIn(await restored(store, text(header, item("a"), trailer(1))));
    const { feed } = store.store.driver;
    const revision = 100_000_000_001;
    expect(feed.eventsAfter(3, allKeys)).toEqual({ type: "compacted", revision });
    await store.put("a", "newer");
    expect(feed.eventsAfter(revision, allKeys)).toMatchObject({
      events: [{ type: "put", key: "a", revision: revision + 1 }],
    });
  });

  test("of thousands of keys needs few entries", async () => {
    const store = await filled();
    const keys = Array.from({ length: 9000 }, (_, i) => item(`key ${i}`));
    const before = store.store.driver.raft.log.last.index;
    const body = text(header, ...keys, trailer(keys.length));
    expect(await jsonIn(await restored(store, body))).toMatchObject({ imported: 9000 });
    expect(store.store.driver.raft.log.last.index - before).toBeLessThan(12);
    expect(await jsonIn(await store.send("GET", "/keys?count"))).toMatchObject({ count: 9000 });
  });
});

test("an import fails if it has stalled, and another one has taken its place", async () => {
  const store = await filled();
  const later = Promise.withResolvers<Response>();
  // Longer than what an import checks before it sends anything to the replicas.
  const lines = Array.from({ length: 12 }, (_, i) => item(`k${i}`, "x".repeat(512 * 1024)));
  async function* send(): AsyncGenerator<Uint8Array> {
    yield new TextEncoder().encode(text(header, ...lines));
    store.pass(stalledRestoreMs);
    later.resolve(await restored(store, text(header, item("b"), trailer(1))));
    yield new TextEncoder().encode(text(...lines, trailer(lines.length)));
  }
  const problem = await problemIn(await restored(store, streamOf(send())));
  expect(problem).toMatchObject({ code: "restore_lost", outcome: "not_applied" });
  expect((await later.promise).status).toBe(200);
  expect(await keysOf(store)).toEqual(["b=new"]);
});

describe("a restore in pieces", () => {
  const pieces = [
    text(header, item("a"), item("d")),
    text(item("e"), item("f")),
    text(item("g"), trailer(5)),
  ];
  const send = (store: StoreUnderTest, piece: number, body = pieces[piece - 1]!) =>
    restored(store, body, `&restore=monday&piece=${piece}`);

  test("replaces all keys with the last one", async () => {
    const store = await filled();
    expect(await jsonIn(await send(store, 1))).toEqual({
      restore: "monday",
      piece: 1,
      received: 2,
    });
    expect(await jsonIn(await send(store, 2))).toEqual({
      restore: "monday",
      piece: 2,
      received: 4,
    });
    expect(await keysOf(store)).toEqual(oldKeys);
    expect(await jsonIn(await send(store, 3))).toMatchObject({ imported: 5 });
    expect(await keysOf(store)).toEqual(["a", "d", "e", "f", "g"].map((key) => `${key}=new`));
  });

  test("continues when each piece is sent twice, as after a lost response", async () => {
    const store = await filled();
    for (const piece of [1, 1, 2, 2]) await jsonIn(await send(store, piece));
    const answer = await jsonIn(await send(store, 3));
    await store.put("later", "kept");
    expect(await jsonIn(await send(store, 3))).toEqual(answer);
    expect(await keysOf(store)).toContain("later=kept");
  });

  test("continues where an interrupted piece has ended", async () => {
    const store = await filled();
    const values = Array.from({ length: 6 }, (_, i) => item(`k${i}`, "x".repeat(300_000)));
    // The beginning of the first piece is checked before any key is staged.
    await jsonIn(await send(store, 1, text(header)));
    const whole = text(...values, trailer(6));
    const cut = whole.slice(0, 1_300_000);
    expect((await send(store, 2, cut)).status).toBe(400);
    const before = store.store.driver.machine.state.sequence;
    expect(await jsonIn(await send(store, 2, whole))).toMatchObject({ imported: 6 });
    // Half of the keys were staged before, each with a command of its own.
    expect(store.store.driver.machine.state.sequence - before).toBe(2 + 3);
    expect(await jsonIn(await store.send("GET", "/keys?count"))).toMatchObject({ count: 6 });
  });

  test("refuses a piece that has changed since it was staged", async () => {
    const store = await filled();
    await jsonIn(await send(store, 1));
    for (const body of [pieces[0]!.replace('"d"', '"x"'), text(header)]) {
      const problem = await problemIn(await send(store, 1, body));
      expect(problem.detail).toContain("differs from what an earlier attempt has sent");
      expect(problem.detail).toContain("or begin a restore with another name");
    }
    expect(await keysOf(store)).toEqual(oldKeys);
    store.pass(stalledRestoreMs);
    const corrected = text(header, item("x"), trailer(1));
    await jsonIn(await restored(store, corrected, "&restore=tuesday&piece=1"));
    expect(await keysOf(store)).toEqual(["x=new"]);
  });

  test("keeps its place for a minute after each piece", async () => {
    const store = await filled();
    const other = text(header, item("x"), trailer(1));
    for (const piece of [1, 2]) {
      await jsonIn(await send(store, piece));
      store.pass(stalledRestoreMs - 5000);
      for (const query of ["", "&restore=tuesday&piece=1"]) {
        const response = await restored(store, other, query);
        expect(response.headers.get("Retry-After")).toBe("5");
        expect(await problemIn(response)).toMatchObject({
          code: "restore_in_progress",
          outcome: "not_applied",
        });
      }
    }
    expect(await jsonIn(await send(store, 3))).toMatchObject({ imported: 5 });
    expect(await jsonIn(await restored(store, other))).toMatchObject({ imported: 1 });
  });

  test("loses its place to another restore after an idle minute, and then says so", async () => {
    const store = await filled();
    await jsonIn(await send(store, 1));
    store.pass(stalledRestoreMs);
    await jsonIn(await restored(store, text(header, item("x"), trailer(1))));
    expect((await problemIn(await send(store, 2))).detail).toContain("to another restore");
    expect(await keysOf(store)).toEqual(["x=new"]);
  });

  test("accepts a piece whose mistake was corrected", async () => {
    const store = await filled();
    const problem = await problemIn(await send(store, 1, text(header, item("a"), "{")));
    expect(problem.detail).toContain("line 3");
    for (const piece of [1, 2, 3]) await jsonIn(await send(store, piece));
    expect(await keysOf(store)).toHaveLength(5);
  });

  test("names the piece that is needed next", async () => {
    const store = await filled();
    await jsonIn(await send(store, 1));
    const problem = await problemIn(await send(store, 3));
    expect(problem).toMatchObject({ code: "wrong_piece", expected_piece: 2 });
    store.pass(restoreTimeoutMs);
    expect(await problemIn(await send(store, 2))).toMatchObject({ expected_piece: 1 });
  });

  test.each(["?restore=a&piece=1", "?replace&restore=a", "?replace&piece=1", "?piece=0"])(
    "needs all its parameters: %s",
    async (query) => {
      const response = await new StoreUnderTest().send("POST", `/import${query}`, { body: "" });
      expect(await problemIn(response)).toMatchObject({ code: "bad_parameter" });
    },
  );
});

describe("leases in a restore", () => {
  const leaseOf = async (store: StoreUnderTest, ttl: string): Promise<string> =>
    (await jsonIn<{ lease: string }>(await store.send("POST", `/leases?ttl=${ttl}`))).lease;
  const renewal = async (store: StoreUnderTest, lease: string): Promise<number> =>
    (await store.send("PUT", `/leases/${lease}`)).status;

  /** Restores the export of a store with a key on a lease of 10 s, 9 s after it was granted. */
  async function restoredWithLease(
    edit = (file: string): string => file,
  ): Promise<{ store: StoreUnderTest; lease: string; result: object }> {
    const store = new StoreUnderTest();
    const lease = await leaseOf(store, "10s");
    await store.send("PUT", `/keys/members%2Fann?lease=${lease}`, { body: "here" });
    const file = edit(await (await store.send("GET", "/export")).text());
    store.pass(9000);
    return { store, lease, result: await jsonIn(await restored(store, file)) };
  }

  test("exist again under their ids with their full duration", async () => {
    const { store, lease, result } = await restoredWithLease();
    expect(result).toMatchObject({ imported: 1, skipped: { leased: 0 } });
    store.pass(9000);
    expect((await store.get("members%2Fann")).headers.get("KV-Lease")).toBe(lease);
    expect(await renewal(store, lease)).toBe(200);
    store.pass(9999);
    expect(await keysOf(store)).toEqual(["members/ann=here"]);
    store.pass(1);
    expect(await keysOf(store)).toEqual([]);
    expect(await renewal(store, lease)).toBe(404);
  });

  test("cannot be renewed if the export does not tell their duration, as those of release 0.2", async () => {
    const { store, lease, result } = await restoredWithLease((file) =>
      file.replace(',"lease_ttl":10', ""),
    );
    expect(result).toMatchObject({ imported: 0, skipped: { leased: 1 } });
    expect(await renewal(store, lease)).toBe(404);
  });

  test("end if they are not in the export, with the keys that it does not have", async () => {
    const store = await filled();
    const lease = await leaseOf(store, "1h");
    await jsonIn(await restored(store, text(header, item("a"), trailer(1))));
    expect(await renewal(store, lease)).toBe(404);
  });

  test("never get the id of a later lease, although a new namespace counts from 1", async () => {
    const { store: source, lease } = await restoredWithLease();
    const file = await (await source.send("GET", "/export")).text();
    const store = new StoreUnderTest();
    await jsonIn(await restored(store, file));
    for (let i = 0; i < 20; i++) {
      const id = await leaseOf(store, "1h");
      expect(id).not.toBe(lease);
      expect(await renewal(store, id)).toBe(200);
    }
    store.pass(10_000);
    expect(await renewal(store, lease)).toBe(404);
  });

  test.each([
    ['"lease":"7","lease_ttl":0.5', "lease_ttl"],
    ['"lease":"7","lease_ttl":"10s"', "lease_ttl: must be of type number"],
    ['"lease":"\\u0001","lease_ttl":10', "lease: must be the id of a lease"],
    [`"lease":"${"7".repeat(65)}","lease_ttl":10`, "lease: must be the id of a lease"],
  ])("with the invalid fields %s change nothing", async (field, detail) => {
    const store = await filled();
    const line = `{"key":"a","value":"",${field}}`;
    const problem = await problemIn(await restored(store, text(header, line, trailer(1))));
    expect(problem).toMatchObject({ status: 400, outcome: "not_applied" });
    expect(problem.detail).toContain(detail);
    expect(await keysOf(store)).toEqual(oldKeys);
  });
});
