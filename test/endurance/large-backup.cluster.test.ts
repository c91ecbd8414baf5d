// @module-tag long
/**
 * A large backup, restored and made again, with the memory of the edge as Cloudflare measures it. The edge
 * has a process of its own, and the replica another.
 */
import { createHash, type Hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { gunzipSync, gzipSync } from "node:zlib";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { cpuSeconds } from "../support/measuring/cpu-seconds.ts";
import { findRuntime } from "../../src/cluster/runtime-process.ts";
import type { ClusterStatus } from "../../src/cluster/start.ts";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { CliUnderTest } from "../cli/cli-under-test.ts";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import { Inspector } from "../support/measuring/inspector.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";
import { Workerd } from "../support/clusters/workerd.ts";

const MiB = 1024 * 1024;

/** `BACKUP_BYTES=1000000000` selects the long run. Only that run limits the CPU time, which depends on the machine. */
const { BACKUP_BYTES } = process.env;
/** The size of all values together. The default needs a second invocation of the Worker for its backup. */
const totalBytes = Number(BACKUP_BYTES ?? 40 * MiB);
/** The long run has the largest value that is allowed, whose upload times out on a very slow machine. */
const largestBytes = (BACKUP_BYTES === undefined ? 2 : 25) * MiB;
/** Cloudflare's limits for an isolate, and by default for an invocation of a Worker. */
const maxMemoryBytes = 128e6;
const maxCpuSeconds = 30;
const maxCalls = 10_000;

/** A Worker that stores its requests in the bucket, which is faster than miniflare's own client. */
const putObject = `export default {
  async fetch(request, { BACKUPS }) {
    await BACKUPS.put(new URL(request.url).pathname.slice(1), await request.arrayBuffer());
    return new Response();
  },
};`;

const id = "2027-01-01T00-00-00Z-7";
const cli = new CliUnderTest();
let folder: string;
let replica: Workerd;
let edge: Miniflare;
let edgePid: number;
let inspector: Inspector;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "quorumkv-large-"));
  const port = await reservePort();
  const script = await bundleWorker(null);
  const vars = { REPLICAS: "1", REGIONS: "local", REPLICA_SECRET: "secret-of-this-test" };
  replica = new Workerd({ folder: join(folder, "replica"), port, script, vars });
  await replica.start();
  const shared = { compatibilityDate, r2Buckets: { BACKUPS: "backups" } };
  edge = new Miniflare(
    convertV4MiniflareOptions({
      workers: [
        {
          ...shared,
          name: "edge",
          modules: [{ type: "ESModule", path: "worker.mjs", contents: script }],
          compatibilityFlags: ["enable_request_signal", "global_fetch_strictly_public"],
          bindings: { ...vars, OPEN_STORE: "on", REPLICA_URLS: JSON.stringify({ 1: replica.url }) },
        },
        {
          ...shared,
          name: "bucket",
          modules: [{ type: "ESModule", path: "bucket.mjs", contents: putObject }],
        },
      ],
      resourcePersistencePath: join(folder, "edge"),
      host: "127.0.0.1",
      port: 0,
      inspectorPort: 0,
      cf: false,
      handleStructuredLogs: ({ level, message }) => level === "error" && console.log(message),
    }),
  );
  await edge.ready;
  edgePid = findRuntime()!;
  inspector = await Inspector.open(new URL(await edge.getInspectorURL()).host, "edge");
});

afterAll(async () => {
  inspector.close();
  await edge.dispose();
  await replica.kill();
  await rm(folder, { recursive: true });
});

/** Adds the lines of keys, which are equal in all exports of the same keys. */
function addKeyLines(hash: Hash, text: string): number {
  let keys = 0;
  for (const line of text.split("\n")) {
    if (!line.startsWith('{"key":')) continue;
    hash.update(line);
    keys++;
  }
  return keys;
}

/** Stores a backup, and returns the hash of its keys. */
async function storeBackup(): Promise<{ readonly hash: string; readonly count: number }> {
  const bucket = await edge.getWorker("bucket");
  const put = async (name: string, body: string | Uint8Array): Promise<void> => {
    const response = await bucket.fetch(`http://bucket/large/${name}`, { method: "PUT", body });
    if (!response.ok) throw new Error(await response.text());
  };
  const hash = createHash("sha256");
  const files: { name: string; bytes: number; sha256: string }[] = [];
  let count = 0;
  const addFile = async (text: string): Promise<void> => {
    const data = gzipSync(text, { level: 1 });
    const name = `${String(files.length + 1).padStart(4, "0")}.ndjson.gz`;
    const sha256 = createHash("sha256").update(data).digest("hex");
    files.push({ name, bytes: data.byteLength, sha256 });
    count += addKeyLines(hash, text);
    await put(`${id}/${name}`, data);
  };
  const keyOf = (n: number): string => `k${String(n).padStart(6, "0")}`;
  let text = '{"format":"quorumkv-export","version":1,"namespace":"large","revision":7}\n';
  // No compression shortens this value.
  const largest = randomBytes(largestBytes);
  text += `${JSON.stringify({ key: keyOf(0), value_b64: largest.toString("base64") })}\n`;
  let bytes = largest.byteLength;
  for (let n = 1; bytes < totalBytes; n++) {
    const value = `${n} ${randomBytes(1500).toString("base64")} `.repeat(120);
    text += `${JSON.stringify({ key: keyOf(n), value })}\n`;
    bytes += value.length;
    if (text.length < 16 * MiB) continue;
    await addFile(text);
    text = "";
  }
  const total = count + addKeyLines(createHash("sha256"), text);
  await addFile(`${text}${JSON.stringify({ done: true, count: total, revision: 7 })}\n`);
  const manifest = {
    format: "quorumkv-backup",
    version: 1,
    namespace: "large",
    id,
    created: 1,
    revision: 7,
    count,
    bytes: files.reduce((sum, file) => sum + file.bytes, 0),
    files,
  };
  await put(`${id}.json`, JSON.stringify(manifest));
  return { hash: hash.digest("hex"), count };
}

interface Usage {
  /** The most memory that the isolate of the edge used at a time. */
  readonly memoryBytes: number;
  /** Of the edge and of the simulated bucket. */
  readonly cpuSeconds: number;
  /** Calls of the replica. */
  readonly calls: number;
}

async function countCalls(): Promise<number> {
  const response = await fetch(`${replica.url}/v1/ns/large/cluster`);
  // The first command creates the namespace.
  const { replicas = [] } = await response.json<Partial<ClusterStatus>>();
  return replicas[0]?.counts?.requests ?? 0;
}

/** Runs a command, and measures what it uses. */
async function measure(...args: readonly string[]): Promise<{ output: string; usage: Usage }> {
  const env = { QUORUMKV_URL: String(await edge.ready), QUORUMKV_NAMESPACE: "large" };
  const before = { cpu: cpuSeconds([edgePid]), calls: await countCalls() };
  let memoryBytes = 0;
  const end = new AbortController();
  // An idle isolate collects no garbage, so a sample that begins as the command ends would never return.
  const ended = once(end.signal, "abort").then(() => 0);
  const sample = async (): Promise<void> => {
    while (!end.signal.aborted) {
      memoryBytes = Math.max(memoryBytes, await Promise.race([inspector.memoryBytes(), ended]));
      await sleep(2000);
    }
  };
  const sampling = sample();
  const startMs = performance.now();
  const output = await cli.output(args, { env, fetch }).finally(() => end.abort());
  const seconds = Math.round((performance.now() - startMs) / 1000);
  await sampling;
  const usage = {
    memoryBytes,
    cpuSeconds: cpuSeconds([edgePid]) - before.cpu,
    calls: (await countCalls()) - before.calls,
  };
  console.log(`${args[1]}: ${seconds} s, ${JSON.stringify(usage)}`);
  return { output, usage };
}

test("a large backup is restored and backed up within the memory of a Worker", async () => {
  const expected = await storeBackup();
  const restored = await measure("backup", "restore", "--json");
  expect(JSON.parse(restored.output)).toMatchObject({ imported: expected.count });
  const backedUp = await measure("backup", "create", "--json");
  const { id: newId, files } = JSON.parse(backedUp.output) as {
    id: string;
    files: { name: string }[];
  };
  const hash = createHash("sha256");
  const url = new URL(`/v1/ns/large/backups/${newId}/`, await edge.ready);
  for (const { name } of files) {
    const response = await fetch(new URL(name, url));
    addKeyLines(hash, gunzipSync(await response.arrayBuffer()).toString());
  }
  expect(hash.digest("hex")).toBe(expected.hash);
  for (const { usage } of [restored, backedUp]) {
    expect(usage.memoryBytes).toBeGreaterThan(0);
    expect(usage.memoryBytes).toBeLessThan(maxMemoryBytes);
  }
  // Other invocations write all but the first 32 MiB, in parts of 128 MiB.
  const invocations = 1 + Math.ceil((totalBytes - 32 * MiB) / (128 * MiB));
  if (BACKUP_BYTES !== undefined)
    expect(backedUp.usage.cpuSeconds / invocations).toBeLessThan(maxCpuSeconds);
  expect(backedUp.usage.calls / invocations).toBeLessThan(maxCalls);
}, 1_800_000);
