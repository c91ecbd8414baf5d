/** An application with a store. It overwrites a key with a stream, and reports the result and the key's value. */
import { asRedis } from "../../../src/adapters/redis.ts";
import quorumkvDriver from "../../../src/adapters/unstorage.ts";
import { asKVNamespace } from "../../../src/adapters/workers-kv.ts";
import { QuorumKV } from "../../../src/client/index.ts";
import store from "../../../src/package/worker.ts";

export { Replica, Store, WorkersKV } from "../../../src/package/worker.ts";

const encode = (text) => new TextEncoder().encode(text);
const broken = new Error("the source broke");

const streamOf = (...parts) =>
  new ReadableStream({
    async pull(controller) {
      await scheduler.wait(5);
      const part = parts.shift();
      if (part === undefined) controller.close();
      else if (part === broken) controller.error(part);
      else controller.enqueue(typeof part === "string" ? encode(part) : part);
    },
  });

const gzip = (text) =>
  new Response(new Blob([text]).stream().pipeThrough(new CompressionStream("gzip"))).bytes();

/** The body of each request is `new`. */
const sources = {
  "a request's body": (request) => request.body,
  bytes: (request) => request.bytes(),
  "a FixedLengthStream": () => streamOf("n", "ew").pipeThrough(new FixedLengthStream(3)),
  "a stream with an empty part": () => streamOf("n", "", "ew"),
  "a stream of text": (request) => request.body.pipeThrough(new TextDecoderStream()),
  "a stream that fails": () => streamOf("ne", broken),
  "a stream that fails at once": () => streamOf(broken),
  "a stream that fails after 3 MB": () => streamOf(new Uint8Array(3_000_000), broken),
  async *"a generator that fails"() {
    yield "ne";
    throw broken;
  },
  "a transform that rejects": (request) =>
    request.body.pipeThrough(new TransformStream({ flush: () => Promise.reject(broken) })),
  "a cut gzip": async () =>
    streamOf((await gzip("new")).slice(0, -4)).pipeThrough(new DecompressionStream("gzip")),
  "3 MB": () => streamOf(...Array(3).fill("n".repeat(1_000_000))),
  "2 MB": () => streamOf(...Array(2).fill("n".repeat(1_000_000))),
  "4 MB": () => streamOf(...Array(4).fill("n".repeat(1_000_000))),
  "a stream that fails after 2 MB": () => streamOf(new Uint8Array(2_000_000), broken),
  "a body that was read": async (request) => {
    for await (const _ of request.body);
    return request.body;
  },
};

/** Sends a body to the HTTP API, as a proxy does. */
async function forward(binding, method, path, body, headers = {}, init = {}) {
  const response = await binding.fetch(`http://store${path}`, { method, body, headers, ...init });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
}

const kvValues = "/client/v4/accounts/a/storage/kv/namespaces/shop/values";
const longKey = (key) => key.padEnd(3000, "-");
const length = { "Content-Length": "3" };

const writers = {
  "the client": ({ kv }, key, value) => kv.put(key, value),
  "the client with a URL": ({ url }, key, value) =>
    new QuorumKV(url, { namespace: "shop" }).put(key, value),
  "the client with a length": ({ kv }, key, value) => kv.put(key, value, { length: 3_000_000 }),
  "the client with a URL and a length": ({ url }, key, value) =>
    new QuorumKV(url, { namespace: "shop" }).put(key, value, { length: 3_000_000 }),
  update: ({ kv }, key, value) => kv.update(key, () => value, { type: "arrayBuffer" }),
  asKVNamespace: ({ kv }, key, value) => asKVNamespace(kv).put(key, value),
  "asKVNamespace with conflicts": ({ kv }, key, value) =>
    asKVNamespace(kv, { conflicts: "refuse" }).put(key, value),
  asRedis: ({ kv }, key, value) => asRedis(kv).set(key, value),
  unstorage: ({ kv }, key, value) =>
    quorumkvDriver({ client: kv, all: true }).setItemRaw(key, value),
  "unstorage with a long key": ({ kv }, key, value) =>
    quorumkvDriver({ client: kv, all: true }).setItemRaw(longKey(key), value),
  "a KVNamespace of workerd": ({ env }, key, value) => env.KV.put(key, value),
  "the HTTP API with a length": ({ binding }, key, value) =>
    forward(binding, "PUT", `/v1/ns/shop/keys/${key}`, value, length),
  "the HTTP API with a large length": ({ binding }, key, value) =>
    forward(binding, "PUT", `/v1/ns/shop/keys/${key}`, value, { "Content-Length": "4000000" }),
  "the API of Workers KV with a length": ({ binding }, key, value) =>
    forward(binding, "PUT", `${kvValues}/${key}`, value, length),
  "the HTTP API": ({ binding }, key, value) =>
    forward(binding, "PUT", `/v1/ns/shop/keys/${key}`, value),
  "the API of Workers KV": ({ binding }, key, value) =>
    forward(binding, "PUT", `${kvValues}/${key}`, value),
  "a lock": ({ binding }, key, value) =>
    forward(binding, "POST", `/v1/ns/shop/locks/lock-${key}?ttl=1m`, value),
  "the default export": ({ env }, key, value) =>
    forward(env.SELF, "PUT", `/v1/ns/shop/keys/${key}`, value),
  "a proxy that passes cf on": ({ binding }, key, value) =>
    forward(binding, "PUT", `/v1/ns/shop/keys/${key}`, value, {}, { cf: { country: "DE" } }),
};

const exportOf = (key) =>
  `{"format":"quorumkv-export","version":1,"namespace":"other","revision":1}\n{"key":"${key}","value":"new"}\n`;

/** Each file is cut where its format can look complete. */
const files = {
  "a form of Workers KV": (binding, key) => {
    const body = streamOf('--b\r\nContent-Disposition: form-data; name="value"\r\n\r\nne', broken);
    const headers = { "Content-Type": "multipart/form-data; boundary=b" };
    return forward(binding, "PUT", `${kvValues}/${key}`, body, headers);
  },
  "an import of an export": (binding, key) =>
    forward(binding, "POST", "/v1/ns/shop/import?overwrite", streamOf(exportOf(key), broken)),
  "a restore": (binding, key) =>
    forward(binding, "POST", "/v1/ns/shop/import?replace", streamOf(exportOf(key), broken)),
  "an import of JSON": (binding, key) => {
    const body = streamOf(`[{"key":"${key}","value":"new"}`, broken);
    return forward(binding, "POST", "/v1/ns/shop/import?overwrite", body);
  },
  "an import of gzip": async (binding, key) => {
    const body = streamOf((await gzip(`key,value\n${key},new\n`)).slice(0, -4), broken);
    return forward(binding, "POST", "/v1/ns/shop/import?overwrite", body);
  },
  "an import of CSV": (binding, key) =>
    forward(
      binding,
      "POST",
      "/v1/ns/shop/import?overwrite",
      streamOf(`key,value\n${key},ne`, broken),
    ),
  "an import of JSON Lines": (binding, key) => {
    const body = streamOf(`{"key":"${key}","value":"new"}\n{"key":"b","value":"1"}\n`, broken);
    return forward(binding, "POST", "/v1/ns/shop/import?format=list&overwrite", body);
  },
  "an import of CSV with a length": (binding, key) => {
    const text = `key,value\n${key},ne`;
    const headers = { "Content-Length": String(text.length + 1) };
    return forward(
      binding,
      "POST",
      "/v1/ns/shop/import?overwrite",
      streamOf(text, broken),
      headers,
    );
  },
};

/** Files with an explicit end. */
const wholeFiles = {
  export: (key) => `${exportOf(key)}{"done":true,"count":1,"revision":1}\n`,
  array: (key) => `[{"key":"${key}","value":"new"}]`,
  object: (key) => `{"${key}":"new"}`,
  gzip: (key) => gzip(`key,value\n${key},new\n`),
};

for (const [name, create] of Object.entries(wholeFiles))
  files[name] = async (binding, key) =>
    forward(binding, "POST", "/v1/ns/shop/import?overwrite", streamOf(await create(key)));

export default {
  async fetch(request, env, context) {
    const { origin: url, pathname, searchParams } = new URL(request.url);
    if (pathname !== "/overwrite") return store.fetch(request, env, context);
    const { writer, source, file } = Object.fromEntries(searchParams);
    const binding = context.exports.Store({ props: { namespace: "shop" } });
    const kv = new QuorumKV(binding, { timeout: 120 });
    const tools = { kv, env, binding, url };
    const isLong = writer === "unstorage with a long key";
    const key = crypto.randomUUID();
    await (isLong ? writers[writer](tools, key, "old") : kv.put(key, "old"));
    const writing = file
      ? files[file](binding, key)
      : writers[writer](tools, key, await sources[source](request));
    const error = await writing.then(
      () => null,
      ({ code, message }) => ({ code, message }),
    );
    // The store may still be at work on a request that its caller has dropped.
    if (error && writer === "a KVNamespace of workerd") await scheduler.wait(300);
    const value = await (isLong
      ? quorumkvDriver({ client: kv, all: true }).getItem(longKey(key))
      : kv.get(key));
    return Response.json({ error, value: value.slice(0, 10) });
  },
};
