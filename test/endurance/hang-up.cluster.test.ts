// @module-tag long
/** One workerd: clients that disconnect must not affect others whose requests share their calls. */
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Pool } from "undici";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Random } from "../../src/raft/random.ts";
import { maxOpenViews, maxWatchers } from "../../src/protocol/limits.ts";
import { eventually } from "../support/eventually.ts";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import { retryingFetch, createNamespaces } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";
import { Workerd } from "../support/clusters/workerd.ts";

/** Without a proxy in front, so that it notices when a client disconnects. */
let workerd: Workerd;
let folder: string;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "quorumkv-hang-up-"));
  const port = await reservePort();
  const vars = { REPLICAS: "3", REGIONS: "local", HEARTBEAT_MS: "100" };
  workerd = new Workerd({
    folder,
    port,
    script: await bundleWorker(null),
    vars: { ...vars, ...steadyTimers },
  });
  await workerd.start();
  await createNamespaces(workerd.url, ["shop"]);
});

afterAll(async () => {
  await workerd.kill();
  rmSync(folder, { recursive: true, force: true });
});

const urlOf = (key: string): string => `${workerd.url}/v1/ns/shop/keys/${key}`;

/** Sends a complete put and disconnects after a delay without reading the response. */
const putAndLeave = (key: string, afterMs: number): Promise<void> =>
  new Promise((resolve) => {
    const { hostname, port, pathname } = new URL(urlOf(key));
    const socket = connect(Number(port), hostname, () => {
      socket.write(`PUT ${pathname} HTTP/1.1\r\nHost: kv\r\nContent-Length: 4\r\n\r\nleft`);
      // A normal close would be noticed only when the response is sent.
      setTimeout(() => socket.resetAndDestroy(), afterMs);
    });
    socket.on("error", () => {});
    socket.on("close", () => resolve());
  });

/**
 * Sends requests from many clients until `count` are done. Counts the responses by status. A
 * request that is refused as `overloaded` had no effect and is repeated.
 */
async function ask(count: number, method: "GET" | "PUT", key: string) {
  const statuses: Record<number, number> = {};
  const pool = new Pool(workerd.url, { connections: 32 });
  const { pathname: path } = new URL(urlOf(key));
  let made = 0;
  const client = async (): Promise<void> => {
    while (made++ < count) {
      const body = method === "PUT" ? "x" : null;
      let response = await pool.request({ path, method, body });
      while ((await response.body.text()).includes('"overloaded"')) {
        await pause(50);
        response = await pool.request({ path, method, body });
      }
      statuses[response.statusCode] = (statuses[response.statusCode] ?? 0) + 1;
    }
  };
  await Promise.all(Array.from({ length: 32 }, client));
  await pool.close();
  return statuses;
}

test("hundreds of clients that disconnect do not affect others", async () => {
  const random = new Random(1);
  await ask(1, "PUT", "steady");
  const steady = ask(2000, "PUT", "steady");
  const left: string[] = [];
  for (let wave = 0; wave < 20; wave++) {
    const keys = Array.from({ length: 50 }, (_, i) => `left/${wave}-${i}`);
    await Promise.all(keys.map((key) => putAndLeave(key, random.between(0, 40))));
    left.push(...keys);
  }
  expect(await steady).toEqual({ 200: 2000 });
  const { headers } = await retryingFetch(urlOf("steady"));
  expect(headers.get("KV-Version")).toBe("2001");
  // A complete request takes effect once or not at all. On a busy machine, more clients leave before that.
  const versions: (string | null)[] = [];
  // All at once might exceed the limit of waiting requests.
  for (let at = 0; at < left.length; at += 50) {
    const some = left.slice(at, at + 50).map(async (key) => {
      const response = await retryingFetch(urlOf(key), { method: "HEAD" });
      return response.status === 404 ? "none" : response.headers.get("KV-Version");
    });
    versions.push(...(await Promise.all(some)));
  }
  expect(versions.filter((version) => version !== "none" && version !== "1")).toEqual([]);
  expect(versions).toContain("1");
});

/**
 * Sends puts of 60 kB whose last bytes arrive at the same moment, and disconnects before most of
 * them are in a call.
 */
async function putAtOnceAndLeave(count: number, afterMs: number): Promise<void> {
  const { hostname, port, pathname } = new URL(urlOf("large"));
  const head = `PUT ${pathname} HTTP/1.1\r\nHost: kv\r\nContent-Length: 60000\r\n\r\n`;
  const sockets = Array.from({ length: count }, () => connect(Number(port), hostname));
  for (const socket of sockets) socket.on("error", () => {}).write(head + "x".repeat(59_999));
  await pause(50);
  for (const socket of sockets) socket.write("x");
  await pause(afterMs);
  for (const socket of sockets) socket.resetAndDestroy();
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

// test/service/failover/latency-bounds.slow.test.ts checks that it does not wait for them.
test("a request is served behind queued requests of disconnected clients", async () => {
  await ask(1, "PUT", "quick");
  for (let afterMs = 20; afterMs <= 160; afterMs += 20) {
    await putAtOnceAndLeave(60, afterMs);
    expect(await (await retryingFetch(urlOf("quick"))).text()).toBe("x");
  }
});

test("requests that share calls are answered after the runtime has optimised the code", async () => {
  await ask(1, "PUT", "hot");
  expect(await ask(25_000, "GET", "hot")).toEqual({ 200: 25_000 });
});

type Hangup = "destroy" | "resetAndDestroy";

/** Sends GET requests on connections of their own, and closes these without reading a response. */
async function getAndLeave(paths: readonly string[], how: Hangup, afterMs: number): Promise<void> {
  const { hostname, port } = new URL(workerd.url);
  const sockets = paths.map((path) => {
    const socket = connect(Number(port), hostname);
    socket.on("error", () => {}).write(`GET ${path} HTTP/1.1\r\nHost: kv\r\n\r\n`);
    return socket.pause();
  });
  await pause(afterMs);
  for (const socket of sockets) socket[how]();
}

test.each([
  ["reset", "resetAndDestroy"],
  // The platform takes a normal close for the end of the request body.
  ["closed normally", "destroy"],
] as const)("long polls whose connections were %s leave room for others", async (_, how) => {
  await ask(1, "PUT", "watched");
  const polls = Array.from({ length: maxWatchers }, () => "/v1/ns/shop/watch?wait=60s");
  await getAndLeave(polls, how, 2000);
  // Others serve new watches only while the leader has no room.
  await eventually("the leader serves a new watch", async () => {
    const response = await fetch(`${workerd.url}/v1/ns/shop/watch?wait=0`);
    await response.text();
    return response.ok && response.headers.get("KV-Served-By")!.includes("/leader/");
  });
});

test("exports of clients that disconnect leave room for others", async () => {
  const put = (i: number) =>
    retryingFetch(urlOf(`exported/${i}`), { method: "PUT", body: "x".repeat(1_000_000) });
  // More than all buffers in between hold.
  const written = await Promise.all(Array.from({ length: 8 }, (_, i) => put(i)));
  expect(written.every(({ status }) => status === 201)).toBe(true);
  const exports = Array.from({ length: maxOpenViews }, () => "/v1/ns/shop/export");
  await getAndLeave(exports, "destroy", 500);
  await eventually("there is room for an export", async () => {
    const response = await fetch(`${workerd.url}/v1/ns/shop/export?timeout=1s`);
    await response.body!.cancel();
    return response.status === 200;
  });
});

/** Waits for a lock, and disconnects. */
const waitAndLeave = (job: string, how: Hangup): Promise<void> =>
  new Promise((resolve) => {
    const { hostname, port } = new URL(workerd.url);
    const socket = connect(Number(port), hostname, () => {
      const path = `/v1/ns/shop/locks/${job}?ttl=1h&wait=60s`;
      socket.write(`POST ${path} HTTP/1.1\r\nHost: kv\r\nContent-Length: 4\r\n\r\nleft`);
      setTimeout(() => socket[how](), 200);
    });
    socket.on("error", () => {});
    socket.on("close", () => resolve());
  });

test.each([
  ["resets its connection", "resetAndDestroy"],
  // The platform takes a plain close for the end of the request body, and the request waits on.
  ["closes it normally", "destroy"],
] as const)("a client that waits for a lock and %s does not block it", async (_, how) => {
  const url = `${workerd.url}/v1/ns/shop/locks/${how}`;
  const lock = (query: string) => fetch(`${url}?ttl=1h&${query}`, { method: "POST", body: "here" });
  const { token } = await (await lock("wait=1s")).json<{ token: number }>();
  await Promise.all([1, 2, 3].map(() => waitAndLeave(how, how)));
  // On a busy machine, their first attempts may still be under way.
  expect((await lock("wait=0")).status).toBe(409);
  expect((await fetch(`${url}?token=${token}`, { method: "DELETE" })).status).toBe(204);
  // The abandoned requests would get the lock first.
  await pause(100);
  expect((await lock("wait=20s")).status).toBe(200);
  expect(await (await retryingFetch(urlOf(how))).text()).toBe("here");
});
