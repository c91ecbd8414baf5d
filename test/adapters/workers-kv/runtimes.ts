import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { compatibilityDate } from "../../../src/cluster/runtime-version.ts";
import { reservePort } from "../../support/clusters/reserved-ports.ts";
import { bundleWorker } from "../../support/clusters/worker-bundle.ts";
import { Workerd } from "../../support/clusters/workerd.ts";

/** The results of the scenarios, by name. */
export type Results = Readonly<Record<string, unknown>>;

const entry = "test/adapters/workers-kv/worker.ts";

/** Runs the scenarios on the KVNamespace of miniflare, which imitates Workers KV. */
export async function runOnMiniflare(): Promise<Results> {
  const contents = await bundleWorker(null, entry);
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      compatibilityDate,
      modules: [{ type: "ESModule", path: "worker.mjs", contents }],
      kvNamespaces: ["KV"],
    }),
  );
  try {
    const response = await miniflare.dispatchFetch("http://worker/scenarios/binding");
    return (await response.json()) as Results;
  } finally {
    await miniflare.dispose();
  }
}

/**
 * Runs the scenarios on a store: with a KVNamespace of workerd whose service is the store, and with
 * `asKVNamespace`.
 */
export async function runOnStore(): Promise<{
  readonly binding: Results;
  readonly client: Results;
}> {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-kvnamespace-"));
  const port = await reservePort();
  const props = JSON.stringify(JSON.stringify({ namespace: "binding" }));
  const workerd = new Workerd({
    folder,
    port,
    script: await bundleWorker(null, entry),
    vars: { REGIONS: "local", HEARTBEAT_MS: "50", ELECTION_MIN_MS: "250", ELECTION_MAX_MS: "500" },
    bindings: [
      `(name = "KV", kvNamespace = (name = "main", entrypoint = "WorkersKV", props = (json = ${props})))`,
    ],
  });
  try {
    await workerd.start();
    const run = async (subject: string): Promise<Results> => {
      const response = await fetch(`${workerd.url}/scenarios/${subject}`);
      const text = await response.text();
      if (!response.ok) throw new Error(`${text}\n${workerd.log}`);
      return JSON.parse(text) as Results;
    };
    return { binding: await run("binding"), client: await run("client") };
  } finally {
    await workerd.kill();
    rmSync(folder, { recursive: true });
  }
}
