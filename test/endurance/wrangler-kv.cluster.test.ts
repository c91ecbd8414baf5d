// @module-tag long
/** Wrangler with a local cluster in the place of Cloudflare's API. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { retryingFetch, createNamespaces } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";

const root = join(import.meta.dirname, "../..");
const folder = mkdtempSync(join(tmpdir(), "quorumkv-wrangler-"));
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ vars: steadyTimers });
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

/** Runs a command of `wrangler kv`, and returns its output. */
async function kv(command: string, ...more: readonly string[]): Promise<string> {
  const guard = pathToFileURL(join(root, "test/support/programs/only-loopback.ts")).href;
  const env = {
    PATH: process.env["PATH"],
    HOME: folder,
    XDG_CONFIG_HOME: folder,
    TMPDIR: folder,
    NODE_OPTIONS: `--import ${guard}`,
    CI: "true",
    CLOUDFLARE_API_BASE_URL: `${cluster.url}/client/v4`,
    CLOUDFLARE_ACCOUNT_ID: "any",
    CLOUDFLARE_API_TOKEN: "any",
    WRANGLER_SEND_METRICS: "false",
    // Otherwise it looks for a newer version.
    WRANGLER_HIDE_BANNER: "true",
  };
  const args = [join(root, "node_modules/wrangler/bin/wrangler.js"), "kv", ...command.split(" ")];
  const run = promisify(execFile)(process.execPath, [...args, ...more], { cwd: folder, env });
  const { stdout, stderr } = await run.catch((error: unknown) => error as Awaited<typeof run>);
  expect(stderr).not.toContain("refused connection");
  return stdout + stderr;
}

const inShop = "--namespace-id my_shop --remote";

test("wrangler kv creates, lists, renames and deletes namespaces", async () => {
  expect(await kv("namespace create MY_KV")).toContain('"id": "my_kv"');
  expect(await kv("namespace rename MY_KV --new-name other")).toContain("Successfully renamed");
  expect(JSON.parse(await kv("namespace list"))).toEqual([
    { id: "my_kv", title: "other", supports_url_encoding: true },
  ]);
  expect(await kv("namespace delete other -y")).toContain("Deleted KV namespace");
  expect((await retryingFetch(`${cluster.url}/v1/ns/my_kv`)).status).toBe(404);
});

test("wrangler kv writes, reads and deletes a key", async () => {
  await createNamespaces(cluster.url, ["my_shop"]);
  await kv(`key put a/b ${inShop} --ttl 3600 --metadata {"by":"ann"}`, "é & more");
  const native = await retryingFetch(`${cluster.url}/v1/ns/my_shop/keys/a%2Fb`);
  expect(await native.text()).toBe("é & more");
  expect(native.headers.get("KV-Metadata")).toBe('{"by":"ann"}');
  expect(native.headers.has("KV-Expires")).toBe(true);
  expect(await kv(`key get a/b ${inShop} --text`)).toBe("é & more\n");
  await kv(`key delete a/b ${inShop}`);
  expect((await retryingFetch(`${cluster.url}/v1/ns/my_shop/keys/a%2Fb`)).status).toBe(404);
});

test("wrangler kv writes, lists, reads and deletes many keys", async () => {
  // More than one request, and more than one page of the list.
  const pairs = Array.from({ length: 1100 }, (_, i) => ({ key: `k${i}`, value: `value ${i}` }));
  const file = join(folder, "keys.json");
  writeFileSync(file, JSON.stringify(pairs));
  expect(await kv(`bulk put ${file} ${inShop}`)).toContain("Success");
  const listed = JSON.parse(await kv(`key list ${inShop}`)) as { name: string }[];
  expect(listed.map(({ name }) => name)).toEqual(pairs.map(({ key }) => key).toSorted());
  writeFileSync(file, JSON.stringify(["k0", "none"]));
  expect(await kv(`bulk get ${file} ${inShop}`)).toContain('"value 0"');
  writeFileSync(file, JSON.stringify(pairs.slice(1).map(({ key }) => key)));
  expect(await kv(`bulk delete ${file} ${inShop} --force`)).toContain("Success");
  const left = await retryingFetch(`${cluster.url}/v1/ns/my_shop/keys`);
  expect(await left.json()).toMatchObject({ keys: [{ name: "k0" }] });
});
