// @module-tag long
/** Runs the Workers of the guides in workerd, with access control as in production. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { withRetries } from "../support/clients/retrying-fetch.ts";
import { run } from "../support/manual/run-examples.ts";
import { codeBelow, workerExamples } from "../support/manual/worker-examples.ts";

const source = join(import.meta.dirname, "../../src");
const KV_ROOT_TOKEN = "t".repeat(32);
const KV_TOKEN_KEYS = "k".repeat(32);
const headers = { Authorization: `Bearer ${KV_ROOT_TOKEN}` };

const login = { Cookie: "session=ann" };

/** One Worker with all examples that contain a store, since each would have replicas of its own. */
const combined = `
  import { QuorumKV } from "quorumkv";
  import index from "example:index.ts";
  import api from "example:api.ts";
  import live from "example:live.ts";
  import { currentStock } from "example:stock.ts";
  import { storeOf } from "example:tenant.ts";
  import { createWatchToken } from "example:token.ts";
  export { Replica, Store } from "quorumkv/worker";
  const probe = {
    async fetch(request, env, ctx) {
      const text = new URL(request.url).searchParams.get("props");
      const store = text === null ? ctx.exports.Store : ctx.exports.Store({ props: JSON.parse(text) });
      return new Response(await new QuorumKV(store).put("a", "1").then(() => "ok", (error) => error.message));
    },
  };
  const stock = { fetch: (request, env, ctx) => currentStock(ctx) };
  const token = { fetch: async (request, env) => new Response(await createWatchToken(env.KV_TOKEN_KEYS)) };
  const tenant = {
    async fetch(request, env, ctx) {
      const other = new URL(request.url).searchParams.get("namespace");
      const kv = other === null ? storeOf("acme", ctx) : storeOf("acme", ctx).namespace(other);
      return new Response(await kv.put("plan", "pro").then(() => "ok", (error) => error.code));
    },
  };
  const methods = new Set();
  const method = {
    fetch(request, env, ctx) {
      methods.add(ctx.exports.Store({ props: { namespace: "default" } }).fetch);
      return new Response(String(methods.size));
    },
  };
  const examples = { method, index, localhost: api, live, probe, stock, token, tenant };
  export default { fetch: (request, env, ctx) => examples[new URL(request.url).hostname].fetch(request, env, ctx) };`;

/** The live page's list, with the change for polling. */
const polled = `
  ${workerExamples.get("stock.ts")!.replace("kv.list", 'kv.cached("5s").list')}
  export { Replica, Store } from "quorumkv/worker";
  export default {
    async fetch(request, env, ctx) {
      if (request.method === "GET") return currentStock(ctx);
      const kv = new QuorumKV(ctx.exports.Store({ props: { namespace: "default" } }), { timeout: "1m" });
      return Response.json(await kv.put("stock/gig", await request.text()));
    },
  };`;

async function bundle(contents: string, worker = "worker.ts") {
  const { outputFiles } = await build({
    stdin: { contents, loader: "ts" },
    bundle: true,
    write: false,
    format: "esm",
    external: ["cloudflare:*"],
    plugins: [
      {
        name: "examples",
        setup(plugin) {
          plugin.onResolve({ filter: /^quorumkv/ }, ({ path }) => ({
            path: join(source, path === "quorumkv" ? "client/index.ts" : `package/${worker}`),
          }));
          plugin.onResolve({ filter: /^example:/ }, ({ path }) => ({ path, namespace: "docs" }));
          plugin.onLoad({ filter: /./, namespace: "docs" }, ({ path }) => ({
            contents: workerExamples.get(path.slice("example:".length))!,
            loader: "ts",
            resolveDir: source,
          }));
        },
      },
    ],
  });
  return [{ type: "ESModule", path: "worker.mjs", contents: outputFiles[0]!.text }] as const;
}

let miniflare: Miniflare;
let folder: string;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "quorumkv-examples-"));
  const store = {
    compatibilityDate,
    compatibilityFlags: ["enable_request_signal"],
    bindings: { KV_ROOT_TOKEN, KV_TOKEN_KEYS },
    durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
  };
  const inlineTable = /^props = (.*)$/m.exec(workerExamples.get("cart.toml")!)![1]!;
  const props = JSON.parse(inlineTable.replaceAll(/(\w+) =/g, '"$1":'));
  const cart = {
    name: "cart",
    routes: ["cart/*"],
    compatibilityDate,
    modules: await bundle(workerExamples.get("cart.ts")!),
    serviceBindings: { KV: { name: "my-worker", entrypoint: "Store", props } },
  };
  const dev = { name: "dev", routes: ["localhost/dev/*"] };
  // Vite's development server passes each request a copy of the environment.
  const devApi = workerExamples
    .get("api.ts")!
    .replaceAll("/kv", "/dev")
    .replace("store.fetch(request, env,", "store.fetch(request, { ...env },");
  miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      resourcePersistencePath: folder,
      handleStructuredLogs: () => {},
      workers: [
        { ...store, name: "my-worker", modules: await bundle(combined) },
        { ...store, ...dev, modules: await bundle(devApi, "dev-worker.ts") },
        cart,
        { ...store, name: "polled", routes: ["polled/*"], modules: await bundle(polled) },
      ],
    } as never),
  );
});

afterAll(async () => {
  await miniflare.dispose();
  rmSync(folder, { recursive: true });
});

const dispatch = withRetries((url, init) => miniflare.dispatchFetch(url, init as never) as never);
const send = (url: string, init?: object) => dispatch(`http://${url}`, init);
const textOf = async (url: string, init?: object) => (await send(url, init)).text();

async function statusOf(url: string, init?: object): Promise<number> {
  const response = await send(url, init);
  await response.text();
  return response.status;
}

const put = async (url: string, body = "1"): Promise<void> =>
  expect(await statusOf(url, { method: "PUT", headers, body })).toBeLessThan(300);

test("a Worker uses its own store", async () => {
  // The examples cannot retry a first write that times out.
  await expect.poll(() => textOf("index/")).toBe("world");
});

test("another Worker creates the namespace of its binding", async () => {
  await expect.poll(() => textOf("cart/")).toBe('{"items":3}');
  expect(await textOf("localhost/kv/v1/ns/shop/keys/cart/42", { headers })).toBe('{"items":3}');
});

test("the HTTP API needs the token, and has no faults", async () => {
  expect(await statusOf("localhost/kv/v1/ns/default/keys")).toBe(401);
  expect(await statusOf("localhost/kv/_local", { headers })).toBe(404);
});

test("missing and empty props grant nothing, and an empty prefix everything", async () => {
  expect(await textOf("probe/")).toContain("needs props with at least one field");
  expect(await textOf("probe/?props={}")).toContain("needs props with at least one field");
  expect(await textOf('probe/?props={"prefix":""}')).toBe("ok");
});

/** Reads events until the stream has this text. */
async function readEvents(url: string, until: string, init?: object): Promise<string> {
  let text = "";
  for await (const chunk of (await send(url, init)).body!) {
    text += Buffer.from(chunk).toString();
    if (text.includes(until)) break;
  }
  return text;
}

test("the live page gets its keys without a token, and resumes after its last event", async () => {
  for (const key of ["sessions/ann", "stock/a", "secret", "stock/b"])
    await put(`localhost/kv/v1/ns/default/keys/${key}`);
  const all = await readEvents("live/events?from=0", "stock/b", { headers: login });
  expect(all.match(/(?<="key":")[^"]+/g)).toContain("stock/a");
  expect(all).not.toContain("secret");
  const lastId = /data: .*stock\/a.*\nid: (\d+)\n\n(?![^]*stock\/a)/.exec(all)![1];
  const rest = await readEvents("live/events?from=0", "stock/b", {
    headers: { ...login, "Last-Event-ID": lastId },
  });
  expect(rest).toContain("stock/b");
  expect(rest).not.toContain("stock/a");
});

test("a logout ends the watch of the live page before its next change", async () => {
  const keys = "localhost/kv/v1/ns/default/keys";
  const cookie = { headers: { Cookie: "theme=dark; session=bob" } };
  await put(`${keys}/sessions/bob`);
  await put(`${keys}/stock/before`);
  const chunks = (await send("live/events?from=0", cookie)).body!.pipeThrough(
    new TextDecoderStream(),
  );
  let text = "";
  for await (const chunk of chunks) {
    const wasLoggedIn = !text.includes("stock/before");
    text += chunk;
    expect(text).not.toContain("stock/after");
    if (!wasLoggedIn || !text.includes("stock/before")) continue;
    await statusOf(`${keys}/sessions/bob`, { method: "DELETE", headers });
    await put(`${keys}/stock/after`);
  }
  expect(text).toContain("stock/before");
  expect(await statusOf("live/events", cookie)).toBe(401);
  for (const key of ["before", "after"])
    await statusOf(`${keys}/stock/${key}`, { method: "DELETE", headers });
});

test("the script of the live page shows the current values, and then each change", async () => {
  const keys = "localhost/kv/v1/ns/default/keys";
  await put(`${keys}/sessions/ann`);
  await put(`${keys}/stock/gig`, "20");
  const shown = new Map<string, string | null>();
  const listeners = new Map<string, (event: { data: string }) => void>();
  let watched = "";
  const browser = {
    fetch: (path: string) => send(`stock${path}`),
    show: (key: string, value: string | null) => shown.set(key, value),
    showAll: (items: { key: string; value: string }[]) =>
      items.forEach(({ key, value }) => shown.set(key, value)),
    EventSource: function (path: string) {
      watched = path;
      return { addEventListener: listeners.set.bind(listeners) };
    },
  };
  const AsyncFunction = Object.getPrototypeOf(async () => {}).constructor as FunctionConstructor;
  const script = workerExamples.get("page.js")!;
  await AsyncFunction(...Object.keys(browser), script)(...Object.values(browser));
  expect(shown.get("stock/gig")).toBe("20");

  shown.clear();
  await statusOf(`${keys}/stock/gig`, { method: "DELETE", headers });
  await put(`${keys}/stock/play`, "19");
  const events = await readEvents(`live${watched}`, '"value":"19"}\n', { headers: login });
  for (const [, type, data] of events.matchAll(/^event: (\w+)\ndata: (.*)$/gm))
    listeners.get(type!)?.({ data: data! });
  expect(Object.fromEntries(shown)).toEqual({ "stock/gig": null, "stock/play": "19" });
});

test("the live page loads a stock that needs several pages", async () => {
  const keys = "localhost/kv/v1/ns/default/keys";
  const names = ["stock/large-1", "stock/large-2", "stock/large-3"];
  for (const name of names) await put(`${keys}/${name}`, "x".repeat(600_000));
  const { items } = JSON.parse(await textOf("stock/")) as { items: { key: string }[] };
  for (const name of names) await statusOf(`${keys}/${name}`, { method: "DELETE", headers });
  expect(items.map(({ key }) => key).filter((key) => names.includes(key))).toEqual(names);
});

test("the live page polls during an outage, and then watches again", async () => {
  const sources: Source[] = [];
  class Source extends EventTarget {
    static readonly CLOSED = 2;
    readyState = 0;
    constructor() {
      super();
      sources.push(this);
    }
  }
  const timers: (() => Promise<void>)[] = [];
  const failures = [() => Promise.resolve(new Response(null, { status: 503 }))];
  let shown: unknown;
  await put("polled/", "21");
  await run(codeBelow("watches-and-logs.md", "Update the page"), {
    EventSource: Source,
    console: { error: () => {} },
    setTimeout: (poll: () => Promise<void>) => timers.push(poll),
    fetch: (path: string) => failures.shift()?.() ?? send(`polled${path}`),
    showAll: (items: unknown) => (shown = items),
  });
  expect(sources).toEqual([]);
  await timers.shift()!();

  sources[0]!.dispatchEvent(new Event("error"));
  expect(timers).toEqual([]);
  sources[0]!.readyState = Source.CLOSED;
  sources[0]!.dispatchEvent(new Event("error"));
  failures.push(() => Promise.reject(new TypeError("offline")));
  await timers.shift()!();
  for (const value of ["20", "19"]) {
    await put("polled/", value);
    await timers.shift()!();
    expect(shown).toEqual([{ key: "stock/gig", value }]);
  }
  expect(sources).toHaveLength(1);

  for (let polls = 0; polls < 12; polls++) await timers.shift()?.();
  expect(sources).toHaveLength(2);
  expect(timers).toEqual([]);
});

test("the access token for a browser watches its prefix, and nothing else", async () => {
  const namespace = "localhost/kv/v1/ns/default";
  await put(`${namespace}/keys/stock/direct`);
  const token = await textOf("token/");
  const watch = `${namespace}/watch?from=0&token=${token}`;
  expect(await readEvents(`${watch}&prefix=stock/`, "stock/direct")).toContain("stock/direct");
  expect(await statusOf(`${watch}&prefix=secret`)).toBe(403);
  const init = { method: "PUT", headers: { Authorization: `Bearer ${token}` }, body: "0" };
  expect(await statusOf(`${namespace}/keys/stock/direct`, init)).toBe(403);
});

test("the client of a tenant creates only its own namespace, and not after its deletion", async () => {
  const namespace = "localhost/kv/v1/ns/tenant-acme";
  await expect.poll(() => textOf("tenant/")).toBe("ok");
  expect(await textOf(`${namespace}/keys/plan`, { headers })).toBe("pro");
  expect(await textOf("tenant/?namespace=tenant-other")).toBe("forbidden");
  await statusOf(`${namespace}?confirm=tenant-acme`, { method: "DELETE", headers });
  expect(await textOf("tenant/")).toBe("namespace_not_found");
});

test("a jurisdiction is an error that names quorumkv/dev-worker, where it works", async () => {
  const init = { method: "PUT", headers, body: "1" };
  expect(await textOf("localhost/kv/v1/ns/eu.orders/keys/a", init)).toContain("dev-worker");
  await put("localhost/dev/v1/ns/eu.orders/keys/a");
});

test("with quorumkv/dev-worker, a repeated bounded read comes from memory", async () => {
  const url = "localhost/dev/v1/ns/flags/keys/a";
  await put(url);
  const read = async () => {
    const response = await send(`${url}?consistency=bounded&max_staleness=1h`, { headers });
    await response.text();
    return response.headers.get("KV-Cache");
  };
  expect(await read()).toBe("miss");
  // The edge does not keep the response of a replica that is behind.
  await expect.poll(read).toBe("hit");
});

test("with quorumkv/dev-worker, a new namespace survives one killed replica, but not two", async () => {
  const kill = (id: number) =>
    textOf(`localhost/dev/_local/replicas/${id}/kill`, { method: "POST" });
  expect(await kill(1)).toContain('"killed":["1"]');
  await put("localhost/dev/v1/ns/tenant/keys/a");
  await kill(2);
  const url = "http://localhost/dev/v1/ns/tenant/keys/a?timeout=200";
  const refusal = await miniflare.dispatchFetch(url, { headers });
  expect(refusal.status, await refusal.text()).toBe(503);
});

test("The bindings of all requests have the same fetch method, by which clients find their retry budget", async () => {
  expect([await textOf("method/"), await textOf("method/")]).toEqual(["1", "1"]);
});

// Comes last, because it deletes the namespace of the other tests.
test("the deletion of its namespace can revoke the access token for a browser", async () => {
  const namespace = "localhost/kv/v1/ns/default";
  const watch = `${namespace}/watch?prefix=stock/&wait=0&token=${await textOf("token/")}`;
  expect(await statusOf(watch)).toBe(200);
  await statusOf(`${namespace}?confirm=default&revoke_tokens=true`, { method: "DELETE", headers });
  await expect.poll(() => statusOf(watch)).toBe(401);
});
