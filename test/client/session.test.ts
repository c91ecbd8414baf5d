/** Sessions, in the normal case and after the store has lost what they have seen. */
import { beforeEach, describe, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { app, lifetime } from "../edge/edge-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { RealStore } from "../support/edge/real-store.ts";

onRealStores();

let count = 0;
let store: RealStore;
let requests: Request[];
let kv: QuorumKV;

const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
  const request = new Request(url, init);
  requests.push(request.clone());
  return app.fetch(request, store.env, lifetime);
};

beforeEach(() => {
  store = new RealStore(`session-${count++}`);
  requests = [];
  kv = new QuorumKV({ url: "http://store.test", namespace: store.namespace, fetch });
});

async function restore(): Promise<void> {
  const url = `http://store.test/v1/ns/${store.namespace}`;
  const file = await (await fetch(`${url}/export`)).text();
  await kv.put("a", "lost");
  const imported = await fetch(`${url}/import?replace`, { method: "POST", body: file });
  expect(imported.status).toBe(200);
}

test("Sessions continue after a restore", async () => {
  await kv.put("a", "1");
  const open = kv.session();
  await restore();
  await open.put("b", "2");
  for (const session of [kv.session(), open, kv.session(open.bookmark), kv.session()])
    expect(await session.get("a")).toBe("1");
  expect(await open.get(["a", "b"])).toEqual(
    new Map([
      ["a", "1"],
      ["b", "2"],
    ]),
  );
});

test.each(["get", "list", "several"] as const)(
  "A session whose state was lost reads the present one: %s",
  async (call) => {
    await kv.put("a", "1");
    const session = kv.session();
    await restore();
    const read = {
      get: () => session.get("a"),
      list: async () => (await session.list()).keys[0]!.name,
      several: async () => (await session.get(["a"])).get("a"),
    };
    requests.length = 0;
    expect(await read[call]()).toBe(call === "list" ? "a" : "1");
    expect(await read[call]()).toBe(call === "list" ? "a" : "1");
    const levels = requests.map(({ url }) => new URL(url).searchParams.get("consistency"));
    // Only the first read needs another request.
    expect(levels).toEqual(["session", null, "session"]);
  },
);

test("Sessions continue after the store began anew", async () => {
  for (const value of ["1", "2", "3"]) await kv.put("a", value);
  const open = kv.session();
  await open.get("a");
  store = new RealStore(store.namespace);
  await new QuorumKV({ url: "http://store.test", namespace: store.namespace, fetch }).put(
    "a",
    "new",
  );
  expect(await open.get("a")).toBe("new");
  expect(await kv.session().get("a")).toBe("new");
  // The first linearizable response shows the client that its bookmark is outdated.
  await kv.put("b", "x");
  expect(kv.bookmark).toMatch(/^1\.1\.2\./);
  expect(await kv.session().get("b")).toBe("x");
  expect(requests.at(-1)!.headers.get("KV-Bookmark")).toBe(kv.bookmark);
});

describe("An older state in a response", () => {
  /** A client whose test responds to its requests in any order. */
  function scripted() {
    const pending: PromiseWithResolvers<Response>[] = [];
    const send = (): Promise<Response> => {
      const request = Promise.withResolvers<Response>();
      pending.push(request);
      return request.promise;
    };
    const scriptedKv = new QuorumKV({ url: "http://store.test", namespace: "shop", fetch: send });
    const respond = (request: number, revision: number, level = "linearizable"): void => {
      const headers = { "KV-Bookmark": `1.1.${revision}.shop`, "KV-Consistency": level };
      pending[request]!.resolve(new Response("x", { headers: { ...headers, "KV-Revision": "1" } }));
    };
    return { kv: scriptedKv, pending, respond };
  }

  test.each([
    ["counts if the request began later: the store began anew", "linearizable", false, 5],
    ["does not count if responses arrive out of order", "linearizable", true, 9],
    ["does not count if the read allows it", "any", false, 9],
  ])("%s", async (_, level, isConcurrent, expected) => {
    const { kv: client, respond } = scripted();
    const reads = [client.get("a")];
    if (isConcurrent) reads.push(client.get("a"));
    respond(0, 9);
    await reads[0];
    if (!isConcurrent) reads.push(client.get("a"));
    respond(1, 5, level);
    await reads[1];
    expect(client.bookmark).toBe(`1.1.${expected}.shop`);
  });

  test("does not count if another attempt began earlier", async () => {
    const { kv: client, pending, respond } = scripted();
    const repeated = client.get("a");
    const read = client.get("a");
    respond(1, 9);
    await read;
    pending[0]!.reject(new TypeError("fetch failed"));
    await expect.poll(() => pending.length).toBe(3);
    // A follower can know the result of the first attempt, but not yet what followed.
    respond(2, 8);
    await repeated;
    expect(client.bookmark).toBe("1.1.9.shop");
  });
});
