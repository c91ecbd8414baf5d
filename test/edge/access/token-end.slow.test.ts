import { Hono } from "hono";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { authenticate } from "../../../src/edge/access/authenticate.ts";
import { endWithToken } from "../../../src/edge/access/token-end.ts";
import { rights } from "../../../src/edge/permissions/principal.ts";
import type { EdgeEnv } from "../../../src/edge/env.ts";
import { lifetime, problemIn } from "../edge-under-test.ts";
import {
  accessControl,
  NamespacesUnderTest,
  newName,
  rootHeaders,
} from "../namespaces/namespaces-under-test.ts";
import { onRealStores, startMs } from "../store-under-test.ts";
import { errorIn } from "../workers-kv/kv-under-test.ts";
import { GuardedStore } from "./guarded-store.ts";
import { readOperations, workersKvPath, workersKvSamples } from "./sample-requests.ts";
import { maxWaitMs } from "../../support/eventually.ts";
import { lastLineBeforeBreak } from "../../support/stream.ts";

onRealStores();

/** As much of a WebSocket of the platform as the edge uses. */
class SocketUnderTest extends EventTarget {
  readyState = 1;
  closed: number | null = null;

  accept(): void {}

  close(code: number): void {
    this.readyState = 3;
    this.closed = code;
  }
}

beforeEach(() => {
  vi.stubGlobal("WebSocket", { OPEN: 1 });
});

afterEach(() => {
  vi.unstubAllGlobals();
});

/** Opens a socket with a token, and returns the end that sends to the client. */
async function open(store: GuardedStore, token: string) {
  const pair = { 0: new SocketUnderTest(), 1: new SocketUnderTest() };
  vi.stubGlobal("WebSocketPair", function WebSocketPair() {
    return pair;
  });
  const replica = new SocketUnderTest();
  const app = new Hono<EdgeEnv>();
  app.use(authenticate);
  const path = `/v1/ns/${store.namespace}/watch`;
  app.get(path, async (c) => {
    await endWithToken(c, replica as unknown as WebSocket);
    return c.text("");
  });
  const headers = { Authorization: `Bearer ${token}` };
  expect((await app.request(path, { headers }, store.env, lifetime)).status).toBe(200);
  return { client: pair[1], replica };
}

test.each([
  ["has expired", 1008, "10m", () => {}],
  ["cannot be checked", 1013, "1d", (store: GuardedStore) => store.unreachable.add("_quorumkv")],
])("A WebSocket whose token %s closes with %i", async (_, code, ttl, interfere) => {
  const store = new GuardedStore();
  const scope = { namespaces: [store.namespace], can: ["watch"], ttl } as const;
  const { client, replica } = await open(store, (await store.createToken(scope)).token);
  interfere(store);
  expect([client.closed, replica.closed]).toEqual([null, null]);
  vi.setSystemTime(Date.now() + 3_600_000);
  // The token is checked every 1.5 s.
  await vi.waitFor(() => expect([client.closed, replica.closed]).toEqual([code, 1000]), maxWaitMs);
});

/** A body whose last byte arrives an hour after the others. */
function slowBody(text: string): ReadableStream<Uint8Array> {
  const bytes = new TextEncoder().encode(text);
  const parts = [bytes.slice(0, -1), bytes.slice(-1)];
  return new ReadableStream(
    {
      pull(controller) {
        if (parts.length === 1) vi.setSystemTime(Date.now() + 3_600_000);
        const part = parts.shift();
        if (part === undefined) controller.close();
        else controller.enqueue(part);
      },
    },
    // Nothing is read before the request is.
    { highWaterMark: 0 },
  );
}

const revisionOf = (store: GuardedStore): number =>
  store.storeOf(store.namespace).driver.machine.state.revision;

const operations = await readOperations();

describe("A request whose token ends before its body is complete changes nothing", () => {
  const withBody = operations.filter(
    // A root token does not end.
    ({ body, needs }) => body !== undefined && !needs.includes("root"),
  );

  test.each(withBody.map((each) => [each.id, each] as const))("%s", async (_, request) => {
    const store = new GuardedStore();
    const token = await store.tokenFor(rights);
    const before = revisionOf(store);
    const path = request.path.replaceAll("NS", store.namespace);
    const response = await store.fetch(request.method, path, {
      token,
      body: slowBody(request.body!),
    });
    expect(response.status).toBe(401);
    expect(await response.json()).toMatchObject({ outcome: "not_applied" });
    expect(revisionOf(store)).toBe(before);
  });

  const ofWorkersKv = Object.entries(workersKvSamples).flatMap(([route, [, body]]) =>
    body === undefined ? [] : [[route, body] as const],
  );

  test.each(ofWorkersKv)("%s of Workers KV", async (route, body) => {
    const store = new GuardedStore();
    const token = await store.tokenFor(rights);
    const before = revisionOf(store);
    const [method = "", rest = ""] = route.split(" ");
    const path = `${workersKvPath}${rest.replace(":ns", store.namespace).replace("*", "a")}`;
    const sent = { token, body: slowBody(body.replace("NS", store.namespace)) };
    expect(await errorIn(await store.fetch(method, path, sent))).toMatchObject({ status: 401 });
    expect(revisionOf(store)).toBe(before);
  });
});

test("A token that has ended learns nothing of the names of namespaces", async () => {
  const store = new GuardedStore();
  const title = '{"title":"Shop of Ann"}';
  const renamed = await store.fetch("PUT", `${workersKvPath}/${store.namespace}`, { body: title });
  expect(renamed.status).toBe(200);
  const { token } = await store.createToken({ namespaces: ["*"], can: ["admin"] });
  const taken = await store.fetch("POST", workersKvPath, { token, body: title });
  expect(await errorIn(taken)).toMatchObject({ status: 400 });
  const late = await store.fetch("POST", workersKvPath, { token, body: slowBody(title) });
  expect(await errorIn(late)).toMatchObject({ status: 401 });
});

test("A write is not repeated after its token has expired", async () => {
  const store = new NamespacesUnderTest(accessControl);
  const name = newName();
  expect((await store.send("PUT", `/${name}`, null, rootHeaders)).status).toBe(201);
  // It is valid for a minute.
  const headers = await store.authorize([name], ["write"]);
  vi.setSystemTime(Date.now() + 59_000);
  store.before.set(`${name} /client`, () => {
    vi.setSystemTime(Date.now() + 1000);
    throw new Error("lost");
  });
  const response = await store.send("PUT", `/${name}/keys/a`, "1", headers);
  // The replica may have received the first attempt.
  expect(await problemIn(response)).toMatchObject({ code: "outcome_unknown", outcome: "unknown" });
  expect((await store.send("GET", `/${name}/keys/a`, null, rootHeaders)).status).toBe(404);
});

test("A write whose token has expired does not add its namespace to the list", async () => {
  const store = new NamespacesUnderTest(accessControl);
  const name = newName();
  const headers = await store.authorize([name], ["write", "admin"]);
  // It is valid for a minute.
  vi.setSystemTime(Date.now() + 59_000);
  store.before.set(`${name} /client`, () => vi.setSystemTime(Date.now() + 1000));
  const response = await store.send("PUT", `/${name}/keys/a`, "1", headers);
  expect(await problemIn(response)).toMatchObject({ code: "unauthorized", outcome: "not_applied" });
  const list = await store.send("GET", `?prefix=${name}`, null, rootHeaders);
  expect(await list.json()).toMatchObject({ namespaces: [] });
});

test("A client whose token expires while it waits does not get the lock", async () => {
  const store = new GuardedStore();
  const held = await store.send("POST", "/locks/job?ttl=1h");
  const { token: holder } = await held.json<{ readonly token: number }>();
  const scope = { namespaces: [store.namespace], can: ["write"], ttl: "1s" } as const;
  const { token } = await store.createToken(scope);
  store.calls.length = 0;
  const waiting = store.send("POST", "/locks/job?ttl=1h&wait=30s", { token });
  await vi.waitFor(() => expect(store.calls.length).toBeGreaterThan(1), maxWaitMs);
  vi.setSystemTime(startMs + 2000);
  expect((await store.send("DELETE", `/locks/job?token=${holder}`)).status).toBe(204);
  expect((await problemIn(await waiting)).code).toBe("unauthorized");
  expect((await store.send("GET", "/keys/job")).status).toBe(404);
});

test("A large value is not sent to the end after its token has expired", async () => {
  const store = new GuardedStore();
  const value = "x".repeat(3 * 1024 * 1024);
  expect((await store.send("PUT", "/keys/a", { body: value })).status).toBe(201);
  const token = await store.tokenFor(["read"]);
  const response = await store.send("GET", "/keys/a", { token });
  const reader = response.body!.getReader();
  expect((await reader.read()).done).toBe(false);
  vi.setSystemTime(Date.now() + 3_600_000);
  const readRest = async (): Promise<void> => {
    while (!(await reader.read()).done);
  };
  await expect(readRest()).rejects.toThrow("the token has expired");
});

test.each(["/keys?values", "/export"])(
  "The last line of %s names the end of the token, after which a retry fails",
  async (path) => {
    const store = new GuardedStore();
    for (const key of ["a", "b", "c", "d", "e", "f"]) {
      await store.send("PUT", `/keys/${key}`, { body: "x".repeat(900_000) });
    }
    const headers = { Accept: "application/x-ndjson" };
    const scope = { namespaces: [store.namespace], can: ["read"], ttl: "1s" } as const;
    const { token } = await store.createToken(scope);
    const response = await store.send("GET", path, { token, headers });
    const last = await lastLineBeforeBreak(response, () => vi.setSystemTime(startMs + 2000));
    expect(last).toMatchObject({ done: false, error: { code: "unauthorized", retryable: false } });
  },
);
