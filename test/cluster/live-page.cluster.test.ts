// @module-tag long
/** The Worker and the script of docs/guides/watches-and-logs.md, with a real `EventSource` and the real limit of watches. */
import { join } from "node:path";
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { EventSource } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { maxWatchers } from "../../src/protocol/limits.ts";
import { run } from "../support/manual/run-examples.ts";
import { workerExamples } from "../support/manual/worker-examples.ts";

const source = join(import.meta.dirname, "../../src");

/** The stock is public, and both files share one import. */
const publicLive = workerExamples
  .get("live.ts")!
  .replace(/^import .*/, "")
  .replace(/return session .*/, "return true;");

const contents = `
  ${publicLive.replace("export default", "const live =")}
  ${workerExamples.get("stock.ts")}
  export default {
    async fetch(request, env, ctx) {
      if (request.method === "GET")
        return request.url.endsWith("/stock") ? currentStock(ctx) : live.fetch(request, env, ctx);
      const kv = new QuorumKV(ctx.exports.Store({ props: { namespace: "default" } }), { timeout: "1m" });
      return Response.json(await kv.put("stock/gig", await request.text()));
    },
  };`;

async function startShop(program = contents): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents: program, loader: "ts", resolveDir: source },
    alias: {
      quorumkv: join(source, "client/index.ts"),
      "quorumkv/worker": join(source, "package/worker.ts"),
    },
    external: ["cloudflare:*"],
    bundle: true,
    format: "esm",
    write: false,
  });
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      handleStructuredLogs: () => {},
      compatibilityDate,
      compatibilityFlags: ["enable_request_signal"],
      modules: [{ type: "ESModule", path: "shop.mjs", contents: outputFiles[0]!.text }],
      bindings: { KV_ROOT_TOKEN: "t".repeat(32), REPLICAS: "1" },
      durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
    }),
  );
  onTestFinished(() => miniflare.dispose());
  return (await miniflare.ready).origin;
}

test("At the limit of watches, the page polls, and shows each new value", async () => {
  const shop = await startShop();
  const put = async (body: string) => (await fetch(shop, { method: "PUT", body })).text();
  await put("20");

  const leave = new AbortController();
  onTestFinished(() => leave.abort());
  // The garbage collector would close a response without a reference.
  const visitors: Response[] = [];
  while (visitors.length < maxWatchers) {
    const opening = Array.from({ length: 25 }, () =>
      fetch(`${shop}/events`, { signal: leave.signal }),
    );
    visitors.push(...(await Promise.all(opening)).filter(({ ok }) => ok));
  }

  let shown: unknown;
  let admitted = 0;
  let waiting = Promise.withResolvers<() => Promise<void>>();
  const openPage = (): Promise<unknown> =>
    run(workerExamples.get("page.js")!, {
      EventSource: class extends EventSource {
        constructor(path: string) {
          super(shop + path);
          leave.signal.addEventListener("abort", () => this.close());
          // On a slow machine, the store closes stalled watches. This page then fills a free place, and another one tries.
          this.addEventListener("open", () => {
            if (++admitted > maxWatchers) waiting.reject(new Error("each watch got 200"));
            else openPage().catch(waiting.reject);
          });
        }
      },
      fetch: (path: string) => fetch(shop + path),
      setTimeout: (poll: () => Promise<void>) => waiting.resolve(poll),
      showAll: (items: unknown) => (shown = items),
    });
  await openPage();
  for (const value of ["19", "18"]) {
    const poll = await waiting.promise;
    waiting = Promise.withResolvers();
    await put(value);
    await poll();
    expect(shown).toEqual([{ key: "stock/gig", value }]);
  }
  expect(visitors.length).toBe(maxWatchers);
});

test("A session cookie that is too long for a key gets 401", async () => {
  const shop = await startShop(workerExamples.get("live.ts"));
  const headers = { Cookie: `session=${"x".repeat(3000)}` };
  expect((await fetch(`${shop}/events`, { headers })).status).toBe(401);
});
