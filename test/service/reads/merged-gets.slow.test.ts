/** Parallel gets share requests, and each ends as it would alone. test/cluster/merged-gets.cluster.test.ts has real bindings. */
import { expect, test } from "vitest";
import { QuorumKV, type QuorumKVError, type QuorumKVOptions } from "../../../src/client/index.ts";
import { burst } from "../../support/clients/burst.ts";
import { createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import type { World } from "../../world/world.ts";

let stores = 0;

/** A client behind a proxy that records its requests and can respond instead of the store. */
class Proxied {
  /** The method, the path below the namespace, and the consistency level of each request. */
  requests: string[] = [];
  signals: AbortSignal[] = [];
  intercept: (method: string) => Response | Promise<Response> | undefined = () => undefined;
  readonly kv: QuorumKV;
  readonly #world: World;

  constructor(world: World, options: Partial<QuorumKVOptions> = {}) {
    this.#world = world;
    const usual = { namespace: "shop", token: rootToken, timeout: "5s", warn: () => {} };
    this.kv = new QuorumKV(`https://merged-${stores++}.example`, {
      ...usual,
      fetch: this.fetch,
      mergeGets: true,
      ...options,
    });
  }

  readonly fetch = async (url: string, init: RequestInit = {}): Promise<Response> => {
    const { pathname, search, searchParams } = new URL(url);
    const level = searchParams.get("consistency") ?? "";
    this.requests.push(`${init.method} ${pathname.replace("/v1/ns/shop", "")} ${level}`.trim());
    this.signals.push(init.signal!);
    return (
      this.intercept(init.method!) ??
      this.#world.fetch("enam", "", pathname + search, { ...init, signal: null })
    );
  };

  takeRequests(): string[] {
    return this.requests.splice(0);
  }
}

const withClient = (work: (client: Proxied, world: World) => Promise<void>) =>
  withAccessControl((world) => work(new Proxied(world), world));

const times = <Item>(count: number, make: (i: number) => Item): Item[] =>
  Array.from({ length: count }, (_, i) => make(i));

const getAll = (kv: QuorumKV, count = 5, options = {}) =>
  Promise.all(times(count, () => kv.get("a", options)));

const codeOf = (call: Promise<unknown>) =>
  call.catch((error: unknown) => (error as QuorumKVError).code);

const [merged, alone] = ["POST /get", "GET /keys/a"];

const hang = () => new Promise<never>(() => {});

const problem = (code: string, status: number, retryable = false): Response =>
  Response.json({ code, outcome: "not_applied", retryable, detail: "refused" }, { status });

test("1,000 gets take 8 requests", () =>
  withClient(async (client) => {
    const { kv } = client;
    await Promise.all([0, 127, 128, 999].map((i) => kv.put(`k${i}`, `v${i}`)));
    client.takeRequests();
    const values = await Promise.all(times(1000, (i) => kv.get(`k${i}`)));
    expect(values).toEqual(times(1000, (i) => ([0, 127, 128, 999].includes(i) ? `v${i}` : null)));
    expect(client.requests).toEqual(times(8, () => merged));
  }));

test.for([
  [1, [alone]],
  [4, times(4, () => alone)],
  [5, [merged]],
] as const)("%i gets leave after one microtask", ([count, requests]) =>
  withClient(async (client) => {
    const values = getAll(client.kv, count);
    await Promise.resolve();
    expect(client.requests).toEqual(requests);
    await values;
    expect(client.requests).toEqual(requests);
  }),
);

test("A few gets and writes leave in the order of their calls", () =>
  withClient(async ({ kv, requests }) => {
    await Promise.all([kv.get("a"), kv.delete("a"), kv.get("a"), kv.put("a", "2")]);
    expect(requests.slice(0, 4)).toEqual([alone, "DELETE /keys/a", alone, "PUT /keys/a"]);
  }));

test("Other reads do not overtake a write that waits for a get", () =>
  withClient(async ({ kv, requests }) => {
    await Promise.all([kv.get("a"), kv.delete("a"), kv.list(), kv.get(["a"])]);
    expect(requests).toEqual([alone, "DELETE /keys/a", "GET /keys", merged]);
  }));

test("A get does not join a request that has left before its call", () =>
  withClient(async ({ kv, requests }) => {
    const first = getAll(kv);
    await Promise.resolve();
    await Promise.all([first, kv.get("a")]);
    expect(requests).toEqual([merged, alone]);
  }));

test("Each get has the entry that it has alone, in its own type", () =>
  withClient(async (client) => {
    const { kv } = client;
    const attributes = { metadata: { é: 1 }, ttl: 600.5, contentType: "a/b" };
    await kv.put("bytes", new Uint8Array([0, 255]), attributes);
    await kv.put("mark", "\uFEFF1", { lease: await kv.lease({ ttl: 600 }) });
    await kv.put("id", "{}", { metadataJson: '{"id":12345678901234567890}' });
    await kv.put("empty", "");
    const reads = ["bytes", "mark", "id", "empty", "none", "__proto__", "a"].flatMap((key) =>
      (["text", "json", "arrayBuffer"] as "text"[]).flatMap((type) => [
        () => kv.entry(key, type).catch(String),
        () => kv.getWithMetadata(key, type).catch(String),
      ]),
    );
    const expected = [];
    for (const read of reads) expected.push(await read());
    client.takeRequests();
    expect(await Promise.all(reads.map((read) => read()))).toStrictEqual(expected);
    expect(client.requests).toEqual([merged]);
  }));

test("Gets of one key share no bytes and no objects", () =>
  withClient(async ({ kv }) => {
    await kv.put("a", new Uint8Array([255]), { metadata: {} });
    const entries = await Promise.all(times(5, () => kv.entry("a", "arrayBuffer")));
    expect(new Set(entries.flatMap((entry) => [entry!.value, entry!.metadata])).size).toBe(10);
  }));

test("Large values are read alone, so that they do not delay the small ones", () =>
  withClient(async (client) => {
    const sizes = [200_000, 600_000, 1_200_000, 100_000, 1];
    for (const [i, size] of sizes.entries()) await client.kv.put(`k${i}`, "x".repeat(size));
    client.takeRequests();
    const values = await Promise.all(sizes.map((_, i) => client.kv.get(`k${i}`)));
    expect(values.map((value) => value!.length)).toEqual(sizes);
    expect(client.requests).toEqual([merged, "GET /keys/k0", "GET /keys/k1", "GET /keys/k2"]);
  }));

test("Only gets with the same consistency level and timeout share a request", () =>
  withClient(async ({ kv, requests }) => {
    const options = [{}, { consistency: "any" }, { timeout: "1s" }];
    await Promise.all([...options.map((each) => getAll(kv, 5, each)), getAll(kv.session())]);
    expect(requests).toEqual([merged, `${merged} any`, merged, `${merged} session`]);
  }));

test("Merged gets advance the bookmark, and a session reads its own writes", () =>
  withClient(async ({ kv }) => {
    await getAll(kv);
    expect(kv.bookmark).not.toBeNull();
    const session = kv.session();
    await session.put("a", "2");
    expect(await getAll(session)).toEqual(times(5, () => "2"));
  }));

test.for<[string, (kv: QuorumKV) => Promise<unknown>]>([
  ["streams", (kv) => kv.get("a", "stream").then((value) => new Response(value).text())],
  ["a cached client", (kv) => kv.cached("1m").get("a")],
  ["bounded reads", (kv) => kv.get("a", { consistency: "bounded", maxStaleness: "1m" })],
  ["an earlier state", (kv) => kv.get("a", { revision: 1 })],
])("The gets of %s leave alone", ([, get]) =>
  withClient(async ({ kv, requests }) => {
    expect(await Promise.all(times(5, () => get(kv)))).toEqual(times(5, () => "1"));
    expect(requests.map((each) => each.slice(0, 3))).toEqual(times(5, () => "GET"));
  }),
);

test.for([
  ["b", "forbidden"],
  ["a/../b", "bad_key"],
  ["a".repeat(2049), "key_too_long"],
  ["a\uD800", "bad_key"],
  [7 as never, "bad_key"],
] as const)("A bad key fails alone, and later gets still share a request (%#)", ([key, code]) =>
  withAccessControl(async (world) => {
    const { token } = await createToken(world, { prefixes: ["a"] });
    const client = new Proxied(world, { token });
    const results = await Promise.all([codeOf(client.kv.get(key)), getAll(client.kv)]);
    expect(results).toEqual([code, times(5, () => "1")]);
    client.takeRequests();
    await getAll(client.kv);
    expect(client.requests).toEqual([merged]);
  }),
);

test.for<[string, () => Response]>([
  ["a proxy with 403", () => new Response("no", { status: 403 })],
  ["a proxy with 405", () => new Response("no", { status: 405 })],
  ["a proxy with 501", () => new Response("no", { status: 501 })],
  ["a login page", () => new Response("<title>Log in</title>")],
  ["a store without the route", () => problem("route_not_found", 404)],
])("After the refusal of %s, gets leave alone for a minute", ([, refuse]) =>
  withClient(async (client, world) => {
    client.intercept = (method) => (method === "POST" ? refuse() : undefined);
    for (const [pauseMs, first] of [
      [0, [merged]],
      [50_000, []],
      [10_000, [merged]],
    ] as const) {
      await world.pause(pauseMs);
      expect(await getAll(client.kv)).toEqual(times(5, () => "1"));
      expect(client.takeRequests()).toEqual([...first, ...times(5, () => alone)]);
    }
  }),
);

test.for<[string, Proxied["intercept"], number]>([
  ["a wrong token", () => problem("unauthorized", 401), 1],
  ["a missing namespace", () => problem("namespace_not_found", 404), 1],
  ["a wrong configuration", () => problem("misconfigured", 500), 1],
  ["too many subrequests", () => Promise.reject(new Error("Too many subrequests.")), 1],
  ["a rate limit", () => problem("rate_limited", 429, true), 10],
  ["an outage", () => problem("no_leader", 503, true), 10],
  ["a hanging store", hang, 1],
])("After %s, each get has the error of a lone get, in the same time", ([, intercept, most]) =>
  withClient(async (client) => {
    client.intercept = intercept;
    const [lone] = await burst(1, () => client.kv.get("a"));
    client.takeRequests();
    const startMs = Date.now();
    const errors = await burst(100, (i) => client.kv.get(`k${i}`));
    expect(Date.now() - startMs).toBeLessThanOrEqual(most === 1 && intercept !== hang ? 0 : 5000);
    expect(new Set(errors).size).toBe(100);
    for (const error of errors) expect([error, error.cause]).toEqual([lone, lone!.cause]);
    expect(new Set(client.requests)).toEqual(new Set([merged]));
    expect(client.requests.length).toBeLessThanOrEqual(most);
  }),
);

test("A timeout during a retry names the failure of the merged request", () =>
  withClient(async (client) => {
    client.intercept = () =>
      client.requests.length > 1 ? hang() : problem("no_leader", 503, true);
    const errors = await burst(5, () => client.kv.get("a"));
    expect(errors).toMatchObject(times(5, () => ({ code: "timeout", cause: { status: 503 } })));
  }));

test("An update retries its read for its whole timeout, also among gets without a timeout", () =>
  withAccessControl(async (world) => {
    const client = new Proxied(world, { timeout: Infinity });
    const endMs = Date.now() + 20_000;
    client.intercept = () => (Date.now() < endMs ? problem("no_leader", 503, true) : undefined);
    const gets = codeOf(getAll(client.kv, 5, { consistency: "linearizable" }));
    await client.kv.update("a", () => "2", { timeout: "60s" });
    expect([await gets, await client.kv.get("a")]).toEqual(["no_leader", "2"]);
  }));

test("A signal ends only its own get", () =>
  withClient(async ({ kv, requests, signals }) => {
    const controller = new AbortController();
    const ended = [AbortSignal.abort("before"), controller.signal].map((signal) =>
      kv.get("a", { signal }).catch(String),
    );
    const others = getAll(kv, 4);
    await Promise.resolve();
    controller.abort("during");
    expect(await Promise.all([...ended, others])).toEqual([
      "before",
      "during",
      times(4, () => "1"),
    ]);
    expect([requests, signals[0]!.aborted]).toEqual([[merged], false]);
  }));

test("A merged request ends with its last get, and is not retried", () =>
  withClient(async (client, world) => {
    client.intercept = () => problem("no_leader", 503, true);
    const controller = new AbortController();
    const errors = burst(5, () => client.kv.get("a", { signal: controller.signal }));
    await world.pause(1);
    controller.abort("ended");
    expect(await errors).toEqual(times(5, () => "ended"));
    await world.pause(5000);
    expect([client.requests, client.signals[0]!.aborted]).toEqual([[merged], true]);
  }));

test("Gets that have aborted before their turn ends are not sent", () =>
  withClient(async ({ kv, requests }) => {
    await burst(5, () => kv.get("a", { signal: AbortSignal.abort() }));
    expect(requests).toEqual([]);
  }));

test("Merged gets survive the death of the leader", () =>
  withClient(async ({ kv }, world) => {
    world.strike("1", "dead");
    expect(await getAll(kv, 100)).toEqual(times(100, () => "1"));
  }));
