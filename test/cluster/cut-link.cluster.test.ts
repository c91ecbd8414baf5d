/** Exports in workerd whose edge cannot reach the leader. Their requests share a relay, but may not share its calls and signals. */
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { deployedTimers } from "../../src/cluster/vars.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

const rootToken = "root-token-".padEnd(40, "x");

let miniflare: Miniflare;
let url: string;
const log: string[] = [];

beforeAll(async () => {
  const contents = await bundleWorker(null, "test/cluster/cut-link/worker.ts");
  miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      modules: [{ type: "ESModule", path: "worker.mjs", contents }],
      compatibilityDate,
      compatibilityFlags: ["enable_request_signal"],
      durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
      bindings: { KV_ROOT_TOKEN: rootToken, REGIONS: "local", ...deployedTimers },
      handleStructuredLogs: ({ message }) => void log.push(message),
    }),
  );
  url = (await miniflare.ready).origin;
});

afterAll(() => miniflare.dispose());

async function send(method: string, path: string, body?: string): Promise<string> {
  const init = { method, body, headers: { Authorization: `Bearer ${rootToken}` } };
  const response = await retryingFetch(url + path, init);
  const text = await response.text();
  expect(response.ok, text).toBe(true);
  return text;
}

/**
 * Runs four parallel exports of `values` behind a cut link, and checks them. Returns the calls of the edge; none if a busy machine
 * has moved the leader.
 */
async function exportBehindCutLink(
  name: string,
  values: Record<string, string>,
): Promise<string[]> {
  const path = `/v1/ns/${name}`;
  const readMembers = async () => JSON.parse(await send("GET", `${path}/cluster/members`));
  for (const [key, value] of Object.entries(values))
    await send("PUT", `${path}/keys/${key}`, value);
  const { leader, term } = await readMembers();
  await send("PUT", "/cut", `${name}/${leader}`);
  const exports = await Promise.all([1, 2, 3, 4].map(() => send("GET", `${path}/export`)));
  const calls = JSON.parse(await send("PUT", "/cut", ""));
  for (const text of exports) {
    const lines = text
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    const entries = lines.filter(({ key }) => key !== undefined);
    expect(Object.fromEntries(entries.map(({ key, value }) => [key, value]))).toEqual(values);
    expect(lines.at(-1)).toMatchObject({ done: true });
  }
  expect(log.filter((line) => /different request|Uncaught/.test(line))).toEqual([]);
  return (await readMembers()).term === term ? calls : [];
}

test.each([
  ["find a relay with pings", "ping", "1"],
  // The writes make the leader report load, so the edge searches instead.
  ["read all their pages through a relay", "page", "x".repeat(900_000)],
])("[F2] Parallel exports %s", async (_, type, value) => {
  const expected = ["lost openView", "relayed openView", `relayed ${type}`];
  let calls: string[] = [];
  // On a busy machine, the route can give up its attempt before the followers have responded.
  for (let i = 0; i < 10 && !expected.every((each) => calls.includes(each)); i++)
    calls = await exportBehindCutLink(`${type}-${i}`, { a: value, b: value, c: value });
  expect(calls).toEqual(expect.arrayContaining(expected));
});
