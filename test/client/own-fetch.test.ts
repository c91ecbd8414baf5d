/** Parallel gets share a request by default, unless the application's code could see the difference. */
import { AsyncLocalStorage } from "node:async_hooks";
import { afterEach, expect, test, vi } from "vitest";
import type { QuorumKV } from "../../src/client/index.ts";

afterEach(() => void vi.restoreAllMocks().unstubAllGlobals());

const url = "https://shop.test";
const requests: RequestInit[] = [];

/** Stands for the function of the runtime, and has its name. */
async function fetch(_url: string, init: RequestInit = {}): Promise<Response> {
  requests.push(init);
  const keys = [{ name: "a", found: false }];
  return Response.json({ keys }, { headers: { "KV-Revision": "1" } });
}

async function loadClient(globalFetch = fetch): Promise<typeof QuorumKV> {
  vi.stubGlobal("fetch", globalFetch);
  vi.resetModules();
  return (await import("../../src/client/index.ts")).QuorumKV;
}

async function requestsOfFive(get: (i: number) => Promise<unknown>): Promise<RequestInit[]> {
  await Promise.all([0, 1, 2, 3, 4].map(get));
  return requests.splice(0);
}

test("An application with its own fetch sees each get, unless it turns merging on", async () => {
  const Client = await loadClient();
  for (const [kv, count] of [
    [new Client(url), 1],
    [new Client(url, { fetch }), 5],
    [new Client({ fetch }), 5],
    [new Client(url, { mergeGets: false }), 5],
    [new Client(url, { fetch, mergeGets: true }), 1],
    [new Client({ fetch }, { mergeGets: true }), 1],
  ] as const)
    expect(await requestsOfFive(() => kv.get("a"))).toHaveLength(count);
});

test("A spy on the global fetch sees each get, also of an earlier client", async () => {
  const kv = new (await loadClient())(url);
  const spy = vi.spyOn(globalThis, "fetch");
  expect(await requestsOfFive(() => kv.get("a"))).toHaveLength(5);
  spy.mockRestore();
  expect(await requestsOfFive(() => kv.get("a"))).toHaveLength(1);
});

test("A mock that has replaced the global fetch before the import sees each get", async () => {
  const kv = new (await loadClient((...request) => fetch(...request)))(url);
  expect(await requestsOfFive(() => kv.get("a"))).toHaveLength(5);
});

test("A token function is asked in the context of each get", async () => {
  const tokens = new AsyncLocalStorage<number>();
  const kv = new (await loadClient())(url, { token: () => `${tokens.getStore()}` });
  const sent = await requestsOfFive((i) => tokens.run(i, () => kv.get("a")));
  expect(sent.map(({ headers }) => new Headers(headers).get("Authorization"))).toEqual(
    [0, 1, 2, 3, 4].map((i) => `Bearer ${i}`),
  );
});
