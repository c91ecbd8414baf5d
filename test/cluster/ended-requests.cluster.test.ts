// @module-tag long
/** workerd warns if a request resolves a promise of another one that has ended with its client. */
import { get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterEach, beforeEach, expect, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

const rootToken = "root-token-of-the-ended-requests-test";
const key = "/v1/ns/shop/keys/a";

/** Shorter than the second for which a request waits for a check of another one, in ms. */
const settleMs = 150;

let miniflare: Miniflare;
let url: string;
let log: string[];

const as = (token: string) => ({ headers: { Authorization: `Bearer ${token}` } });
const setMode = (body: string) => fetch(`${url}/state`, { method: "PUT", body });

async function waitForCount(name: string, count: number): Promise<void> {
  const read = async () => (await (await fetch(`${url}/state`)).json<never>())[name];
  await expect.poll(read, { interval: 10 }).toBeGreaterThanOrEqual(count);
}

beforeEach(async () => {
  log = [];
  const contents = await bundleWorker(null, "test/cluster/ended-requests/worker.ts");
  miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      modules: [{ type: "ESModule", path: "worker.mjs", contents }],
      compatibilityDate,
      compatibilityFlags: ["enable_request_signal"],
      durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
      bindings: { KV_ROOT_TOKEN: rootToken, REGIONS: "local", ...steadyTimers },
      unsafeDirectSockets: [{ host: "127.0.0.1" }],
      handleStructuredLogs: ({ message }) => void log.push(message),
    }),
  );
  url = (await miniflare.unsafeGetDirectURL()).origin;
  await retryingFetch(url + key, { method: "PUT", body: "1", ...as(rootToken) });
});

afterEach(() => miniflare.dispose());

/** A second request joins the held call of a first one, and its client disconnects. Returns the runtime's warnings. */
async function warningsAfterDisconnect(mode: string, token: string): Promise<string[]> {
  await setMode(mode);
  const sending = fetch(url + key, as(token));
  await waitForCount("held", mode === "search" ? 3 : 1);
  const joining = get(url + key, { ...as(token), agent: false }).on("error", () => {});
  await waitForCount("arrived", 2);
  await sleep(settleMs);
  // workerd notices only a reset before it has begun its response.
  joining.socket!.resetAndDestroy();
  await waitForCount("disconnected", 1);
  await sleep(settleMs);
  await setMode("healthy");
  // On a busy machine, the first request may time out.
  await (await sending).arrayBuffer();
  await sleep(settleMs);
  return log.filter((line) => line.includes("from a different request context"));
}

test("A client that disconnects during a shared leader check causes no warning", async () => {
  expect(await warningsAfterDisconnect("search", rootToken)).toEqual([]);
});

test("A client that disconnects during a shared check of its token causes no warning", async () => {
  const body = JSON.stringify({ namespaces: ["shop"], prefixes: [""], can: ["read"], ttl: "10m" });
  const response = await retryingFetch(`${url}/v1/tokens`, {
    method: "POST",
    body,
    ...as(rootToken),
  });
  const { token } = await response.json<{ token: string }>();
  expect(await warningsAfterDisconnect("slow", token)).toEqual([]);
});
