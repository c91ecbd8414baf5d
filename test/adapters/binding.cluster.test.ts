// @module-tag long
/** The driver for unstorage in a Worker whose configuration names a service binding. */
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { retryingFetch, createNamespaces } from "../support/clients/retrying-fetch.ts";

const program = `
  import { createStorage } from "unstorage";
  import quorumkvDriver from "./src/adapters/unstorage.ts";

  const options = { binding: "KV", namespace: "shop", base: "app" };
  const storage = createStorage({ driver: quorumkvDriver({ ...options, all: true }) });

  export default {
    async fetch() {
      await storage.setItem("a", { by: "ann" });
      return Response.json([await storage.getItem("a"), await storage.getKeys()]);
    },
  };
`;

/** Bundles the program as for a browser: `cloudflare:workers` must not be looked for. */
async function bundle(): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents: program, resolveDir: process.cwd() },
    bundle: true,
    minify: true,
    format: "esm",
    platform: "browser",
    write: false,
    logLevel: "silent",
  });
  return outputFiles[0]!.text;
}

let cluster: Cluster;
let worker: Miniflare;

beforeAll(async () => {
  cluster = await startCluster();
  await createNamespaces(cluster.url, ["shop"]);
  worker = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      compatibilityDate,
      modules: [{ type: "ESModule", path: "worker.mjs", contents: await bundle() }],
      serviceBindings: { KV: { external: { address: new URL(cluster.url).host, http: {} } } },
    }),
  );
});

afterAll(async () => {
  await worker.dispose();
  await cluster.stop();
});

test("the driver finds the binding by its name", async () => {
  const response = await worker.dispatchFetch("http://worker/");
  expect(await response.json()).toEqual([{ by: "ann" }, ["a"]]);
  const stored = await retryingFetch(`${cluster.url}/v1/ns/shop/keys/app%3Aa`);
  expect(await stored.json()).toEqual({ by: "ann" });
});
