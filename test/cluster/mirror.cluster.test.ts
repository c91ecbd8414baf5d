// @module-tag long
/** Local cluster: a change reaches a mirror in Node and in Chromium, although the follower of its watch has failed. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { build } from "esbuild";
import { chromium } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished, test, type TestContext } from "vitest";
import * as client from "../../src/client/index.ts";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import * as mirrors from "../../src/structures/mirror.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { eventually, maxWaitMs } from "../support/eventually.ts";
import { browserPath, hasSandbox, quietFlags } from "../support/programs/browser.ts";

interface Reading {
  readonly value: string | null;
  /** By its own account, the mirror has all writes from before this Unix time. */
  readonly provedMs: number;
  /** The header `KV-Served-By` of the last watch. */
  readonly servedBy: string | null;
}

/** Runs in Node and in the browser, and so may use only its arguments. */
async function openFlags(
  { QuorumKV, mirror }: typeof client & typeof mirrors,
  url: string,
  signal?: AbortSignal,
): Promise<() => Reading> {
  let servedBy: string | null = null;
  const noting = async (target: string, init?: RequestInit): Promise<Response> => {
    const response = await fetch(target, init);
    if (target.includes("/watch")) servedBy = response.headers.get("KV-Served-By");
    return response;
  };
  const kv = new QuorumKV({ url, fetch: noting, timeout: "2m" });
  const flags = await mirror(kv, {
    prefix: "flags/",
    maxStaleness: "5s",
    staleIfError: "any",
    signal,
  });
  return () => ({ provedMs: Date.now() - flags.ageMs, value: flags.get("flags/kill"), servedBy });
}

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ vars: steadyTimers });
});

afterAll(() => cluster.stop());

const faults: Readonly<Record<string, (id: string) => Promise<void>>> = {
  hangs: (id) => cluster.pause(id),
  "is cut off": (id) => cluster.partition([[id], ["1", "2", "3"].filter((other) => other !== id)]),
};

/** Reports the times, which depend on the machine. */
async function failFollowers(
  open: () => Promise<() => Reading | Promise<Reading>>,
  { annotate }: TestContext,
): Promise<void> {
  const kv = new client.QuorumKV({ url: cluster.url, retryMs: maxWaitMs });
  await kv.put("flags/kill", "off");
  const read = await open();
  for (const [name, strike] of Object.entries(faults)) {
    // The watch has settled at a replica, and the group is idle.
    await sleep(10_000);
    const servedBy = await eventually("the watch is open", async () => (await read()).servedBy);
    const [, role, id = ""] = servedBy.split("/");
    await strike(id);
    await kv.put("flags/kill", name);
    const writtenMs = Date.now();
    let claimedMs = -Infinity;
    await eventually("the mirror has the change", async () => {
      const { value, provedMs } = await read();
      if (value !== name) claimedMs = Math.max(claimedMs, provedMs);
      return value === name;
    });
    await annotate(`the ${role} of the watch ${name}: ${Date.now() - writtenMs} ms`);
    expect(claimedMs).toBeLessThanOrEqual(writtenMs);
    await cluster.resume(id);
    await cluster.heal();
  }
}

test("A change reaches a mirror in Node behind a failed follower", (context) => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  return failFollowers(
    () => openFlags({ ...client, ...mirrors }, cluster.url, stop.signal),
    context,
  );
});

test.skipIf(browserPath === null)(
  "A change reaches a mirror in Chromium behind a failed follower",
  async (context) => {
    const { outputFiles } = await build({
      stdin: {
        contents: 'export * from "./client/index.ts"; export * from "./structures/mirror.ts";',
        resolveDir: join(import.meta.dirname, "../../src"),
      },
      bundle: true,
      globalName: "quorumkv",
      write: false,
    });
    const browser = await chromium.launch({
      executablePath: browserPath!,
      chromiumSandbox: hasSandbox,
      args: [...quietFlags],
    });
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    // The page has another origin than the store, so it sees only the headers that CORS exposes.
    await page.goto(`http://localhost:${new URL(cluster.url).port}/v1/ns`, { timeout: maxWaitMs });
    await failFollowers(async () => {
      await page.evaluate(`${outputFiles[0]!.text};
      (${String(openFlags)})(quorumkv, "${cluster.url}").then((read) => void (globalThis.read = read))`);
      return () => page.evaluate<Reading>("read()");
    }, context);
  },
);
