// @module-tag long
/** A client and adapters at module level in workerd, whose earlier requests have ended in the middle of a call. */
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { createNamespaces } from "../support/clients/retrying-fetch.ts";

const program = `
  import { env } from "cloudflare:workers";
  import { QuorumKVEvents } from "./src/adapters/mcp.ts";
  import quorumkvDriver from "./src/adapters/unstorage.ts";
  import { asKVNamespace } from "./src/adapters/workers-kv.ts";
  import { QuorumKV } from "./src/client/index.ts";

  let isSlow = false;
  const kv = new QuorumKV({
    async fetch(url, init) {
      if (isSlow) await scheduler.wait(60_000);
      return env.KV.fetch(url, init);
    },
  }, { namespace: "shared" });
  const guarded = asKVNamespace(kv, { conflicts: "refuse" });
  const events = new QuorumKVEvents(kv, { prefix: "mcp/" });
  const driver = quorumkvDriver({ client: kv, all: true });
  const never = () => new Promise(() => {});
  let eventId;

  /** Starts a call whose request to the store has no response when the request of the Worker ends. */
  async function abandon(call) {
    isSlow = true;
    void call();
    await scheduler.wait(20);
    isSlow = false;
  }

  const steps = {
    "abandon a watch": () => abandon(() => kv.watch()),
    "put": () => kv.put("a", "1"),
    "abandon a guarded read": () => abandon(() => guarded.get("a")),
    "put guarded": () => guarded.put("a", "2"),
    "abandon an event": () => abandon(() => events.storeEvent("s", { id: 1 })),
    "store an event": async () => void (eventId = await events.storeEvent("s", { id: 2 })),
    "follow the events": () => events.replayEventsAfter(eventId, { send: never }),
    "close the events": () => events.close(),
    "watch with unstorage": () => new Promise((resolve) => (driver.watch(resolve), kv.put("b", "1"))),
    "abort a watch and a write": async () => {
      const signal = AbortSignal.timeout(300);
      const watch = kv.watch({ key: "none", from: (await kv.list()).revision, signal }).next();
      const write = new QuorumKV({ fetch: never }).put("a", "1", { signal });
      for (const { reason } of await Promise.allSettled([watch, write])) {
        if (reason !== signal.reason) throw reason;
      }
    },
    "dispose of unstorage": () => driver.dispose(),
  };

  export default {
    async fetch(request) {
      try {
        await steps[await request.text()]();
        return new Response("done");
      } catch (error) {
        return new Response(String(error));
      }
    },
  };
`;

let cluster: Cluster;
let worker: Miniflare;

beforeAll(async () => {
  cluster = await startCluster();
  await createNamespaces(cluster.url, ["shared"]);
  const { outputFiles } = await build({
    stdin: { contents: program, resolveDir: process.cwd() },
    bundle: true,
    format: "esm",
    external: ["cloudflare:workers"],
    write: false,
  });
  worker = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      compatibilityDate,
      modules: [{ type: "ESModule", path: "worker.mjs", contents: outputFiles[0]!.text }],
      serviceBindings: { KV: { external: { address: new URL(cluster.url).host, http: {} } } },
    }),
  );
});

afterAll(async () => {
  await worker.dispose();
  await cluster.stop();
});

test.each([
  [["abandon a watch", "put", "put"]],
  [["abandon a guarded read", "put guarded"]],
  [["abandon an event", "store an event"]],
  [
    [
      "store an event",
      "follow the events",
      "store an event",
      "follow the events",
      "close the events",
    ],
  ],
  [["abort a watch and a write"]],
  [["watch with unstorage", "dispose of unstorage"]],
])("Each step succeeds in a request of its own: %j", async (steps) => {
  for (const body of steps) {
    const response = await worker.dispatchFetch("http://worker/", { method: "POST", body });
    expect(await response.text(), body).toBe("done");
  }
});
