/** The rule by which reads wait for the large responses of their client. test/service/reads/medium-values.slow.test.ts has the real store. */
import { expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { pause } from "../../src/client/time.ts";
import { burst } from "../support/clients/burst.ts";
import { storeHeaders } from "./store-response.ts";
import { onVirtualTime, pass } from "./virtual-time.ts";

onVirtualTime();

const refusal = { code: "overloaded", outcome: "not_applied", retryable: true, detail: "busy" };

const after = (ms: number, bytes: Uint8Array) =>
  new ReadableStream({ start: (to) => pause(ms).then(() => (to.enqueue(bytes), to.close())) });

/** A namespace that admits a limited number of reads. */
class Store {
  bytes = 100_000;
  latencyMs = 200;
  admits = (open: number) => open < 12;
  downloadMs = 0;
  requests = 0;
  #open = 0;

  readonly fetch = async () => {
    this.requests++;
    const isAdmitted = this.admits(this.#open);
    if (isAdmitted) this.#open++;
    await pause(this.latencyMs + (isAdmitted ? 0 : 1));
    if (!isAdmitted)
      return Response.json(refusal, { status: 503, headers: { "Retry-After": "1" } });
    this.#open--;
    const headers = { ...storeHeaders, "Content-Length": String(this.bytes) };
    const bytes = new Uint8Array(this.bytes);
    return new Response(this.downloadMs ? after(this.downloadMs, bytes) : bytes, { headers });
  };

  client(options = {}) {
    return new QuorumKV({ fetch: this.fetch }, { warn: () => {}, ...options });
  }
}

const finish = <Result>(work: Promise<Result>) => pass().then(() => work);

test.each<[string, (store: Store) => () => Promise<unknown>]>([
  [
    "one client",
    (store, kv = store.client({ token: () => "t" })) =>
      () =>
        kv.get("a"),
  ],
  [
    "streams",
    (store, kv = store.client()) =>
      () =>
        kv.get("a", "stream"),
  ],
])("Each refused read of %s is sent once more", async (_, open) => {
  const store = new Store();
  expect(await finish(burst(60, open(store)))).toEqual([]);
  expect(store.requests).toBe(60 + 48);
});

test("A burst of reads over many bindings succeeds", async () => {
  const store = new Store();
  expect(await finish(burst(60, () => store.client().get("a")))).toEqual([]);
});

test("A burst succeeds if the refusals overtake slow downloads", async () => {
  const store = new Store();
  store.downloadMs = 5000;
  const kv = store.client();
  expect(await finish(burst(60, () => kv.get("a")))).toEqual([]);
});

test("retryMs does not count while the store serves the burst", async () => {
  const store = new Store();
  const kv = store.client({ retryMs: 500 });
  expect(await finish(burst(100, () => kv.get("a")))).toEqual([]);
});

test("With retryMs 0, no read is sent again", async () => {
  const store = new Store();
  const kv = store.client({ retryMs: 0 });
  expect([(await finish(burst(60, () => kv.get("a")))).length, store.requests]).toEqual([48, 60]);
});

test("A burst ends within retryMs after the store has stopped serving it", async () => {
  const store = new Store();
  store.admits = () => store.requests <= 12;
  const [kv, startMs] = [store.client({ retryMs: 3000 }), Date.now()];
  expect(await finish(burst(60, () => kv.get("a")))).toHaveLength(48);
  expect(Date.now() - startMs).toBeLessThanOrEqual(3500);
  expect(store.requests).toBeLessThanOrEqual(60 + 48 + 20);
});

test("The refused reads of a burst with small values have only the budget", async () => {
  const store = new Store();
  store.bytes = 1000;
  const kv = store.client();
  await finish(burst(100, () => kv.get("a")));
  expect(store.requests).toBeLessThanOrEqual(100 + 20);
});

test("Steady reads of large values have only the budget at a store that refuses half of them", async () => {
  const store = new Store();
  store.admits = () => store.requests % 2 === 0;
  const kv = store.client();
  await finish(burst(200, (i) => pause(50 * i).then(() => kv.get("a"))));
  expect(store.requests).toBeLessThanOrEqual(200 + 20 + 20 + 2);
});

test("A refused read keeps its ordinary retry while later reads leave no room", async () => {
  const store = new Store();
  store.admits = () => store.requests !== 50;
  const [kv, endMs] = [store.client({ timeout: "3s" }), Date.now() + 4000];
  const read = async (i: number) => {
    for (await pause(10 * i); Date.now() < endMs;) await kv.get("a");
  };
  expect(await finish(burst(20, read))).toEqual([]);
});

/** Returns a client whose requests for `slow` take 7 s, and whose first request for `lost` fails after the given time. */
function clientWithLoss(store: Store, lossMs: number, timeout: string) {
  let isLost = true;
  const fetch = async (url: string) => {
    if (url.includes("/slow")) await pause(7000);
    if (!url.includes("/lost") || !isLost) return store.fetch();
    isLost = false;
    await pause(lossMs);
    throw new TypeError("fetch failed");
  };
  return new QuorumKV({ fetch }, { timeout, warn: () => {} });
}

test("An open write does not delay the retry of a read", async () => {
  const store = new Store();
  store.bytes = 2_000_000;
  const kv = clientWithLoss(store, 300, "10s");
  const startMs = Date.now();
  const calls = [kv.get("a"), kv.get("lost").then(() => Date.now() - startMs)];
  void pause(10).then(() => kv.delete("slow").catch(() => {}));
  expect((await finish(Promise.all(calls)))[1]).toBeLessThan(600);
});

test("A read that waits for a slow one keeps enough time for its retry", async () => {
  const store = new Store();
  store.bytes = 2_000_000;
  const kv = clientWithLoss(store, 300, "2s");
  void pause(10).then(() => kv.get("slow", { timeout: 10 }));
  expect(await finish(burst(2, (i) => kv.get(i ? "lost" : "a")))).toEqual([]);
});

test("A read that keeps failing ends although the client's other reads continue", async () => {
  const store = new Store();
  store.admits = () => true;
  store.latencyMs = 4000;
  const fetch = (url: string) =>
    url.includes("/lost")
      ? pause(4000).then(() => Promise.reject(new TypeError("fetch failed")))
      : store.fetch();
  const [kv, startMs] = [new QuorumKV({ fetch }, { warn: () => {} }), Date.now()];
  let failedMs = Infinity;
  kv.get("lost").catch(() => (failedMs = Date.now() - startMs));
  const read = async (i: number) => {
    for (await pause(500 * i); Date.now() - startMs < Math.min(failedMs, 120_000);)
      await kv.get("a");
  };
  await finish(burst(8, read));
  expect(failedMs).toBeLessThan(40_000);
});

test("count and deletePrefix follow a signal that their options inherit", async () => {
  const [store, reason] = [new Store(), new Error("aborted")];
  const [kv, options] = [store.client(), Object.create({ signal: AbortSignal.abort(reason) })];
  const errors = await finish(
    burst(2, (i) => (i ? kv.count(options) : kv.deletePrefix("a", options))),
  );
  expect([errors, store.requests]).toEqual([[reason, reason], 0]);
});
