/** Local cluster with access control: streams of clients whose tokens end. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { Namespaces } from "../../src/client/namespaces.ts";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { eventually } from "../support/eventually.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";

const rootToken = "root-token-".padEnd(40, "x");
const root = { Authorization: `Bearer ${rootToken}` };
let cluster: Cluster;
let watchUrl: string;
const finished = new AbortController();

beforeAll(async () => {
  cluster = await startCluster({ vars: { ...steadyTimers, KV_ROOT_TOKEN: rootToken } });
  watchUrl = `${cluster.url}/v1/ns/shop/watch?prefix=cart/`;
});

afterAll(() => {
  finished.abort();
  return cluster.stop();
});

async function put(key: string, value: string): Promise<void> {
  const init = { method: "PUT", headers: root, body: value };
  const response = await retryingFetch(`${cluster.url}/v1/ns/shop/keys/${key}`, init);
  expect(response.status, await response.text()).toBe(201);
}

async function watchToken(ttl: string): Promise<{ readonly token: string; readonly id: string }> {
  const scope = { namespaces: ["shop"], prefixes: ["cart/"], can: ["watch"], ttl };
  const init = { method: "POST", headers: root, body: JSON.stringify(scope) };
  const response = await retryingFetch(`${cluster.url}/v1/tokens`, init);
  expect(response.status).toBe(201);
  return response.json<{ token: string; id: string }>();
}

/** Opens a watch as a browser does, and records its messages and its end. */
function openSocket(token: string) {
  const socket = new WebSocket(watchUrl.replace("http", "ws"), ["quorumkv", `bearer.${token}`]);
  const seen = { messages: [] as string[], code: 0, protocol: "" };
  socket.addEventListener("open", () => (seen.protocol = socket.protocol!));
  socket.addEventListener("message", ({ data }) => seen.messages.push(data as string));
  socket.addEventListener("close", ({ code }) => (seen.code = code));
  return seen;
}

/** Opens a watch as an EventSource does, and records its text and whether it ends properly. */
async function openStream(token: string) {
  const response = await retryingFetch(`${watchUrl}&token=${token}`, { signal: finished.signal });
  const seen = { status: response.status, text: "", hasEnded: false };
  const read = async () => {
    for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
      seen.text += chunk;
    }
    seen.hasEnded = true;
  };
  void read().catch((error: unknown) => (seen.text += String(error)));
  return seen;
}

interface Watches {
  readonly expiring: string;
  readonly sockets: readonly ReturnType<typeof openSocket>[];
  readonly streams: readonly Awaited<ReturnType<typeof openStream>>[];
}

/**
 * Opens a socket and a stream with a token that expires soon, and with each of the other tokens. Returns when all have
 * received an event. If the token expires before that, it begins again with a longer TTL.
 */
async function openWatches(others: readonly string[], ttlSeconds = 4): Promise<Watches> {
  // The expiration of a token is rounded to seconds.
  const validUntilMs = Date.now() + (ttlSeconds - 1) * 1000;
  const mayHaveExpired = (): boolean => Date.now() >= validUntilMs;
  const expiring = (await watchToken(`${ttlSeconds}s`)).token;
  const sockets = [expiring, ...others].map(openSocket);
  const streams = await Promise.all([expiring, ...others].map(openStream));
  await eventually(
    "all sockets are open",
    () => mayHaveExpired() || sockets.every(({ messages }) => messages.length > 0),
  );
  await put(`other-${ttlSeconds}`, "hidden");
  await put(`cart%2F1-${ttlSeconds}`, "first");
  const haveEvent = (): boolean =>
    [...sockets.map(({ messages }) => messages.join()), ...streams.map(({ text }) => text)].every(
      (text) => text.includes("first"),
    );
  await eventually("all have received the first event", () => mayHaveExpired() || haveEvent());
  return haveEvent() ? { expiring, sockets, streams } : openWatches(others, 2 * ttlSeconds);
}

test("streams end when their token expires or is revoked, and others go on", async () => {
  await put("cart%2F0", "before");
  const revoked = await watchToken("1h");
  const lasting = (await watchToken("1h")).token;
  const { expiring, sockets, streams } = await openWatches([revoked.token, lasting]);
  expect(sockets.map(({ protocol }) => protocol)).toEqual(["quorumkv", "quorumkv", "quorumkv"]);
  expect(streams.map(({ status }) => status)).toEqual([200, 200, 200]);
  const path = `${cluster.url}/v1/tokens/${revoked.id}`;
  expect((await retryingFetch(path, { method: "DELETE", headers: root })).status).toBe(204);
  await eventually("the streams of both tokens have ended", () =>
    [0, 1].every((i) => sockets[i]!.code !== 0 && streams[i]!.hasEnded),
  );
  expect(sockets.map(({ code }) => code)).toEqual([1008, 1008, 0]);
  await put("cart%2F2", "second");
  await eventually("the others go on", () => streams[2]!.text.includes("second"));
  await eventually("the others go on", () => sockets[2]!.messages.join().includes("second"));
  const received = [
    ...sockets.map(({ messages }) => messages.join()),
    ...streams.map(({ text }) => text),
  ];
  expect(received.join()).not.toContain("hidden");
  expect(sockets[0]!.messages.join()).not.toContain("second");
  expect((await retryingFetch(`${watchUrl}&token=${expiring}`)).status).toBe(401);
});

test("a deletion revokes the tokens of its namespace unless it is told to keep them", async () => {
  const namespaces = new Namespaces(cluster.url, { token: rootToken, timeout: "2m" });
  const statusOf = async (token: string) =>
    (await retryingFetch(`${watchUrl}&wait=0&token=${token}`)).status;
  const { token } = await watchToken("1h");
  await put("cart%2Ffirst", "1");
  await namespaces.delete("shop", { revokeTokens: false });
  await put("cart%2Fsecond", "2");
  expect(await statusOf(token)).toBe(200);
  for (const options of [{ revoke_tokens: true }, { revokeTokens: "yes" }])
    await expect(namespaces.delete("shop", options as object)).rejects.toThrow("revokeTokens");
  await namespaces.delete("shop");
  await put("cart%2Fthird", "3");
  await expect.poll(() => statusOf(token)).toBe(401);
  expect(await statusOf((await watchToken("1h")).token)).toBe(200);
});
