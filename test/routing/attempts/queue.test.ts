/** Concurrent requests of an edge share calls to the leader. */
import { expect, test, vi } from "vitest";
import { EdgeUnderTest, gist } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

const kib = 1024;

async function edgeWithLeader(latencyMs: number): Promise<EdgeUnderTest> {
  const edge = new EdgeUnderTest();
  // In real time, a busy machine would make the leader seem overloaded.
  await inVirtualTime(() => edge.cacheLeader("1"));
  edge.group.script("1", "leads").latencyMs = latencyMs;
  edge.group.batches.length = 0;
  return edge;
}

/** The number of requests in each call, and the time of the call. */
const callsOf = ({ group }: EdgeUnderTest, beganMs: number): string =>
  group.batches.map(({ size, atMs }) => `${size} at ${atMs - beganMs}`).join(", ");

test.each<[string, number, readonly (readonly [atMs: number, count: number])[], string]>([
  [
    "at once if no call is pending",
    3,
    [
      [0, 1],
      [4, 1],
    ],
    "1 at 0, 1 at 4",
  ],
  ["together after a short call", 3, [[0, 3]], "1 at 0, 2 at 5"],
  [
    "together as soon as there are as many as before",
    3,
    [
      [0, 3],
      [4, 1],
    ],
    "1 at 0, 3 at 4",
  ],
  ["together during a slow call", 100, [[0, 3]], "1 at 0, 2 at 5"],
  [
    "at once after a time without others",
    3,
    [
      [0, 3],
      [70, 1],
    ],
    "1 at 0, 2 at 5, 1 at 70",
  ],
  ["256 at a time", 3, [[0, 300]], "1 at 0, 256 at 3, 43 at 6"],
])("Requests are sent %s", async (_, latencyMs, waves, expected) => {
  const edge = await edgeWithLeader(latencyMs);
  const { value: beganMs } = await inVirtualTime(async () => {
    const startMs = Date.now();
    const sending = waves.map(async ([atMs, count]) => {
      if (atMs > 0) await new Promise((resolve) => setTimeout(resolve, atMs));
      await Promise.all(Array.from({ length: count }, () => edge.get("a")));
    });
    await Promise.all(sending);
    return startMs;
  });
  expect(callsOf(edge, beganMs)).toBe(expected);
});

test("A burst that keeps the thread busy for 100 ms takes two calls", async () => {
  const edge = await edgeWithLeader(300);
  await inVirtualTime(async () => {
    const gets: Promise<unknown>[] = [];
    for (let i = 0; i < 100; i++) {
      gets.push(edge.get("a"));
      // The request reaches its queue and the clock advances, but no timer fires.
      for (let step = 0; step < 200; step++) await Promise.resolve();
      vi.setSystemTime(Date.now() + 1);
    }
    await Promise.all(gets);
  });
  expect(edge.group.batches.map(({ size }) => size)).toEqual([1, 99]);
});

const valueOf = (bytes: number): Uint8Array<ArrayBuffer> => new Uint8Array(bytes);

/** Puts of which eight fit in a call. */
const putAll = (edge: EdgeUnderTest, count: number, query = ""): Promise<Response[]> =>
  Promise.all(
    Array.from({ length: count }, (_, i) =>
      edge.send("PUT", `/keys/${i}${query}`, { body: valueOf(60 * kib) }),
    ),
  );

test("A call has at most 512 KiB of values, and the rest follows although an earlier call is pending", async () => {
  const edge = await edgeWithLeader(3);
  edge.group.script("1", "hangs", "leads");
  const { value } = await inVirtualTime(async () => {
    const first = edge.send("GET", "/keys/a?timeout=1s");
    const all = await putAll(edge, 9);
    const { batches } = edge.group;
    await first;
    return { all, sizes: batches.slice(0, 3).map(({ size }) => size) };
  });
  expect(value.sizes).toEqual([1, 8, 1]);
  expect(new Set(value.all.map(({ status }) => status))).toEqual(new Set([201]));
});

test("Requests that do not fit in a call end in time if the leader hangs, and are not sent later", async () => {
  const edge = await edgeWithLeader(0);
  for (const id of ["1", "2", "3"]) edge.group.script(id, "hangs");
  const { value, tookMs } = await inVirtualTime(() => putAll(edge, 20, "?timeout=1s"));
  // Only the writes that were sent have an unknown outcome.
  const sent = edge.group.batches.reduce((sum, { size }) => sum + size, 0);
  const unknown = value.filter(({ status }) => status === 500);
  expect([unknown.length, sent]).toEqual([9, 9]);
  for (const response of value.slice(9))
    expect(await gist(response)).toBe("503 unavailable not_applied");
  expect(tookMs).toBeLessThanOrEqual(1000);
  await edge.cacheLeader("1");
  edge.group.batches.length = 0;
  await inVirtualTime(() => edge.get("a"));
  expect(edge.group.batches.filter(({ size }) => size > 1)).toEqual([]);
});

test("If a call is lost, the requests behind it are sent", async () => {
  const edge = await edgeWithLeader(3);
  edge.group.script("1", "is dead", "leads");
  const { value, tookMs } = await inVirtualTime(() =>
    Promise.all(["a", "b", "c"].map((key) => edge.put(key))),
  );
  expect(value.map(({ status }) => status)).toEqual([201, 201, 201]);
  expect(tookMs).toBeLessThan(50);
});

test("Requests that would wait for too long are refused at once, and not sent", async () => {
  const edge = await edgeWithLeader(50);
  const { value } = await inVirtualTime(() =>
    Promise.all(Array.from({ length: 1700 }, () => edge.get("a"))),
  );
  const refused = value.filter(({ status }) => status === 503);
  expect(refused.length).toBeGreaterThan(0);
  expect(await gist(refused[0]!)).toBe("503 overloaded not_applied");
  expect(edge.group.calls.length + refused.length).toBe(1700);
});

test("Fewer requests may wait once the responses have shown that the leader is slow", async () => {
  const edge = await edgeWithLeader(50);
  const { value } = await inVirtualTime(async () => {
    await edge.get("a");
    return Promise.all(Array.from({ length: 300 }, () => edge.get("a")));
  });
  expect(value.filter(({ status }) => status !== 503)).toHaveLength(256);
});

const condition = { key: "a", value: "x".repeat(64 * kib) };
const deletes = (count: number): object => ({
  then: Array.from({ length: count }, (_, i) => ({ op: "delete", key: `${i}`.padEnd(2000, "k") })),
});

const getMany = (count: number): string =>
  JSON.stringify({ keys: Array.from({ length: count }, (_, i) => `${i}`) });

test("A call reads at most 2,048 keys", async () => {
  const edge = await edgeWithLeader(3);
  const send = (): Promise<Response> => edge.send("POST", "/get", { body: getMany(32) });
  await inVirtualTime(() => Promise.all(Array.from({ length: 100 }, send)));
  expect(edge.group.batches.map(({ size }) => size)).toEqual([1, 63, 36]);
});

test.each<[string, string, string, BodyInit | null, boolean]>([
  ["a small value", "PUT", "/keys/a", valueOf(64 * kib), true],
  ["a larger value", "PUT", "/keys/a", valueOf(64 * kib + 1), false],
  ["a transaction", "POST", "/txn", JSON.stringify(deletes(1)), true],
  ["a transaction with many keys", "POST", "/txn", JSON.stringify(deletes(34)), false],
  [
    "a transaction with a large condition",
    "POST",
    "/txn",
    JSON.stringify({ if: [condition], then: [] }),
    false,
  ],
  [
    "a transaction with reads",
    "POST",
    "/txn",
    '{"then":[{"op":"delete","key":"a"},{"op":"get","key":"a"}]}',
    true,
  ],
  ["a get of 100 keys", "POST", "/get", getMany(100), true],
  ["a get of several keys at a revision", "POST", "/get?revision=1", getMany(2), true],
  [
    "a read-only transaction with a comparison",
    "POST",
    "/txn",
    '{"if":[{"key":"a","version":1}],"then":[]}',
    true,
  ],
  ["a list", "GET", "/keys", null, true],
  ["a read that may wait at a replica", "GET", "/keys/a?consistency=any", null, false],
])("Concurrent requests for %s share a call, or not", async (_, method, path, body, isShared) => {
  const edge = await edgeWithLeader(100);
  const send = (): Promise<Response> => edge.send(method, path, { body });
  await inVirtualTime(() => Promise.all([edge.get("a"), send(), send()]));
  expect(edge.group.batches.map(({ size }) => size)).toEqual(isShared ? [1, 2] : [1, 1, 1]);
});

test("Requests that end with their client have calls of their own", async () => {
  const edge = await edgeWithLeader(100);
  const check = (): Promise<Response> => edge.fetch(`/readyz?ns=${edge.group.namespace}`);
  await inVirtualTime(() => Promise.all([check(), check(), check()]));
  expect(edge.group.batches.map(({ size }) => size)).toEqual([1, 1, 1]);
});
