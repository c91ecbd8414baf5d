// @module-tag long
/** A Worker whose configuration lacks something that the store needs. */
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { beforeAll, expect, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { type Fetch, withRetries } from "../support/clients/retrying-fetch.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

let worker = "";
beforeAll(async () => {
  worker = await bundleWorker(null, "src/worker.ts");
});

interface Configuration {
  readonly compatibilityDate?: string;
  readonly compatibilityFlags?: readonly string[];
  readonly durableObjects?: object | undefined;
}

/** Sends requests to a Worker. Returns the responses, and the log. */
async function request(
  configuration: Configuration,
  ...requests: readonly (readonly [method: string, path: string])[]
): Promise<{ readonly responses: readonly string[]; readonly log: string }> {
  let log = "";
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      modules: [{ type: "ESModule", path: "worker.mjs", contents: worker }],
      compatibilityDate,
      compatibilityFlags: ["enable_request_signal"],
      bindings: { OPEN_STORE: "on" },
      durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
      handleStructuredLogs: ({ message }) => (log += `${message}\n`),
      ...configuration,
    } as unknown as Parameters<typeof convertV4MiniflareOptions>[0]),
  );
  const once: Fetch = (url, init) => miniflare.dispatchFetch(url, init as never) as never;
  // With wrong objects, the 503 of /readyz is the expected response.
  const dispatch = configuration.durableObjects === undefined ? withRetries(once) : once;
  try {
    const responses: string[] = [];
    for (const [method, path] of requests) {
      const url = `http://store${path}`;
      const response = await dispatch(url, { method });
      responses.push(`${response.status} ${await response.text()}`);
    }
    return { responses, log };
  } finally {
    await miniflare.dispose();
  }
}

const key = "/v1/ns/default/keys/a";

test("A Worker needs no binding for its own class Replica", async () => {
  const unbound = {
    durableObjects: undefined,
    additionalUnboundDurableObjects: [{ className: "Replica", useSQLite: true }],
  };
  const { responses } = await request(
    unbound,
    ["PUT", key],
    ["GET", key],
    ["GET", "/readyz?verbose"],
  );
  expect(responses.map((response) => response.slice(0, 3))).toEqual(["201", "200", "200"]);
});

test("A class that is not declared as a Durable Object is named in the response and in the log", async () => {
  const { responses, log } = await request({ durableObjects: {} }, ["GET", key], ["PUT", key]);
  const remedy = "the Worker has no Durable Object class Replica: export it from the main module";
  for (const response of responses) {
    expect(response).toMatch(/^500 .*"code":"misconfigured","outcome":"not_applied"/);
    expect(response).toContain(JSON.stringify(remedy).slice(1, -1));
  }
  expect(log.split(remedy)).toHaveLength(2);
});

test("A class without SQL storage is named in the response and in the log", async () => {
  const durableObjects = { REPLICA: { className: "Replica", useSQLite: false } };
  const remedy = 'add [[migrations]] with tag = "v1" and new_sqlite_classes = ["Replica"]';
  for (const method of ["GET", "PUT"]) {
    const { responses, log } = await request({ durableObjects }, [method, key], ["GET", "/readyz"]);
    expect(responses[0]).toMatch(/^500 .*"code":"misconfigured","outcome":"not_applied"/);
    expect(responses[0]).toContain(JSON.stringify(remedy).slice(1, -1));
    expect(responses[1]).toContain(remedy);
    expect(log).toContain(remedy);
  }
});

test("Missing compatibility flags are named in the log and by /readyz", async () => {
  const effects = [
    "ctx.exports.Store does not exist, so a Worker cannot use its own store: set compatibility_date to 2025-11-17 or later",
    "locks are acquired for clients that have gone: add enable_request_signal to compatibility_flags",
  ];
  const old = { compatibilityDate: "2025-11-16", compatibilityFlags: [] };
  const { responses, log } = await request(old, ["PUT", key], ["GET", "/readyz?verbose"]);
  expect(responses[0]).toMatch(/^201/);
  for (const effect of effects) {
    expect(log).toContain(effect);
    expect(responses[1]).toContain(`[!]${effect}`);
  }
  const recent = { compatibilityDate: "2025-11-17" };
  const { responses: later, log: laterLog } = await request(recent, ["GET", "/readyz?verbose"]);
  for (const effect of effects) expect(later[0] + laterLog).not.toContain(effect);
});
