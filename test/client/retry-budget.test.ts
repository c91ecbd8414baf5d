/** The retries of a client while its store is overloaded. */
import { afterEach, expect, test, vi } from "vitest";
import { QuorumKV, type QuorumKVError } from "../../src/client/index.ts";
import { onVirtualTime, pass } from "./virtual-time.ts";

onVirtualTime();
// The retries that are still waiting succeed.
afterEach(() => pass());

const retryAfter = { "Retry-After": "1" };
const problem =
  (status: number, code: string, outcome: string, headers = {}) =>
  (): Response =>
    Response.json({ code, outcome, retryable: true, detail: code }, { status, headers });
const overloaded = problem(503, "overloaded", "not_applied", retryAfter);
const value = (): Response =>
  new Response("1", { headers: { "KV-Revision": "1", "KV-Sequence": "1" } });

/** A binding whose responses a test can change. */
class Store {
  respond: () => Response = value;
  /** The time of each request. */
  readonly requestsMs: number[] = [];
  lastUrl = "";
  readonly fetch = async (url = ""): Promise<Response> => {
    this.lastUrl = url;
    this.requestsMs.push(Date.now());
    return this.respond();
  };

  client(options: object = {}): QuorumKV {
    return new QuorumKV(this, { retryMs: 120_000, warn: () => {}, ...options });
  }

  /** Refuses simultaneous calls once, and returns the errors of those that have failed before any time has passed. */
  async refuse(count: number, call: () => Promise<unknown>, refusal = overloaded) {
    const errors: unknown[] = [];
    this.respond = refusal;
    for (let i = 0; i < count; i++) call().catch((error: unknown) => errors.push(error));
    await pass(1);
    this.respond = value;
    return [...errors];
  }

  /** Runs a call until it fails. */
  async failureOf(call: () => Promise<unknown>) {
    this.requestsMs.length = 0;
    const failure = call().catch((error: unknown) => ({ error, atMs: Date.now() }));
    await pass();
    const { error, atMs } = (await failure) as { error: QuorumKVError; atMs: number };
    return { error, retries: this.requestsMs.length - 1, waitMs: atMs - this.requestsMs.at(-1)! };
  }
}

test.each([
  ["overloaded", "not_applied", overloaded],
  ["outcome_unknown", "unknown", problem(500, "outcome_unknown", "unknown", retryAfter)],
])("Of 30 calls with %s, 20 retry, and the others fail at once", async (code, outcome, respond) => {
  const store = new Store();
  const kv = store.client();
  await kv.get("a");
  const errors = await store.refuse(30, () => kv.put("a", "1"), respond);
  expect(errors).toMatchObject(Array(10).fill({ code, outcome, retryable: true }));
});

test("Ten requests or five seconds earn one retry, up to 20", async () => {
  const store = new Store();
  const kv = store.client();
  const retriesOfTen = async (): Promise<number> =>
    10 - (await store.refuse(10, () => kv.get("a"))).length;
  await store.refuse(30, () => kv.get("a"));
  expect(await retriesOfTen()).toBe(1);
  for (let i = 0; i < 20; i++) await kv.get("a");
  expect(await retriesOfTen()).toBe(3);
  await pass(20_000);
  expect(await retriesOfTen()).toBe(5);
  await pass(3_600_000);
  expect(await store.refuse(30, () => kv.get("a"))).toHaveLength(10);
});

test("All clients of a namespace share its budget", async () => {
  const store = new Store();
  const kv = store.client();
  await store.refuse(30, () => kv.get("a"));
  for (const client of [kv.cached(1), kv.session(), store.client()])
    expect(await store.refuse(1, () => client.get("a"))).toHaveLength(1);
  expect(await store.refuse(20, () => kv.namespace("other").get("a"))).toEqual([]);
});

// The bindings of a Worker have one `fetch` method, and `ctx.exports.Store()` returns a new binding each time.
test("The bindings of an isolate share a budget for each namespace", async () => {
  const store = new Store();
  const get = (options = {}) => new QuorumKV({ fetch: store.fetch }, options).get("a");
  expect(await store.refuse(30, get)).toHaveLength(10);
  for (let i = 0; i < 20; i++) await get();
  expect(await store.refuse(10, get)).toHaveLength(7);
  expect(await store.refuse(20, () => get({ namespace: "other" }))).toEqual([]);
  const elsewhere = new Store();
  expect(await elsewhere.refuse(20, () => elsewhere.client().get("a"))).toEqual([]);
});

test("A write does not retry with the sequence number of another binding, which may lead to another namespace", async () => {
  const store = new Store();
  await store.client().get("a");
  store.respond = problem(500, "outcome_unknown", "unknown");
  const other = new QuorumKV({ fetch: store.fetch });
  await store.failureOf(() => other.put("a", "1"));
  expect(new URL(store.lastUrl).searchParams.get("retry_floor")).toBe("0");
});

test("The clients of a URL share their budget, and those of another URL do not", async () => {
  const store = new Store();
  const get = (url: string) => () => new QuorumKV(url, { fetch: store.fetch }).get("a");
  expect(await store.refuse(30, get("https://one.example"))).toHaveLength(10);
  expect(await store.refuse(20, get("https://two.example"))).toEqual([]);
});

test.each<[string, () => Response]>([
  ["a failover", problem(503, "no_leader", "not_applied", retryAfter)],
  ["a write without a result", problem(500, "outcome_unknown", "unknown")],
  ["a rate limit", problem(429, "rate_limited", "not_applied", retryAfter)],
  [
    "a lost connection",
    () => {
      throw new Error("lost");
    },
  ],
])("The retries after %s need no budget", async (_, respond) => {
  const store = new Store();
  const kv = store.client();
  await kv.get("a");
  await store.refuse(30, () => kv.get("a"));
  expect(await store.refuse(30, () => kv.put("a", "1"), respond)).toEqual([]);
});

test("A write that may have been applied stays unknown when the budget ends its retries", async () => {
  const store = new Store();
  const kv = store.client();
  await kv.get("a");
  store.respond = () => {
    store.respond = overloaded;
    throw new Error("lost");
  };
  const { error } = await store.failureOf(() => kv.put("a", "1"));
  expect(error).toMatchObject({ code: "overloaded", outcome: "unknown" });
});

test.each([
  [0, 1000],
  [0.5, 1250],
])("With the random number %d, a retry after Retry-After: 1 waits %d ms", async (random, ms) => {
  using _ = vi.spyOn(Math, "random").mockReturnValue(random);
  const store = new Store();
  store.respond = () => {
    store.respond = value;
    return overloaded();
  };
  const read = store.client().get("a");
  await pass(2000);
  expect(await read).toBe("1");
  expect(store.requestsMs[1]! - store.requestsMs[0]!).toBe(ms);
});
