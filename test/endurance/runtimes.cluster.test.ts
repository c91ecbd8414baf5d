// @module-tag long
/** The client against a local cluster, in Node and in a browser. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { runScenario, scenarioResult } from "../client/scenario.ts";
import { browserPath, hasSandbox, quietFlags } from "../support/programs/browser.ts";
import { createNamespaces } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ vars: steadyTimers });
  await createNamespaces(cluster.url, ["node", "browser"]);
});

afterAll(() => cluster.stop());

test("The client works in Node", async () => {
  const kv = new QuorumKV({ url: cluster.url, namespace: "node" });
  expect(await runScenario(kv)).toEqual(scenarioResult);
});

test.skipIf(browserPath === null)("The client works in Chromium", async () => {
  const page = await pageFor(cluster.url);
  const received = Promise.withResolvers<string>();
  const server = createServer((request, response) => {
    if (request.method === "GET") return response.setHeader("Content-Type", "text/html").end(page);
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => received.resolve(Buffer.concat(chunks).toString()));
    return response.end();
  }).listen(0, "127.0.0.1");
  await new Promise((resolve) => server.once("listening", resolve));
  const profile = mkdtempSync(join(tmpdir(), "quorumkv-browser-"));
  const { port } = server.address() as AddressInfo;
  const process = open(`http://127.0.0.1:${port}/`, profile);
  process.on("exit", (code) => received.reject(new Error(`Chromium has ended with ${code}`)));
  try {
    expect(JSON.parse(await received.promise)).toEqual(scenarioResult);
  } finally {
    const hasEnded = new Promise((resolve) => process.once("exit", resolve));
    process.kill();
    await hasEnded;
    server.close();
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
  }
});

/** A page that runs the scenario, and sends the result back. */
async function pageFor(url: string): Promise<string> {
  const script = `
    import { QuorumKV } from "./src/client/index.ts";
    import { runScenario } from "./test/client/scenario.ts";
    const kv = new QuorumKV({ url: ${JSON.stringify(url)}, namespace: "browser" });
    runScenario(kv)
      .catch((error) => ({ error: String(error) }))
      .then((result) => fetch("/", { method: "POST", body: JSON.stringify(result) }));
  `;
  const { outputFiles } = await build({
    stdin: { contents: script, resolveDir: join(import.meta.dirname, "../.."), loader: "ts" },
    bundle: true,
    format: "esm",
    write: false,
  });
  return `<!doctype html><meta charset="utf-8"><script type="module">${outputFiles[0]!.text}</script>`;
}

function open(url: string, profile: string): ChildProcess {
  const flags = [
    "--headless",
    ...quietFlags,
    `--user-data-dir=${profile}`,
    ...(hasSandbox ? [] : ["--no-sandbox"]),
  ];
  return spawn(browserPath!, [...flags, url], { stdio: "ignore" });
}
