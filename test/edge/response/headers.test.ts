/** The complete headers of responses, route by route. */
import { expect, test } from "vitest";
import { createApp } from "../../../src/edge/app.ts";
import { FakeGroup, statusOf } from "../../support/edge/fake-group.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { EdgeUnderTest, lifetime } from "../edge-under-test.ts";
import { onRealStores, type Sent, StoreUnderTest } from "../store-under-test.ts";

onRealStores();

type HeaderRecord = Readonly<Record<string, string>>;

/** Those of every response. The clock of the tests stands still. */
const common: HeaderRecord = {
  "cache-control": "no-store",
  "server-timing": "edge;dur=0",
  "x-content-type-options": "nosniff",
};
const text: HeaderRecord = { "content-type": "text/plain;charset=UTF-8" };
const json: HeaderRecord = { "content-type": "application/json" };
const page: HeaderRecord = {
  "content-type": "text/html; charset=UTF-8",
  // test/edge/api-docs/page.test.ts checks the policy.
  "content-security-policy": expect.stringMatching(/^default-src 'none'; /),
};
const problem: HeaderRecord = { "content-type": "application/problem+json" };
const linearizable: HeaderRecord = { "kv-consistency": "linearizable", "kv-staleness-ms": "0" };

/** Those of a result, with the newest revision of the replica. */
const resultAt = (revision: number): HeaderRecord => ({
  "kv-bookmark": `1.1.${revision}.{ns}`,
  "kv-served-by": "enam/leader/1",
  "server-timing": expect.stringMatching(/^edge;dur=0, attempts;desc=\d$/),
});
const revision = (number: number): HeaderRecord => ({ "kv-revision": String(number) });

const value: HeaderRecord = {
  ...resultAt(2),
  ...linearizable,
  ...revision(2),
  "cache-control": "no-store, no-transform",
  "content-security-policy": "sandbox",
  etag: '"2"',
  "kv-create-revision": "1",
  "kv-metadata": "7",
  "kv-version": "2",
};
const wholeValue: HeaderRecord = { ...value, "content-length": "3", "content-type": "a/b" };

/** `{ns}` stands for the namespace of the store. */
const ns = "/v1/ns/{ns}";
const keys = `${ns}/keys`;

const asLines: Sent = { headers: { Accept: "application/x-ndjson" } };

/** Requests to one store, one after another, with the status and headers of each response. */
const exchanges: readonly [request: string, sent: Sent, status: number, headers: HeaderRecord][] = [
  ["GET /", {}, 200, text],
  ["GET /livez", {}, 200, text],
  ["GET /readyz", {}, 200, text],
  ["GET /readyz?verbose", {}, 200, { "content-type": "text/plain; charset=UTF-8" }],
  ["GET /openapi.json", {}, 200, json],
  ["GET /docs", {}, 200, page],
  ["GET /nothing", {}, 404, problem],
  ["POST /livez", {}, 405, { ...problem, allow: "GET, HEAD" }],
  [`PUT ${keys}/a`, { body: "one" }, 201, { ...resultAt(1), ...revision(1), etag: '"1"' }],
  [
    `PUT ${keys}/a`,
    { body: "two", headers: { "Content-Type": "a/b", "KV-Metadata": "7" } },
    200,
    { ...resultAt(2), ...revision(2), etag: '"2"' },
  ],
  [`GET ${keys}/a`, {}, 200, wholeValue],
  [`HEAD ${keys}/a`, {}, 200, wholeValue],
  [`GET ${keys}/a`, { headers: { "If-None-Match": '"2"' } }, 304, value],
  [
    `GET ${keys}/a`,
    { headers: { "If-Match": '"1"' } },
    412,
    { ...problem, ...resultAt(2), ...linearizable, ...revision(2), etag: '"2"' },
  ],
  [`GET ${keys}/none`, {}, 404, { ...problem, ...resultAt(2), ...linearizable, ...revision(2) }],
  [`GET ${keys}/%ff`, {}, 400, problem],
  [`GET ${keys}`, {}, 200, { ...json, ...resultAt(2), ...linearizable, ...revision(2) }],
  [
    `GET ${keys}`,
    asLines,
    200,
    {
      "content-type": "application/x-ndjson",
      ...resultAt(2),
      ...linearizable,
      ...revision(2),
    },
  ],
  [
    `POST ${ns}/txn`,
    { body: '{"then":[{"op":"delete","key":"a"}]}', headers: { "Idempotency-Key": "k" } },
    200,
    { ...json, ...resultAt(3), ...revision(3) },
  ],
  [
    `POST ${ns}/txn`,
    { body: '{"then":[{"op":"delete","key":"a"}]}', headers: { "Idempotency-Key": "k" } },
    200,
    { ...json, ...resultAt(3), ...revision(3), "idempotency-replayed": "true" },
  ],
  [`DELETE ${keys}/a`, {}, 204, { ...resultAt(3), ...revision(3), "kv-deleted": "0" }],
  [`POST ${ns}/locks/l?ttl=1m`, {}, 200, { ...json, ...resultAt(4), ...revision(4), etag: '"4"' }],
  [
    `POST ${ns}/locks/l?ttl=1m`,
    {},
    409,
    { ...problem, ...resultAt(4), ...revision(4), "retry-after": "1" },
  ],
  [`DELETE ${ns}/locks/l?token=4`, {}, 204, { ...resultAt(5), ...revision(5), "kv-deleted": "1" }],
  [`POST ${ns}/import`, { body: "" }, 400, problem],
  [`GET ${ns}/cluster`, {}, 200, json],
];

test("Every response has the common headers and those of its route, and no others", async () => {
  const { store } = new StoreUnderTest();
  const app = createApp();
  const fill = (template: string): string => template.replace("{ns}", store.namespace);
  for (const [request, { headers = {}, body }, status, expected] of exchanges) {
    const [method = "", path = ""] = fill(request).split(" ");
    const bytes = typeof body === "string" ? new TextEncoder().encode(body) : null;
    const init = { method, headers, body: bytes };
    const response = await app.request(path, init, store.env, lifetime);
    const filled = Object.entries({ ...common, ...expected }).map(([name, content]) => [
      name,
      typeof content === "string" ? fill(content) : content,
    ]);
    expect([request, response.status, Object.fromEntries(response.headers)]).toEqual([
      request,
      status,
      Object.fromEntries(filled),
    ]);
    await response.body?.cancel();
  }
});

/** Three members whose leader is 1, or the only reachable member of three. */
function clusterOf(reachable: readonly string[]): EdgeUnderTest {
  const edge = new EdgeUnderTest();
  for (const id of reachable) {
    edge.group.statuses.set(id, statusOf(id, id === "1" ? "leader" : "follower", "1"));
  }
  edge.group.change = (_, change) => ({
    type: "begun",
    id: change.type === "remove" ? change.id : "3",
  });
  edge.group.rebuild = (id, epoch) => {
    edge.group.statuses.set(id, { ...statusOf(id, "leader", id), epoch: epoch + 1, term: 2 });
    return { type: "rebuilt", epoch: epoch + 1 };
  };
  return edge;
}

const confirm = "I accept that acknowledged writes may be lost";

test.each<[method: string, path: string, body: object | null, status: number]>([
  ["GET", "/cluster", null, 200],
  ["POST", "/cluster/leader", { replica: "1" }, 200],
  ["GET", "/cluster/members", null, 200],
  ["POST", "/cluster/members", { region: "weur" }, 201],
  ["DELETE", "/cluster/members/9", null, 200],
  ["POST", "/cluster/rebuild", { survivor: "2", lost: ["1", "3"], confirm }, 200],
])("%s %s has the common headers", async (method, path, body, status) => {
  const edge = clusterOf(path.endsWith("rebuild") ? ["2"] : ["1", "2", "3"]);
  const response = await edge.send(method, path, { body: body && JSON.stringify(body) });
  expect([response.status, Object.fromEntries(response.headers)]).toEqual([
    status,
    { ...common, ...json },
  ]);
});

/** The response to a watch, from a replica that responds with this. */
async function watch(response: Response, headers: HeaderRecord = {}): Promise<Response> {
  const stub = {
    fetch: async (url: string) =>
      url.endsWith(replicaPaths.watch)
        ? response
        : new Response(toBytes(statusOf("1", "leader", "1"))),
  };
  const REPLICA = { idFromName: (name: string) => name, get: () => stub };
  const env = { ...new FakeGroup("shop").env(), REPLICA };
  return createApp().request("/v1/ns/shop/watch", { headers }, env, lifetime);
}

test("A watch has the type of the replica's stream, and may not be transformed", async () => {
  const stream = new Response("data: 1\n\n", { headers: { "Content-Type": "text/event-stream" } });
  expect(Object.fromEntries((await watch(stream)).headers)).toEqual({
    ...common,
    "cache-control": "no-store, no-transform",
    "content-type": "text/event-stream",
    "kv-served-by": "local/leader/1",
    "x-accel-buffering": "no",
  });
});

test("The response that opens a WebSocket is passed on as it is", async () => {
  // Only the Workers runtime can make one of status 101.
  const opened = { status: 101, ok: false, headers: new Headers() } as Response;
  expect(await watch(opened, { Upgrade: "websocket" })).toBe(opened);
  expect([...opened.headers]).toEqual([]);
});
