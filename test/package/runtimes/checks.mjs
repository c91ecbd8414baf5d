// Uses each export that runs in an application, with the features that depend on an API of the runtime.
import { QuorumKV } from "quorumkv";
import { quorumkvStorage } from "quorumkv/better-auth";
import { collection, transact } from "quorumkv/collection";
import KeyvQuorumKV from "quorumkv/keyv";
import { QuorumKVEvents } from "quorumkv/mcp";
import { mirror } from "quorumkv/mirror";
import { Namespaces } from "quorumkv/namespaces";
import { queue } from "quorumkv/queue";
import { rateLimitBinding } from "quorumkv/rate-limit";
import { asRedis } from "quorumkv/redis";
import quorumkvDriver from "quorumkv/unstorage";
import { asKVNamespace } from "quorumkv/workers-kv";
import * as z from "zod/mini";

const timeout = "2m";
const longKey = "k".repeat(3000);
const codeOf = ({ code }) => code;
const textOf = (body) => new Response(body).text();

function equal(actual, expected) {
  const [found, wanted] = [actual, expected].map((value) => JSON.stringify({ value }));
  if (found !== wanted) throw new Error(`${found.slice(0, 200)} is not ${wanted.slice(0, 200)}`);
}

const checks = {
  async values(kv) {
    const { signal } = new AbortController();
    for (const text of ["", "ü", "x".repeat(300_000)]) {
      await kv.put("text", text, { metadata: { by: "zoë" } });
      equal(await kv.get("text"), text);
      equal(await textOf(await kv.get("text", { type: "stream", signal })), text);
    }
    equal((await kv.entry("text")).metadata, { by: "zoë" });
    equal(await kv.cached("1s").has("missing"), false);
    equal(await kv.get("missing"), null);
    await kv.put("bytes", Uint8Array.of(0, 255).buffer);
    equal([...new Uint8Array(await kv.get("bytes", "arrayBuffer"))], [0, 255]);
  },
  async uploads(kv) {
    for (const length of [undefined, 1_100_000]) {
      const text = "x".repeat(length ?? 10);
      await kv.put("upload", new Response(text).body, { length });
      equal(await kv.get("upload"), text);
    }
    await kv.put("copy", await kv.get("upload", "stream"));
    equal((await kv.get("copy")).length, 1_100_000);
    await kv.txn().delete("upload").delete("copy").commit();
  },
  async transactions(kv) {
    await kv.txn().increment("n", 2).put("byte", Uint8Array.of(255)).commit();
    equal((await kv.txn().check({ key: "n", exists: false }).commit()).failed, ["n"]);
    equal(await kv.increment("byte").catch(codeOf), "not_a_number");
    await kv.update("n", (old) => `${old}0`);
    equal([...(await kv.get(["n"]))], [["n", "20"]]);
  },
  async watch(kv) {
    const controller = new AbortController();
    const { revision } = await kv.put("watched", "1");
    const events = kv.watch({ key: "watched", from: revision - 1, signal: controller.signal });
    equal((await events.next()).value.value, "1");
    const next = events.next().catch((reason) => reason);
    controller.abort("enough");
    equal(await next, "enough");
  },
  async mirror(kv) {
    const { promise, resolve } = Promise.withResolvers();
    const onChange = (values) => values.size > 0 && resolve();
    const copy = await mirror(kv, { key: "mirrored", maxStaleness: "1h", type: "json", onChange });
    await Promise.all([kv.put("mirrored", "[1]"), promise]);
    equal([copy.get("mirrored"), [...copy.values.keys()]], [[1], ["mirrored"]]);
    copy.close();
  },
  async locksAndLeases(kv) {
    await (await kv.lock("lock", { ttl: "10m" })).release();
    const lease = await kv.lease({ ttl: "10m" });
    await kv.put("leased", "1", { lease });
    await lease.revoke();
    equal(await kv.has("leased"), false);
  },
  async export(_, url, namespace) {
    const text = await textOf(await new Namespaces({ url, timeout }).export(namespace));
    equal(JSON.parse(text.trim().split("\n").at(-1)).done, true);
  },
  async collections(kv) {
    const schema = z.object({ mail: z.string(), tags: z.array(z.string()) });
    const users = collection("users", schema, { unique: { mail: (user) => user.mail } });
    await users(kv).put("ann", { mail: "a", tags: ["new"] });
    await transact(kv, (tx) => users(tx).put("bob", { mail: "b", tags: [] }));
    equal((await users(kv).find("mail", "b")).id, "bob");
    const taken = users(kv).put("cy", { mail: "a", tags: [] });
    equal(await taken.catch(codeOf), "not_unique");
  },
  async queues(kv) {
    const mails = queue("mails", z.string())(kv);
    const [seen, controller] = [[], new AbortController()];
    await mails.enqueue("ann");
    await mails.drain(({ data }) => void seen.push(data));
    const takeOne = ({ data }) => {
      seen.push(data);
      controller.abort();
    };
    await Promise.all([mails.listen(takeOne, { signal: controller.signal }), mails.enqueue("bob")]);
    equal(seen, ["ann", "bob"]);
  },
  async unstorage(client) {
    const driver = quorumkvDriver({ client, base: "unstorage" });
    await driver.setItemRaw(longKey, Uint8Array.of(0, 255));
    equal([...(await driver.getItemRaw(longKey))], [0, 255]);
    equal((await driver.getMeta(longKey)).version, 1);
  },
  async keyv(kv) {
    const store = new KeyvQuorumKV({ client: kv, base: "cache/" });
    await store.set(longKey, "1");
    equal([await store.get(longKey), await store.has(longKey)], ["1", true]);
  },
  async workersKV(kv) {
    await asKVNamespace(kv).put("json", "[1]");
    equal([...(await asKVNamespace(kv).get(["json"], "json"))], [["json", [1]]]);
  },
  async redisAndBetterAuth(kv) {
    for (const store of [asRedis(kv), quorumkvStorage(kv)]) {
      await store.set(longKey, "1");
      equal(await store.get(longKey), "1");
    }
  },
  async rateLimit(kv) {
    const limiter = rateLimitBinding(kv, { limit: 1, period: 3600, prefix: "limits/" });
    for (const success of [true, false])
      equal((await limiter.limit({ key: "ann" })).success, success);
  },
  async mcp(kv) {
    const open = () => new QuorumKVEvents(kv, { prefix: "mcp/" });
    const { promise, resolve } = Promise.withResolvers();
    const first = await open().storeEvent("s", {});
    await open().replayEventsAfter(first, { send: async (_, message) => resolve(message) });
    await open().storeEvent("s", { id: 1, result: {} });
    equal(await promise, { id: 1, result: {} });
  },
};

/** Returns "passed", or the errors of all failed checks. The namespace must be empty. */
export async function runChecks({ url, namespace }) {
  const kv = new QuorumKV(new URL(url), { namespace, timeout });
  const errors = [];
  for (const [name, check] of Object.entries(checks)) {
    try {
      await check(kv, url, namespace);
    } catch (error) {
      errors.push(`${name}: ${error.stack}`);
    }
  }
  return errors.join("\n") || "passed";
}

export const respond = async (request) =>
  new Response(await runChecks(Object.fromEntries(new URL(request.url).searchParams)));
