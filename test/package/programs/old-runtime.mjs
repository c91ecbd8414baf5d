// A Worker with its own store. It uses each feature that depends on an API of the runtime, and responds with the results.
import { QuorumKV } from "quorumkv";
import { Namespaces } from "quorumkv/namespaces";
import store from "quorumkv/worker";

export { Replica, Store } from "quorumkv/worker";

const patient = { timeout: "60s", retryMs: 60_000 };

async function useStore(env, ctx) {
  const binding = ctx.exports.Store({ props: { namespace: "default" } });
  const kv = new QuorumKV(binding, patient);
  const results = {};

  const { revision } = await kv.put("a", "1", { metadata: { by: "ann" } });
  results.read = (await kv.getWithMetadata("a")).metadata;
  results.cached = await kv.get("a", { consistency: "bounded", maxStaleness: "1s" });
  await kv.put("large", new Blob([new Uint8Array(1_500_000)]).stream());
  results.large = (await kv.get("large", "arrayBuffer")).byteLength;
  await Promise.all(Array.from({ length: 10 }, () => kv.increment("count")));
  const taken = kv.txn().check({ key: "count", value: "10" }).delete("large");
  results.succeeded = (await taken.commit()).succeeded;
  await (await kv.lock("job", { ttl: "10m" })).release();

  // An alarm deletes this key.
  await kv.put("brief", "x", { ttl: "1s" });
  results.watched = [];
  for await (const { type } of kv.watch({ key: "brief", from: revision })) {
    if (results.watched.push(type) === 2) break;
  }
  results.keys = (await kv.list()).keys.map(({ name }) => name);

  const namespaces = new Namespaces(ctx.exports.Store({ props: { can: ["admin"] } }), patient);
  results.created = (await namespaces.create("shop")).created;

  const headers = { Authorization: `Bearer ${env.KV_ROOT_TOKEN}` };
  const send = async (method, path, body) => {
    const request = new Request(`http://store.test${path}`, {
      method,
      headers,
      ...(body && { body }),
    });
    const response = await store.fetch(request, env, ctx);
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
    return text;
  };
  await send("POST", "/v1/ns/shop/import", await send("GET", "/v1/ns/default/export"));
  results.imported = await send("GET", "/v1/ns/shop/keys/count");
  await send(
    "POST",
    "/v1/tokens",
    JSON.stringify({ namespaces: ["shop"], prefixes: [""], can: ["read"], ttl: "1h" }),
  );
  await send("POST", "/v1/ns/default/backups");
  await send("GET", "/metrics");
  results.replicas = JSON.parse(await send("GET", "/v1/ns/default/cluster")).replicas.length;
  return results;
}

export default {
  async fetch(request, env, ctx) {
    if (request.method !== "POST") return new Response("ready");
    try {
      return Response.json(await useStore(env, ctx));
    } catch (error) {
      return Response.json({ error: error.stack });
    }
  },
};
