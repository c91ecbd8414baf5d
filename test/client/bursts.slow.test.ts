/** The rules by which parallel calls wait for each other. test/service/load/bursts.slow.test.ts has the real store. */
import { expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { pause } from "../../src/client/time.ts";
import { burst } from "../support/clients/burst.ts";
import { jsonResult } from "./store-response.ts";
import { onVirtualTime, pass } from "./virtual-time.ts";

onVirtualTime();

const large = new Uint8Array(100_000);
const refusal = { code: "overloaded", outcome: "not_applied", retryable: true, detail: "busy" };

/** A namespace that admits a limited number of requests. */
class Tenant {
  limit = 256;
  latencyMs = 200;
  travelMs = (_request: number) => 0;
  requests = 0;
  served = 0;
  #open = 0;

  async respond() {
    const travelMs = this.travelMs(this.requests++);
    if (travelMs === Infinity) await new Promise(() => {});
    if (travelMs > 0) await pause(travelMs);
    if (this.#open >= this.limit)
      return Response.json(refusal, { status: 503, headers: { "Retry-After": "1" } });
    this.#open++;
    await pause(this.latencyMs);
    this.#open--;
    return jsonResult({ revision: ++this.served });
  }
}

/** As in a Worker, all bindings have the same `fetch`, and a client cannot see their namespace. */
function createIsolate() {
  function fetch(this: { tenant: Tenant }) {
    return this.tenant.respond();
  }
  const connect = (tenant: Tenant, options: object = {}) =>
    new QuorumKV({ tenant, fetch } as never, { timeout: "5s", warn: () => {}, ...options });
  return { connect, tenant: new Tenant(), other: new Tenant() };
}

async function puts(
  count: number,
  kv: QuorumKV | (() => QuorumKV),
  value: string | Uint8Array = "1",
) {
  const startMs = Date.now();
  const errors = await burst(count, (i) =>
    (kv instanceof QuorumKV ? kv : kv()).put(`k${i}`, value),
  );
  return { errors, ms: Date.now() - startMs };
}

const finish = <Result>(work: Promise<Result>) => pass().then(() => work);

test.each([
  [1000, "small", "1"],
  [100, "large", large],
])("%i %s writes that the store admits do not wait", async (count, _, value) => {
  const { connect, tenant } = createIsolate();
  tenant.limit = Infinity;
  expect(await finish(puts(count, connect(tenant), value))).toEqual({ errors: [], ms: 200 });
});

test.each([1, 10, 600])("Each refused request of %i bindings is sent once more", async (count) => {
  const { connect, tenant } = createIsolate();
  const clients = Array.from({ length: count }, () => connect(tenant));
  expect(await finish(burst(600, (i) => clients[i % count]!.put("a", "1")))).toEqual([]);
  expect(tenant.requests).toBe(600 + (600 - 256));
});

test("Two overlapping bursts succeed, and so does a single call during them", async () => {
  const { connect, tenant } = createIsolate();
  const bursts = [500, 500, 1].map((count, i) =>
    pause(10 * i).then(() => puts(count, connect(tenant))),
  );
  expect((await finish(Promise.all(bursts))).flatMap(({ errors }) => errors)).toEqual([]);
});

test("A burst succeeds if its first requests arrive last", async () => {
  const { connect, tenant } = createIsolate();
  tenant.travelMs = (request) => (request < 100 ? 50 : 0);
  expect((await finish(puts(500, connect(tenant)))).errors).toEqual([]);
});

test("A burst waits for a store that needs seconds", async () => {
  const { connect, tenant } = createIsolate();
  tenant.latencyMs = 3000;
  expect((await finish(puts(400, connect(tenant, { timeout: "10s" })))).errors).toEqual([]);
});

test.each([
  ["small", "1"],
  ["large", large],
])(
  "A burst of %s writes that cannot finish ends in time, with known outcomes and a remedy",
  async (_, value) => {
    const { connect, tenant } = createIsolate();
    tenant.latencyMs = 700;
    const { errors, ms } = await finish(puts(700, connect(tenant, { timeout: "2s" }), value));
    expect(ms).toBeLessThan(2000);
    expect(errors).toHaveLength(700 - tenant.served);
    const kinds = new Set(
      errors.map(({ code, outcome, retryable }) => `${code} ${outcome} ${retryable}`),
    );
    expect([...kinds]).toEqual(["overloaded not_applied true"]);
    expect(errors[0]!.message).toMatch(/start fewer at once.*txn\(\).*raise the timeout/);
  },
);

test.each([
  [0, 0],
  [3000, 20],
])("With retryMs %i, a store that refuses everything gets %i retries", async (retryMs, retries) => {
  const { connect, tenant } = createIsolate();
  tenant.limit = 0;
  // The waiting requests take half of the budget before a retry is refused. Their second retries take the rest.
  tenant.travelMs = (request) => (request < 300 ? 0 : 150);
  const { errors, ms } = await finish(puts(300, connect(tenant, { timeout: Infinity, retryMs })));
  expect([errors.length, tenant.requests, ms]).toEqual([300, 300 + retries, retryMs]);
});

test("New large writes do not keep earlier ones waiting", async () => {
  const { connect, tenant } = createIsolate();
  const [kv, value, endMs] = [connect(tenant), new Uint8Array(1e6), Date.now() + 6000];
  const upload = async () => {
    while (Date.now() < endMs) await kv.put("a", value);
  };
  expect(await finish(burst(40, upload))).toEqual([]);
});

test("A signal ends the waiting calls, which are then never sent", async () => {
  const { connect, tenant } = createIsolate();
  const [kv, controller] = [connect(tenant), new AbortController()];
  const sent = pause(100).then(() => {
    controller.abort();
    return tenant.requests;
  });
  const errors = await finish(burst(300, () => kv.put("a", large, { signal: controller.signal })));
  expect([errors.length, tenant.requests]).toEqual([300, await sent]);
  expect(tenant.requests).toBeLessThan(300);
});

test.each([
  [1, "large", large],
  [300, "large", large],
  [600, "small", "1"],
])("%i %s writes take no longer during the outage of another tenant", async (count, _, value) => {
  const { connect, tenant, other } = createIsolate();
  const alone = await finish(puts(count, connect(tenant), value));
  other.travelMs = () => Infinity;
  void puts(200, connect(other), large);
  expect(await finish(puts(count, connect(tenant), value))).toEqual({ errors: [], ms: alone.ms });
});

test("A burst does not wait for the burst of another tenant", async () => {
  const { connect, tenant, other } = createIsolate();
  other.latencyMs = 900;
  void puts(800, connect(other, { timeout: "2s" }));
  expect((await finish(puts(600, connect(tenant, { timeout: "2s" })))).errors).toEqual([]);
});

test("A refused call keeps its ordinary retry during the outage of another tenant", async () => {
  const { connect, tenant, other } = createIsolate();
  other.travelMs = () => Infinity;
  void puts(300, connect(other));
  tenant.limit = 0;
  setTimeout(() => (tenant.limit = 10), 500);
  expect((await finish(puts(10, connect(tenant, { timeout: "2s" })))).errors).toEqual([]);
});

test.each([
  [1, "large", large, 500],
  [200, "large", large, 2000],
  [600, "small", "1", 2000],
])("%i %s writes pass earlier requests that never end", async (count, _, value, maxMs) => {
  const { connect, tenant } = createIsolate();
  const kv = connect(tenant, { timeout: "7s" });
  tenant.travelMs = (request) => (request < 130 ? Infinity : 0);
  void puts(130, kv, large);
  const { errors, ms } = await finish(pause(3500).then(() => puts(count, kv, value)));
  expect(errors).toEqual([]);
  expect(ms).toBeLessThan(maxMs);
});

test("A large write passes requests that never end and fill the highest limit", async () => {
  const { connect, tenant } = createIsolate();
  const kv = connect(tenant, { timeout: "7s" });
  tenant.travelMs = (request) => (request < 200 ? Infinity : 0);
  void puts(200, kv, large);
  const { errors, ms } = await finish(pause(3500).then(() => puts(1, kv, large)));
  expect(errors).toEqual([]);
  expect(ms).toBeLessThan(500);
});

test("A waiting burst leaves the retry budget to another tenant", async () => {
  const { connect, tenant, other } = createIsolate();
  other.latencyMs = 4500;
  void puts(600, connect(other));
  const kv = connect(tenant);
  tenant.latencyMs = 10;
  const steady = burst(100, async (i) => {
    await pause(1600 + 20 * i);
    tenant.limit = [60, 80, 99].includes(i) ? 0 : 256;
    setTimeout(() => (tenant.limit = 256), 5);
    await kv.put("a", "1");
  });
  expect([await finish(steady), tenant.requests]).toEqual([[], 103]);
});

test("A refused call keeps its ordinary retry after a cancelled burst", async () => {
  const { connect, tenant } = createIsolate();
  const kv = connect(tenant, { timeout: "2s" });
  tenant.travelMs = (request) => (request < 250 ? Infinity : 0);
  void burst(250, () => kv.put("a", "1", { timeout: "7s" }));
  tenant.limit = 0;
  setTimeout(() => (tenant.limit = 10), 3500);
  expect((await finish(pause(3000).then(() => puts(1, kv)))).errors).toEqual([]);
});

test("14 MB of large writes reach a store with a cold start within 2 s", async () => {
  const { connect, tenant } = createIsolate();
  tenant.latencyMs = 1100;
  const kv = connect(tenant, { timeout: "2s" });
  expect((await finish(puts(200, kv, new Uint8Array(70_000)))).errors).toEqual([]);
});

test("A request that is refused again after its wait names the remedy", async () => {
  const { tenant } = createIsolate();
  const options = { fetch: () => tenant.respond(), timeout: "5s", warn: () => {} } as const;
  setTimeout(() => (tenant.limit = 0), 100);
  const { errors } = await finish(puts(300, new QuorumKV("http://refusing.test", options)));
  const refusals = errors.filter(({ code }) => code === "overloaded");
  expect(refusals.length).toBeGreaterThan(20);
  for (const { message } of refusals) expect(message).toMatch(/start fewer at once/);
});
