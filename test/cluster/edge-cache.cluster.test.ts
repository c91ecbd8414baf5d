// @module-tag long
/** The edge cache on workerd, which can detach buffers, and ties each promise to the request that created it. */
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

let miniflare: Miniflare;
/** The warnings and errors of the runtime and the Workers. */
const complaints: string[] = [];
const rootToken = "root-token-".padEnd(40, "x");

beforeAll(async () => {
  const common = {
    compatibilityDate,
    compatibilityFlags: ["enable_request_signal"],
    unsafeDirectSockets: [{ host: "127.0.0.1", port: 0 }],
  };
  const caller = "export default { fetch: (request, env) => env.STORE.fetch(request) };";
  miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      handleStructuredLogs: ({ level, message }: { level: string; message: string }) => {
        if (level === "warn" || level === "error") complaints.push(message);
      },
      workers: [
        {
          ...common,
          name: "caller",
          modules: [{ type: "ESModule", path: "caller.mjs", contents: caller }],
          serviceBindings: {
            STORE: { name: "store", entrypoint: "Store", props: { namespace: "bound" } },
          },
        },
        {
          ...common,
          name: "store",
          modules: [{ type: "ESModule", path: "store.mjs", contents: await bundleWorker(null) }],
          bindings: { ...steadyTimers, KV_ROOT_TOKEN: rootToken, REGIONS: "local" },
          durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
        },
      ],
    }),
  );
  await miniflare.ready;
});

afterAll(() => miniflare.dispose());

/** A value of 4,000 bytes, each part of which shows its number. */
const valueOf = (n: number): string => String(n).padStart(8, "0").repeat(500);

describe.each([
  { route: "HTTP", worker: "store", namespace: "direct", token: rootToken },
  { route: "a service binding", worker: "caller", namespace: "_", token: null },
])("Over $route", ({ worker, namespace, token }) => {
  async function send(path: string, init: RequestInit = {}) {
    const { origin } = await miniflare.unsafeGetDirectURL(worker);
    const headers = token === null ? {} : { Authorization: `Bearer ${token}` };
    const url = `${origin}/v1/ns/${namespace}/keys/${path}`;
    const response = await retryingFetch(url, { ...init, headers });
    const isHit = response.headers.get("KV-Cache") === "hit";
    return { status: response.status, body: await response.text(), isHit };
  }
  const get = (key: string, bound: string) =>
    send(`${key}?consistency=bounded&max_staleness=${bound}`);

  async function put(key: string, n: number): Promise<void> {
    const { status, body } = await send(key, { method: "PUT", body: valueOf(n) });
    expect(status, body).toBeLessThan(300);
  }

  test("each hit has the whole value, and a missing key stays missing", async () => {
    await put("hot", 1);
    // The first responses can be from a replica that is behind, and are then not kept.
    for (const key of ["hot", "missing"])
      await expect.poll(() => get(key, "1h"), { timeout: 60_000 }).toMatchObject({ isHit: true });
    const hit = { status: 200, body: valueOf(1), isHit: true };
    for (let i = 0; i < 3; i++) expect(await get("hot", "1h")).toEqual(hit);
    const concurrent = await Promise.all(Array.from({ length: 16 }, () => get("hot", "1h")));
    for (const each of concurrent) expect(each).toEqual(hit);
    expect(await get("missing", "1h")).toMatchObject({ status: 404, isHit: true });
  });

  test("concurrent reads succeed during writes and renewals", async () => {
    await put("changing", 0);
    await put("steady", 0);
    let written = 0;
    let hits = 0;
    let isWriting = true;
    const write = async (): Promise<void> => {
      // Several bounds pass, so that reads start renewals in the background.
      const endMs = Date.now() + 2500;
      const isEnough = () => written >= 10 && hits >= 50 && Date.now() >= endMs;
      while (!isEnough()) {
        await put("changing", written + 1);
        written++;
      }
    };
    const read = async (key: string, bound: string): Promise<void> => {
      // oxlint-disable-next-line no-unmodified-loop-condition
      while (isWriting) {
        const least = key === "changing" ? written : 0;
        const { status, body, isHit } = await get(key, bound);
        expect(status, body).toBe(200);
        const n = Number(body.slice(0, 8));
        expect(body).toBe(valueOf(n));
        expect(n).toBeGreaterThanOrEqual(least);
        if (isHit) hits++;
      }
    };
    // The longest bound has hits on any machine.
    const readers = ["500ms", "500ms", "1s", "1h"].flatMap((bound) =>
      ["changing", "steady"].map((key) => read(key, bound)),
    );
    await Promise.all([write().finally(() => (isWriting = false)), ...readers]);
    expect(
      complaints.filter((text) => /promise|different request|detached|hung/i.test(text)),
    ).toEqual([]);
  });
});
