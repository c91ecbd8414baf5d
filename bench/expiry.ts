/**
 * Measures how long unrelated requests wait while many keys expire at once, and while a history is deleted:
 * `npm run bench -- expiry KEYS VALUE_BYTES` (default 10,000 of 1,000 bytes), with one replica and with three.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../src/cluster/start.ts";

const [keys = 10_000, valueBytes = 1000] = process.argv.slice(2).map(Number);
/** The time for which requests are measured if nothing shows the end of the work. */
const windowMs = 3000;

/** Sends a request that must succeed, and returns the response. */
async function succeed(method: string, url: string, body: string | null = null): Promise<Response> {
  const response = await fetch(url, { method, body });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${url}: ${response.status} ${text}`);
  return response;
}

/** @param expires Unix time in seconds. */
async function fill(base: string, expires?: number): Promise<void> {
  const value = "x".repeat(valueBytes);
  const header = { format: "quorumkv-export", version: 1, namespace: "bench", revision: 1 };
  for (let from = 0; from < keys; from += 1000) {
    const count = Math.min(1000, keys - from);
    const rows = Array.from({ length: count }, (_, i) => ({
      key: `session/${String(from + i).padStart(8, "0")}`,
      value,
      expires,
    }));
    const lines = [header, ...rows, { done: true, count, revision: 1 }];
    await succeed("POST", `${base}/import`, `${lines.map((l) => JSON.stringify(l)).join("\n")}\n`);
  }
}

/** Sends one put and one get at a time until the work ends. Returns the cells of the table. */
async function measure(base: string, work: () => Promise<unknown>): Promise<string[]> {
  const startMs = performance.now();
  const progress = { isDone: false };
  const slowest = async (method: string, body: string | null): Promise<string> => {
    let maxMs = 0;
    while (!progress.isDone) {
      const sentMs = performance.now();
      await succeed(method, `${base}/keys/${method}`, body);
      maxMs = Math.max(maxMs, performance.now() - sentMs);
      await sleep(5);
    }
    return `${maxMs.toFixed(0)} ms`;
  };
  const requests = Promise.all([slowest("PUT", "1"), slowest("GET", null)]);
  await work();
  progress.isDone = true;
  const duration = `${((performance.now() - startMs) / 1000).toFixed(1)} s`;
  return [...(await requests), duration];
}

/** Waits until the last key is deleted. A read at level `any` does not delete the key itself. */
async function awaitExpiry(base: string): Promise<void> {
  const url = `${base}/keys/session/${String(keys - 1).padStart(8, "0")}?consistency=any`;
  while ((await fetch(url, { method: "HEAD" })).status !== 404) await sleep(50);
}

const print = (cells: readonly string[]): void =>
  console.log(cells.map((cell) => cell.padStart(16)).join(""));

print(["replicas", "work", "slowest put", "slowest get", "duration"]);
for (const replicas of [1, 3]) {
  const state = mkdtempSync(join(tmpdir(), "quorumkv-bench-"));
  const cluster = await startCluster({ state, replicas });
  try {
    const base = `${cluster.url}/v1/ns/bench`;
    const report = async (name: string, work: () => Promise<unknown>): Promise<void> =>
      print([String(replicas), name, ...(await measure(base, work))]);
    await succeed("PUT", `${base}/keys/GET`, "1");
    const fillStartMs = Date.now();
    await fill(base);
    const expires = Math.ceil((Date.now() + 1.5 * (Date.now() - fillStartMs) + windowMs) / 1000);
    await fill(base, expires);
    if (Date.now() > expires * 1000) throw new Error("the keys have expired during their import");
    await sleep(Math.max(0, expires * 1000 - Date.now() - 100));
    await report("keys expire", () => awaitExpiry(base));
    await report("none", () => sleep(windowMs));
    await succeed("PUT", `${base}/history?keep=24h`);
    for (let round = 0; round < 3; round++) await fill(base);
    await report("history ends", () =>
      Promise.all([succeed("DELETE", `${base}/history`), sleep(windowMs)]),
    );
  } finally {
    await cluster.stop();
    rmSync(state, { recursive: true, force: true });
  }
}
