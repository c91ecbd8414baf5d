/**
 * JavaScript can call any method that an object has, also one that its type hides. So each object that an application gets has
 * only the methods of its API. If a list here must grow, document the new method, or make it private.
 */
import { expect, test } from "vitest";
import { z } from "zod";
import { quorumkvStorage } from "../../src/adapters/better-auth.ts";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { QuorumKVEvents } from "../../src/adapters/mcp.ts";
import * as limits from "../../src/adapters/rate-limit.ts";
import { asRedis, asUpstash } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection, transact, type Tx } from "../../src/structures/collection.ts";
import { mirror } from "../../src/structures/mirror.ts";
import { queue, tenantScheduler } from "../../src/structures/queue.ts";
import { withStore } from "./store.ts";

const notes = collection("notes", z.object({ n: z.number() }), { strict: true });
const jobs = queue("jobs", z.object({}));

const generator = Object.getPrototypeOf(async function* () {}).prototype as object;
const builtIn = new Set<unknown>([
  null,
  Object.prototype,
  Array.prototype,
  Map.prototype,
  generator,
]);

/** Returns the names of the methods of an object, and of the objects in its fields. */
function methodsOf(value: unknown, path = ""): string[] {
  if (typeof value !== "object" || value === null || value instanceof AbortSignal) return [];
  const names = new Set<string>();
  for (let owner = value; !builtIn.has(owner); owner = Object.getPrototypeOf(owner) as object)
    for (const name of Object.getOwnPropertyNames(owner)) names.add(name);
  names.delete("constructor");
  return [...names].toSorted().flatMap((name) => {
    const field: unknown = Reflect.get(value, name);
    if (typeof field === "function") return [path + name];
    // A client has a row of its own.
    if (Reflect.has(Object(field), "txn")) return [`${path}${name}.*`];
    return methodsOf(field, `${path}${name}.`);
  });
}

/** Returns the arguments that a callback gets. */
async function argumentsOf(call: (callback: (...all: unknown[]) => never) => unknown) {
  let given: unknown[] | undefined;
  await call((...all) => void (given = all) as never);
  expect(given).toBeDefined();
  return given!;
}

/** Returns a watch and its first event. */
async function withEvent(watch: AsyncIterable<unknown>): Promise<unknown[]> {
  for await (const event of watch) return [watch, event];
  throw new Error("the watch has no event");
}

const open = (kv: QuorumKV) =>
  tenantScheduler(jobs, { shared: kv, pointers: "visits", open: (id) => kv.namespace(id) });

/** `commit` only throws. */
const ofTx = "append commit delete get increment kv.* put";
const ofCollection =
  "buildIndexes count delete find get getMany insert list put rewrite touch update watch";
const ofDead = ofCollection.replaceAll(/\w+/g, "dead.$&");
const ofQueue = `ack cancel claim ${ofDead} drain enqueue extend fail listen peek retry retryAll run stats`;

/** Each function returns one object or several. */
const objects: [name: string, get: (kv: QuorumKV) => unknown, methods: string][] = [
  ["the tx of transact", (kv) => argumentsOf((run) => transact(kv, run)), ofTx],
  [
    "the tx of transact with an idempotency key",
    (kv) => argumentsOf((run) => transact(kv, run, { idempotencyKey: "once", input: null })),
    ofTx,
  ],
  [
    "the tx of a handler's writes",
    (kv) => argumentsOf((writes) => jobs(kv).drain(() => writes)),
    ofTx,
  ],
  [
    "the tx of ack",
    (kv) => argumentsOf(async (writes) => jobs(kv).ack((await jobs(kv).claim())!.receipt, writes)),
    ofTx,
  ],
  ["a collection", (kv) => notes(kv), ofCollection],
  ["a collection in a transaction", (kv) => transact(kv, (tx) => notes(tx)), ofCollection],
  ["a page", (kv) => notes(kv).list(), ""],
  ["the arguments of update", (kv) => argumentsOf((change) => notes(kv).update("a", change)), ""],
  ["a watch of a collection", (kv) => withEvent(notes(kv).watch()), "return throw"],
  ["a queue", (kv) => jobs(kv), ofQueue],
  ["a queue in a transaction", (kv) => transact(kv, (tx) => jobs(tx)), ofQueue],
  ["a claimed job", (kv) => jobs(kv).claim(), ""],
  ["the arguments of a handler", (kv) => argumentsOf((handler) => jobs(kv).drain(handler)), ""],
  [
    "the arguments of onError",
    async (kv) => {
      const fail = () => Promise.reject(new Error("refused"));
      return (await argumentsOf((onError) => jobs(kv).drain(fail, { onError }))).slice(1);
    },
    "",
  ],
  ["a scheduler", open, "drain enqueue planVisit"],
  [
    "the arguments of a scheduler's handler",
    async (kv) => {
      await kv.namespace("ann").put("a", "1");
      await open(kv).enqueue("ann", kv.namespace("ann"), {});
      return argumentsOf((handler) => open(kv).drain(handler));
    },
    "",
  ],
  [
    "a client",
    (kv) => kv,
    "append cached count delete deletePrefix entries entry follow get getWithMetadata has increment keys lease list lock namespace put session touch txn uncached update watch",
  ],
  [
    "the result of txn",
    (kv) => kv.txn(),
    "append check commit delete deletePrefix get ifUnchanged increment otherwise put touch",
  ],
  ["the arguments of the client's update", (kv) => argumentsOf((run) => kv.update("a", run)), ""],
  ["a lock", (kv) => kv.lock("lock"), "release"],
  ["a lease", (kv) => kv.lease(), "revoke"],
  ["a watch", (kv) => withEvent(kv.watch({ from: 1 })), "return throw"],
  [
    "the Better Auth adapter",
    (kv) => quorumkvStorage(kv),
    "clear delete get getAndDelete increment listKeys set",
  ],
  [
    "the Keyv adapter",
    (kv) => new KeyvQuorumKV({ client: kv, all: true }),
    "clear client.* delete deleteMany get getMany has hasMany iterator on set setMany",
  ],
  [
    "the MCP adapter",
    (kv) => new QuorumKVEvents(kv, { prefix: "mcp/" }),
    "close getStreamIdForEventId replayEventsAfter storeEvent",
  ],
  [
    "the arguments of the MCP adapter's send",
    async (kv) => {
      const events = new QuorumKVEvents(kv, { prefix: "mcp/" });
      const first = await events.storeEvent("stream", { id: 1, method: "a" });
      await events.storeEvent("stream", { id: 1, result: {} });
      return argumentsOf((send) => events.replayEventsAfter(first, { send }));
    },
    "",
  ],
  [
    "the Express limiter",
    (kv) => new limits.QuorumKVLimits(kv, "limits/"),
    "decrement get increment init resetAll resetKey",
  ],
  [
    "the Fastify limiter",
    (kv) => new (limits.fastifyStore(kv, "limits/"))({}),
    "child decr incr read",
  ],
  [
    "the arguments of the Fastify limiter's callback",
    (kv) =>
      new Promise((resolve) => {
        new (limits.fastifyStore(kv, "limits/"))({}).incr("a", (...all) => resolve(all), 1000);
      }),
    "",
  ],
  [
    "the rate limit binding",
    (kv) => limits.rateLimitBinding(kv, { limit: 1, period: 10, prefix: "limits/" }),
    "limit",
  ],
  ["the Memcached adapter", (kv) => limits.asMemcached(kv, "limits/"), "add del get incr set"],
  ["the Redis adapter", (kv) => asRedis(kv), "del expire get getDel mGet scanIterator set"],
  ["the Upstash adapter", (kv) => asUpstash(kv), "del get getdel set"],
  [
    "the unstorage driver",
    (kv) => quorumkvDriver({ client: kv, all: true }),
    "clear dispose getInstance getItem getItemRaw getItems getKeys getMeta hasItem options.client.* removeItem setItem setItemRaw setItems watch",
  ],
  ["a mirror", (kv) => mirror(kv, { prefix: "notes/", maxStaleness: "1h" }), "close get"],
  ["the Workers KV adapter", (kv) => asKVNamespace(kv), "delete get getWithMetadata list put"],
];

test.each(objects)("No internal method is on %s", (_, get, methods) =>
  withStore(async ({ kv }) => {
    await notes(kv).put("a", { n: 1 });
    await jobs(kv).enqueue({});
    const found = [await get(kv)].flat();
    expect(found).not.toEqual([null]);
    expect(found.flatMap((each) => methodsOf(each)).join(" ")).toBe(methods);
  }),
);

test("A job whose writes call tx.commit fails, and writes nothing", () =>
  withStore(async ({ kv }) => {
    await jobs(kv).enqueue({});
    const errors: unknown[] = [];
    const writes = async (tx: Tx) => {
      tx.increment("sold");
      await Reflect.get(tx, "commit").call(tx);
    };
    const onError = (error: unknown) => void errors.push(error);
    const result = await jobs(kv).drain(() => writes, { maxJobs: 1, onError });
    expect(await kv.get("sold")).toBeNull();
    expect(result).toMatchObject({ done: 0, failed: 1 });
    expect(String(errors)).toContain("remove the call of tx.commit");
  }));
