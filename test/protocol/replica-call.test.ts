import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { backupWriterId, callReplica, type ReplicaCall } from "../../src/protocol/replica-call.ts";
import { parseSettings } from "../../src/protocol/settings.ts";

const vars = {
  REPLICAS: "3",
  REGIONS: "weur",
  HEARTBEAT_MS: "50",
  ELECTION_MIN_MS: "150",
  ELECTION_MAX_MS: "300",
};

const remote = {
  ...vars,
  REPLICA_SECRET: "a-secret-of-the-tests",
  REPLICA_URLS: JSON.stringify({
    1: "https://one.example/",
    2: "http://two.example:8080/below/",
    3: "https://three.example",
  }),
};
const call: ReplicaCall = { path: "/peer", method: "POST", body: "messages" };

let objectStatus = 200;
/** The calls to Durable Objects: name, options, URL and init. */
const objectCalls: unknown[] = [];
const objectsIn = (jurisdiction: string) => ({
  idFromName: (name: string) => `${name}${jurisdiction}`,
  get: (name: string, options: unknown) => {
    const fetch = async (url: string, init: RequestInit): Promise<Response> => {
      objectCalls.push([name, options, url, init]);
      return new Response("from the object", { status: objectStatus });
    };
    return { fetch };
  },
  jurisdiction: (name: string) => objectsIn(` in ${name}`),
});
const objects = objectsIn("") as object as DurableObjectNamespace;

const fetched = vi.fn<typeof fetch>(async () => new Response("from the gateway"));

beforeEach(() => vi.stubGlobal("fetch", fetched));
afterEach(() => {
  vi.unstubAllGlobals();
  fetched.mockClear();
  objectCalls.length = 0;
  objectStatus = 200;
});

const two = { namespace: "shop", id: "2", region: "weur" };

test("Without URLs, calls go to a Durable Object with a location hint and no retries", async () => {
  const response = await callReplica(objects, parseSettings(vars), two, call);
  expect(await response.text()).toBe("from the object");
  const options = { locationHint: "weur", retry: { maxRetries: 0 } };
  const init = { method: "POST", body: "messages" };
  expect(objectCalls).toEqual([["shop/2", options, "https://replica/peer", init]]);
  expect(fetched).not.toHaveBeenCalled();
});

test.each([
  ["eu", "1", "weur"],
  ["eu", "2", "eeur"],
  ["eu", "3", "weur"],
  ["fedramp", "1", "enam"],
  ["fedramp", "2", "wnam"],
  ["fedramp", "7", "enam"],
  ["fedramp-high", "1", "enam"],
  ["us", "2", "wnam"],
])("In the jurisdiction %s, replica %s gets the hint %s", async (name, id, locationHint) => {
  for (const region of ["local", "oc"]) {
    const replica = { namespace: `${name}.orders`, id, region };
    await callReplica(objects, parseSettings(vars), replica, call);
  }
  const options = { locationHint, retry: { maxRetries: 0 } };
  const init = { method: "POST", body: "messages" };
  const expected = [`${name}.orders/${id} in ${name}`, options, "https://replica/peer", init];
  expect(objectCalls).toEqual([expected, expected]);
});

test("The backup writer of a jurisdiction is in that jurisdiction, without a hint", async () => {
  const writer = { namespace: "eu.orders", id: backupWriterId, region: "local" };
  await callReplica(objects, parseSettings(vars), writer, call);
  const options = { retry: { maxRetries: 0 } };
  const init = { method: "POST", body: "messages" };
  expect(objectCalls).toEqual([["eu.orders/backups in eu", options, "https://replica/peer", init]]);
});

test("With URLs, calls go to the gateway of the other Worker, with the secret and without redirects", async () => {
  const { signal } = new AbortController();
  const response = callReplica(objects, parseSettings(remote), two, { ...call, signal });
  expect(fetched, "sent synchronously").toHaveBeenCalledExactlyOnceWith(
    "http://two.example:8080/below/_replica/shop/2/peer",
    {
      method: "POST",
      body: "messages",
      signal,
      headers: { Authorization: "Bearer a-secret-of-the-tests" },
      redirect: "manual",
    },
  );
  expect(await (await response).text()).toBe("from the gateway");
  expect(objectCalls).toEqual([]);
});

describe("A replica whose URL is that of this Worker", () => {
  const settings = parseSettings(remote);
  const one = { namespace: "shop", id: "1", region: "weur" };
  const ownUrl = "https://one.example";

  test("is called through the binding, with a flag", async () => {
    const response = await callReplica(objects, settings, one, call, ownUrl);
    expect(await response.text()).toBe("from the object");
    const options = { locationHint: "weur", retry: { maxRetries: 0 } };
    const init = { method: "POST", body: "messages", headers: { "KV-Only-Replicas": "1" } };
    expect(objectCalls).toEqual([["shop/1", options, "https://replica/peer", init]]);
    expect(fetched).not.toHaveBeenCalled();
  });

  test("is called at its URL if the object here is no replica", async () => {
    objectStatus = 421;
    const response = await callReplica(objects, settings, one, call, ownUrl);
    expect(await response.text()).toBe("from the gateway");
    expect(fetched.mock.calls[0]![1]!.headers).toEqual({
      Authorization: "Bearer a-secret-of-the-tests",
    });
  });

  test("leaves the others to their own Workers", async () => {
    const response = await callReplica(objects, settings, two, call, ownUrl);
    expect(await response.text()).toBe("from the gateway");
    expect(objectCalls).toEqual([]);
  });
});

test("A replica without a URL is never called on this Worker", async () => {
  const four = { namespace: "shop", id: "4", region: "weur" };
  const response = callReplica(objects, parseSettings(remote), four, call);
  await expect(response).rejects.toThrow("REPLICA_URLS has no replica 4");
  expect([objectCalls, fetched.mock.calls]).toEqual([[], []]);
});
