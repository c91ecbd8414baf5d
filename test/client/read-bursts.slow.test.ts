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
