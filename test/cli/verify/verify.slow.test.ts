/** `quorumkv verify`, with stores that make mistakes. The cluster tests have the replicas, and Ctrl-C. */
import { expect, test } from "vitest";
import { RealStore } from "../../support/edge/real-store.ts";
import { app, lifetime } from "../../edge/edge-under-test.ts";
import { CliUnderTest, type Surroundings } from "../cli-under-test.ts";

type Fetch = NonNullable<Surroundings["fetch"]>;

/** Changes the requests or responses of a store. */
type Proxy = (fetch: Fetch) => Fetch;

const rootToken = "root-token-of-this-test-with-40-characters";

/** The command with a store of many namespaces, each with one replica. */
class VerifyCli extends CliUnderTest {
  readonly #stores = new Map<string, RealStore>();
  readonly #env: object;

  /** @param vars those of the Worker. */
  constructor(vars: object = {}) {
    super();
    const get = (name: string) => this.#storeOf(name.split("/")[0]!).env.REPLICA.get(name);
    const objects = { idFromName: (name: string) => name, get };
    const REPLICA = { ...objects, jurisdiction: () => objects };
    this.#env = { ...this.store.env, ...vars, REPLICA };
  }

  override readonly fetch: Fetch = async (url, init) =>
    app.fetch(new Request(url, init), this.#env, lifetime);

  override run(...[args, surroundings]: Parameters<CliUnderTest["run"]>) {
    return super.run(args, { fetch: this.fetch, ...surroundings });
  }

  verify(proxy: Proxy, ...args: readonly string[]) {
    return this.run(["verify", ...args], { fetch: proxy(this.fetch) });
  }

  #storeOf(namespace: string): RealStore {
    const store = this.#stores.get(namespace) ?? new RealStore(namespace);
    this.#stores.set(namespace, store);
    return store;
  }
}

const unchanged: Proxy = (fetch) => fetch;

const isWrite = (url: string, { method }: RequestInit = {}): boolean =>
  method === "PUT" && url.includes("/keys/");

const revisionOf = ({ headers }: Response): number => Number(headers.get("KV-Revision"));

const problem = (code: string, status: number, outcome: string): Response =>
  Response.json({ code, outcome, retryable: status !== 500, detail: code }, { status });

test("A correct store passes, and keeps nothing", async () => {
  const cli = new VerifyCli();
  const { code, stdout, stderr } = await cli.verify(unchanged);
  expect(stdout).toMatch(
    /^requests +400 in \S+ s\nhistory +linearizable\nreplicas +.* equal at entry \d+\nprice .*\n\nlatency +median +99 % +samples\n/,
  );
  expect(stdout).toMatch(
    /^watch +passed\nlock +passed\ntransfer +skipped: the namespace has one replica$/m,
  );
  for (const name of ["put", "linearizable", "session", "bounded", "any"]) {
    expect(stdout).toMatch(new RegExp(`^${name} +[\\d.]+ ms +[\\d.]+ ms +\\d{2,}$`, "m"));
  }
  expect(stdout).toMatch(/^first of isolate +[\d.]+ ms +[\d.]+ ms +1$/m);
  expect(stderr).toMatch(/^quorumkv: sending requests to the temporary namespace verify-\S+\n$/);
  expect(code).toBe(0);
  expect(await cli.output(["ns", "list"])).toBe("");
});

/** Replaces the isolate in the response to each request for a key. `nameOf` gets the number of the request. */
const withIsolates =
  (nameOf: (number: number) => string | null): Proxy =>
  (fetch) => {
    let requests = 0;
    return async (url, init) => {
      if (!url.includes("/keys/")) return fetch(url, init);
      const name = nameOf(requests++);
      const original = await fetch(url, init);
      const response = new Response(original.body, original);
      const isolate = name === null ? "" : `, isolate;desc=${name}`;
      response.headers.set("Server-Timing", `edge;dur=1, attempts;desc=1${isolate}`);
      return response;
    };
  };

test("The first request of each isolate has its own row", async () => {
  const cli = new VerifyCli();
  const threeIsolates = withIsolates((number) => `id-${Math.floor(number / 15) % 3}`);
  const text = await cli.verify(threeIsolates, "--requests", "60");
  expect(text.stdout).toMatch(/^any .*\nfirst of isolate +[\d.]+ ms +[\d.]+ ms +3\n\n/m);
  const json = await cli.verify(threeIsolates, "--requests", "60", "--json");
  expect(JSON.parse(json.stdout).latency_ms.first_of_isolate).toEqual({
    median: expect.any(Number),
    p99: expect.any(Number),
    samples: 3,
  });
  expect([text.code, json.code]).toEqual([0, 0]);
});

test("A store that names no isolates gets no row for first requests", async () => {
  const cli = new VerifyCli();
  const unnamed = withIsolates(() => null);
  expect((await cli.verify(unnamed, "--requests", "20")).stdout).not.toContain("isolate");
  const { stdout } = await cli.verify(unnamed, "--requests", "20", "--json");
  const kinds = ["put", "linearizable", "session", "bounded", "any"];
  expect(Object.keys(JSON.parse(stdout).latency_ms)).toEqual(kinds);
});

test("The replicas are compared although a request for their status is lost", async () => {
  let statusRequests = 0;
  const { stdout } = await new VerifyCli().verify(
    (fetch) => async (url, init) => {
      if (new URL(url).pathname.endsWith("/cluster") && statusRequests++ === 0)
        throw new TypeError("fetch failed");
      return fetch(url, init);
    },
    "--requests",
    "20",
    "--json",
  );
  expect(JSON.parse(stdout)).toMatchObject({ replicas: { result: "equal" } });
  expect(statusRequests).toBe(2);
});

test("The options limit the requests, and the namespace names the jurisdiction", async () => {
  const cli = new VerifyCli();
  const options = ["--requests", "20", "--json", "-n", "eu.orders"];
  const { stdout, stderr } = await cli.verify(unchanged, ...options);
  expect(stderr).toContain(" namespace eu.verify-");
  expect(JSON.parse(stdout)).toMatchObject({
    requests: 20,
    errors: {},
    history: { result: "linearizable" },
    replicas: { result: "equal", count: 1 },
    latency_ms: { put: { median: expect.any(Number) }, any: { samples: expect.any(Number) } },
  });
  const short = await cli.verify(unchanged, "--requests", "100000", "--time", "50ms", "--json");
  expect(JSON.parse(short.stdout).requests).toBeLessThan(100_000);
  for (const wrong of [
    ["--requests", "0"],
    ["--requests", "100001"],
    ["--time", "0"],
    ["--time", "2h"],
  ]) {
    expect(await cli.verify(unchanged, ...wrong), wrong.join(" ")).toMatchObject({ code: 2 });
  }
});

/** Returns a value once that was replaced at least `ageMs` ago. */
const staleRead =
  (level: string, ageMs = 0): Proxy =>
  (fetch) => {
    const old = new Map<string, Response>();
    /** Holds all responses once a value has been replaced, until it is old enough. */
    let pause: Promise<void> | null = null;
    let [pausedUrl, isOver, isDone] = ["", ageMs === 0, false];
    return async (url, init) => {
      const beganInTime = isOver;
      const response = await fetch(url, init);
      await pause;
      if (isDone || !response.ok || !url.includes(`?consistency=${level}`)) return response;
      const first = old.get(url) ?? response.clone();
      old.set(url, first);
      const isReplaced = revisionOf(response) >= revisionOf(first) + (ageMs === 0 ? 20 : 1);
      if (!isReplaced) return response;
      if (ageMs > 0 && pause === null) {
        pausedUrl = url;
        pause = new Promise((resolve) => setTimeout(resolve, ageMs));
        await pause;
        isOver = true;
      }
      isDone = beganInTime && (ageMs === 0 || url === pausedUrl);
      return isDone ? first : response;
    };
  };

/** Acknowledges some writes that change another key. Nobody could notice a single one that is replaced at once. */
const lostWrites: Proxy = (fetch) => {
  let writes = 0;
  return (url, init) =>
    fetch(isWrite(url, init) && ++writes % 10 === 0 ? url.replace(/[^/]*$/, "other") : url, init);
};

/** Acknowledges a write once with the response to another. */
const repeatedResponse: Proxy = (fetch) => {
  let [first, writes]: [Response | null, number] = [null, 0];
  return async (url, init) => {
    if (!isWrite(url, init)) return fetch(url, init);
    if (first !== null && ++writes === 20) return first;
    const response = await fetch(url, init);
    if (response.ok) first ??= response.clone();
    return response;
  };
};

test.each([
  ["a stale read", staleRead("linearizable"), /No order of the .* explains\n {2}c\d get /],
  [
    "a stale read in a session",
    staleRead("session"),
    /the consistency level session is too old:\n {2}c/,
  ],
  [
    "a read beyond its bound",
    staleRead("bounded", 2200),
    /the consistency level bounded is too old:\n {2}c/,
  ],
  ["a lost write", lostWrites, /A write was lost|No order of the operations/],
  ["a repeated response", repeatedResponse, /Revisions contradict: two writes have one/],
])("%s is a violation", async (_, proxy, reason) => {
  const cli = new VerifyCli();
  const { code, stdout } = await cli.verify(proxy);
  expect(stdout).toMatch(/^history +NOT linearizable$/m);
  expect(stdout).toMatch(reason);
  expect(code).toBe(1);
  expect(await cli.output(["ns", "list"])).toBe("");
});

test("Failed requests and lost responses are no violation", async () => {
  const cli = new VerifyCli();
  let writes = 0;
  const { code, stdout } = await cli.verify((fetch) => async (url, init) => {
    const count = isWrite(url, init) ? ++writes : 0;
    if (count > 40) return fetch(url, init);
    if (count % 10 === 1) return problem("no_leader", 503, "not_applied");
    if (count === 22) throw new Error("connection lost");
    const response = await fetch(url, init);
    if (count === 33) throw new Error("connection lost");
    return count % 10 === 5 ? problem("outcome_unknown", 500, "unknown") : response;
  });
  expect(stdout).toMatch(/^failed .*: no violation$/m);
  for (const error of [/\d+ no_leader/, /\d+ outcome_unknown/, /2 connection_failed/]) {
    expect(stdout).toMatch(error);
  }
  expect(stdout).toMatch(/^history +linearizable$/m);
  expect(code).toBe(0);
  expect(await cli.output(["ns", "list"])).toBe("");
});

test("Without any response to a request, nothing is decided", async () => {
  const options = ["--time", "300ms"];
  const { code, stdout } = await new VerifyCli().verify(
    (fetch) => async (url, init) =>
      url.includes("/keys/") ? problem("no_leader", 503, "not_applied") : fetch(url, init),
    ...options,
  );
  expect(stdout).toMatch(/^history +not decided: no request has succeeded$/m);
  expect(code).toBe(5);
});

test("If the namespace cannot be deleted, the command that deletes it is printed", async () => {
  const cli = new VerifyCli();
  const { code, stderr } = await cli.verify(
    (fetch) => async (url, init) =>
      init?.method === "DELETE" && url.includes("?confirm=")
        ? Response.json(
            { code: "misconfigured", detail: "a defect", outcome: "not_applied" },
            { status: 500 },
          )
        : fetch(url, init),
    "--requests",
    "20",
  );
  expect(code).toBe(0);
  const [, command] = /a defect\. Delete it later: quorumkv (.+)\n$/.exec(stderr)!;
  expect(command).toMatch(/^--url http:\/\/store\.test ns delete verify-\S+ --confirm verify-\S+$/);
  expect(await cli.output(["ns", "list"])).toMatch(/^verify-\S+\n$/);
  await cli.output(command!.split(" "));
  expect(await cli.output(["ns", "list"])).toBe("");
});

test.each([
  [["read", "write"], "*", "needs the admin permission"],
  [["read", "admin"], "*", "needs the write permission"],
  [["write", "admin"], "*", "needs the read permission"],
  [["read", "write", "admin"], "shop", "is not valid for the namespace verify-"],
])("A token with %j for %s is refused with the missing right", async (rights, names, missing) => {
  const cli = new VerifyCli({ KV_ROOT_TOKEN: rootToken });
  const create = ["token", "create", "--can", rights.join(), "--namespaces", names];
  const env = { QUORUMKV_TOKEN: rootToken };
  const token = (await cli.output(create, { env })).trim();
  const { code, stdout, stderr } = await cli.run(["verify", "--token", token]);
  expect([code, stdout]).toEqual([1, ""]);
  expect(stderr).toContain(missing);
  expect(stderr).toContain(
    'use a token for all namespaces ("*") with the permissions read, write and',
  );
  expect(await cli.output(["ns", "list"], { env })).toBe("");
});

test.each([
  ["read,write,admin", "skipped"],
  ["read,write,watch,admin", "passed"],
])("A token with %s passes, and the watch has %s", async (rights, result) => {
  const cli = new VerifyCli({ KV_ROOT_TOKEN: rootToken });
  const create = ["token", "create", "--can", rights, "--namespaces", "*"];
  const token = (await cli.output(create, { env: { QUORUMKV_TOKEN: rootToken } })).trim();
  const { code, stdout } = await cli.run([
    "verify",
    "--requests",
    "20",
    "--json",
    "--token",
    token,
  ]);
  expect(code).toBe(0);
  expect(JSON.parse(stdout)).toMatchObject({
    watch: { result },
    lock: { result: "passed" },
  });
});

test("The Worker names its isolate only in a temporary namespace", async () => {
  const cli = new VerifyCli();
  const timingOf = async (namespace: string) => {
    const init = { method: "PUT", body: "1", headers: { "KV-Request-Id": crypto.randomUUID() } };
    const { headers } = await cli.fetch(`http://store.test/v1/ns/${namespace}/keys/a`, init);
    return headers.get("Server-Timing")!.replace(/^edge;dur=.*attempts;desc=\d+/, "");
  };
  const first = await timingOf(`verify-${crypto.randomUUID()}`);
  expect(first).toMatch(/^, isolate;desc=[\w-]+$/);
  expect(await timingOf(`verify-${crypto.randomUUID()}`)).toBe(first);
  expect(await timingOf("verify-orders")).toBe("");
});
