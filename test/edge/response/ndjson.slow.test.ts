import { describe, expect, test, vi } from "vitest";
import type { ReadRequest } from "../../../src/protocol/client.ts";
import { maxOpenViews, viewIdleTimeoutMs } from "../../../src/protocol/limits.ts";
import { lastLineBeforeBreak } from "../../support/stream.ts";
import { type Sent, StoreUnderTest, jsonIn, lineOf, onRealStores } from "../store-under-test.ts";

onRealStores();

const MiB = 1024 * 1024;
const asLines: Sent = { headers: { Accept: "application/x-ndjson" } };

interface Line {
  readonly key?: string;
  readonly name?: string;
  readonly value?: string;
  readonly done?: boolean;
  readonly count?: number;
}

/** Reads a stream to its end, and calls `meanwhile` before each chunk. */
async function readLines(response: Response, meanwhile: () => unknown = () => {}): Promise<Line[]> {
  expect(response.status).toBe(200);
  const decoder = new TextDecoder();
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  let text = "";
  for (;;) {
    await meanwhile();
    const { value, done } = await reader.read();
    if (done) break;
    text += decoder.decode(value, { stream: true });
  }
  return text
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Line);
}

/** Creates a store with keys of which few fit in a page. */
async function createStore(count: number): Promise<StoreUnderTest> {
  const store = new StoreUnderTest();
  for (let i = 10; i < 10 + count; i++) await store.put(`k${i}`, "old".padEnd(200_000));
  return store;
}

describe("A stream", () => {
  test("is closed at its replica if the client disconnects before it begins", async () => {
    const store = await createStore(8);
    for (let i = 0; i < maxOpenViews; i++) {
      const client = new AbortController();
      const sent = store.send("GET", "/keys?values", { ...asLines, signal: client.signal });
      client.abort();
      await sent;
    }
    const response = await store.send("GET", "/keys?values&timeout=100ms", asLines);
    expect(response.status).toBe(200);
    await response.body!.cancel();
  });

  test("has the state of one revision during writes", async () => {
    const store = await createStore(8);
    const response = await store.send("GET", "/keys?values", asLines);
    let i = 10;
    const lines = await readLines(response, async () => {
      await store.put(`k${i}`, "new");
      await store.delete(`k${27 - i}`);
      await store.put(`k${i++}a`, "new");
    });
    expect(lines.at(-1)).toEqual({ done: true, count: 8, revision: 8 });
    expect(lines.slice(0, -1).map(({ name, value }) => [name, value?.trimEnd()])).toEqual(
      Array.from({ length: 8 }, (_, each) => [`k${10 + each}`, "old"]),
    );
  });

  test("has no characters within its lines at which other languages split them", async () => {
    const store = new StoreUnderTest();
    await store.put(encodeURIComponent("a\u2028"), "b\u2029\u0085");
    const key = { key: "a\u2028", value: "b\u2029\u0085" };
    for (const [path, options] of [["/keys?values", asLines], ["/export"]] as const) {
      const text = await (await store.send("GET", path, options)).text();
      expect(text).not.toMatch(/[\u0085\u2028\u2029]/);
      const lines = text.split("\n").map((line) => (line === "" ? {} : JSON.parse(line)) as Line);
      expect(lines).toContainEqual(
        path === "/export" ? key : expect.objectContaining({ name: key.key, value: key.value }),
      );
    }
  });

  test("is refused while 8 others are open", async () => {
    const store = await createStore(8);
    const open = () => store.send("GET", "/keys?values&timeout=100", asLines);
    const responses = await Promise.all(Array.from({ length: maxOpenViews }, open));
    expect((await open()).status).toBe(503);
    await readLines(responses[0]!);
    const another = await open();
    expect(another.status).toBe(200);
    // A cancelled stream counts as closed.
    await another.body!.cancel();
    expect((await open()).status).toBe(200);
  });

  test("that is not read for too long ends with an error", async () => {
    const store = await createStore(8);
    const response = await store.send("GET", "/keys?values", asLines);
    store.pass(viewIdleTimeoutMs + 1);
    expect(await lastLineBeforeBreak(response)).toMatchObject({
      done: false,
      error: { code: "unavailable" },
    });
  });

  test("names the reason if its replica was removed from the group", async () => {
    const store = await createStore(8);
    const response = await store.send("GET", "/keys?values", asLines);
    const removed = { type: "notLeader", leader: null } as never;
    vi.spyOn(store.store.driver.reads, "readReplicaLocal").mockReturnValue(removed);
    const detail = expect.stringContaining("the replica has closed the view");
    expect(await lastLineBeforeBreak(response)).toMatchObject({ done: false, error: { detail } });
  });
});

describe("A stream of an earlier revision", () => {
  test("has that state, also after the history was deleted", async () => {
    const store = await createStore(4);
    await store.put("large", new Uint8Array(MiB + 1).fill(7));
    await store.send("PUT", "/history?keep=10s");
    await store.send("DELETE", "/keys?all");
    await store.put("k10", "new");
    const [list, exported] = await Promise.all([
      store.send("GET", "/keys?values&revision=5&prefix=k", asLines),
      store.send("GET", "/export?revision=5"),
    ]);
    expect(exported.headers.get("KV-Revision")).toBe("5");
    store.pass(11_000);
    await store.send("DELETE", "/history");
    expect(await lineOf(await store.send("GET", "/export?revision=5"))).toBe("410 compacted");
    const keys = await readLines(list, () => store.put("k11", "newer"));
    expect(keys.map(({ name }) => name)).toEqual(["k10", "k11", "k12", "k13", undefined]);
    expect(keys.at(-1)).toEqual({ done: true, count: 4, revision: 5 });
    const lines = await readLines(exported);
    expect(lines.at(-1)).toEqual({ done: true, count: 5, revision: 5 });
    const body = lines.map((line) => JSON.stringify(line)).join("\n");
    expect((await store.send("POST", "/import?replace", { body })).status).toBe(200);
    expect(await store.valueOf("k11")).toBe("old".padEnd(200_000));
    const back = new Uint8Array(await (await store.get("large")).arrayBuffer());
    expect([back.byteLength, back.every((byte) => byte === 7)]).toEqual([MiB + 1, true]);
  });

  test("is refused by a replica of release 0.1, which would return the newest one", async () => {
    const store = await createStore(1);
    await store.send("PUT", "/history?keep=1h");
    await store.delete("k10");
    const { reads } = store.store.driver;
    const read = reads.readLinearizable.bind(reads);
    vi.spyOn(reads, "readLinearizable").mockImplementation((requests, beganMs) => {
      const isOpening = ({ type }: ReadRequest): boolean => type === "openView";
      return read(
        requests.map((each) => (isOpening(each) ? { type: "openView" } : each)),
        beganMs,
      );
    });
    // Each of them must also close the view that it does not use.
    for (let i = 0; i <= maxOpenViews; i++) {
      expect(await lineOf(await store.send("GET", "/export?revision=1"))).toBe("503 not_ready");
    }
    const response = await store.send("GET", "/export?revision=2");
    expect((await readLines(response)).at(-1)).toEqual({ done: true, count: 0, revision: 2 });
  });

  test("ends with an error if the namespace is deleted", async () => {
    const store = await createStore(4);
    await store.send("PUT", "/history?keep=1h");
    await store.delete("k10");
    const response = await store.send("GET", "/export?revision=4");
    await store.store.driver.writes.write([{ type: "deleteNamespace", requestId: "d", floor: 0 }]);
    expect(await lastLineBeforeBreak(response)).toMatchObject({
      done: false,
      error: { code: "unavailable" },
    });
  });

  test.each(["/export?", "/keys?"])("is refused by %s as by a list", async (path) => {
    const store = await createStore(3);
    const answer = async (revision: number): Promise<string> =>
      lineOf(await store.send("GET", `${path}timeout=200&revision=${revision}`, asLines));
    expect(await Promise.all([2, 3, 4].map(answer))).toEqual([
      "410 compacted",
      "200",
      "400 future_revision",
    ]);
    await store.send("PUT", "/history?keep=1h");
    await store.delete("k10");
    expect(await Promise.all([2, 3, 4, 5].map(answer))).toEqual([
      "410 compacted",
      "200",
      "200",
      "400 future_revision",
    ]);
  });
});

describe("An export of large values", () => {
  test("can be read to its end after the values were replaced", async () => {
    const [store, other] = [new StoreUnderTest(), new StoreUnderTest()];
    const values = [0, 1, 2].map((i) => new Uint8Array(4 * MiB + i).fill(i));
    for (const [i, value] of values.entries()) await store.put(`k${i}`, value);
    const response = await store.send("GET", "/export");
    for (const i of values.keys()) await store.delete(`k${i}`);
    const lines = await readLines(response, () => store.pass(viewIdleTimeoutMs / 2));
    expect(lines.at(-1)).toMatchObject({ done: true, count: 3 });
    const body = lines.map((line) => JSON.stringify(line)).join("\n");
    expect(await jsonIn(await other.send("POST", "/import", { body }))).toMatchObject({
      imported: 3,
    });
    for (const [i, value] of values.entries()) {
      const back = await (await other.get(`k${i}`)).arrayBuffer();
      expect(Buffer.compare(Buffer.from(back), value)).toBe(0);
    }
  });

  test("has chunks of at most one part", async () => {
    const store = new StoreUnderTest();
    for (const key of ["a", "b", "c"]) await store.put(key, new Uint8Array(3 * MiB));
    const response = await store.send("GET", "/export");
    for await (const piece of response.body as unknown as AsyncIterable<Uint8Array>) {
      expect(piece.byteLength).toBeLessThan(MiB);
    }
  });
});
