import { env } from "cloudflare:workers";
import { describe, expect, test } from "vitest";
import type { StatusResult } from "../../src/protocol/management.ts";
import { replicaPaths } from "../../src/protocol/replica-call.ts";
import { fromBytes } from "../../src/protocol/codec.ts";
import worker from "../../src/worker.ts";
import { GroupUnderTest, keepLeader, putRequest, toBatch } from "./group-under-test.ts";

const secret = "a-secret-of-the-tests";
const open = { ...env, REPLICA_SECRET: secret };
const authorization = { Authorization: `Bearer ${secret}` };
const context = {} as ExecutionContext;

function call(path: string, init: RequestInit = {}, settings: object = open): Promise<Response> {
  const request = new Request(`https://quorumkv.example${path}`, init);
  return Promise.resolve(worker.fetch(request as never, settings as typeof env, context));
}

describe("The gateway to the replicas", () => {
  test("forwards requests with their body, and returns the response", async () => {
    keepLeader();
    const group = new GroupUnderTest();
    await group.settled();
    const at = (id: string, path: string): string => `/_replica/${group.namespace}/${id}${path}`;
    for (const id of group.ids) {
      const response = await call(at(id, "/status"), { headers: authorization });
      expect(response.status).toBe(200);
      expect(fromBytes<StatusResult>(await response.arrayBuffer())).toMatchObject({ id });
    }
    const { id } = await group.settled();
    const body = toBatch([putRequest("a", "by the gateway")]);
    const put = await call(at(id, replicaPaths.client), {
      method: "POST",
      headers: authorization,
      body,
    });
    expect([put.status, (await put.arrayBuffer()).byteLength > 0]).toEqual([200, true]);
    expect(await group.get("a")).toBe("by the gateway");
    const garbled = await call(at(id, replicaPaths.peer), {
      method: "POST",
      headers: authorization,
      body: "?",
    });
    expect(garbled.status, "the response of the replica itself").toBe(400);
  });

  test.each([
    replicaPaths.client,
    replicaPaths.members,
    replicaPaths.peer,
    replicaPaths.rebuild,
    replicaPaths.retire,
    replicaPaths.transfer,
  ])("forwards requests to %s", async (path) => {
    const { namespace } = new GroupUnderTest();
    const init = { method: "POST", headers: authorization, body: "?" };
    const response = await call(`/_replica/${namespace}/1${path}`, init);
    expect(await response.text()).toContain("a map of fields");
    expect(response.status).toBe(400);
  });

  test("forwards requests for the registry of namespaces", async () => {
    const response = await call("/_replica/_quorumkv/1/status", { headers: authorization });
    expect(fromBytes(await response.arrayBuffer())).toMatchObject({ type: expect.any(String) });
    expect(response.status).toBe(200);
  });

  test.each([
    ["no secret", {}],
    ["another secret", { Authorization: "Bearer another-secret-of-the-tests" }],
    ["the beginning of it", { Authorization: `Bearer ${secret.slice(0, -1)}` }],
    ["more than it", { Authorization: `Bearer ${secret}x` }],
    ["another scheme", { Authorization: `Basic ${secret}` }],
    ["no scheme", { Authorization: secret }],
  ])("responds with 401 to %s, whatever the path", async (_, headers) => {
    for (const path of ["/_replica/shop/1/status", "/_replica/", "/_replica/shop/1/nothing"]) {
      const response = await call(path, { headers });
      expect([response.status, response.headers.get("WWW-Authenticate")]).toEqual([401, "Bearer"]);
    }
  });

  test.each([
    "/_replica/",
    "/_replica/shop/1",
    "/_replica/shop/1/",
    "/_replica/shop/1/nothing",
    "/_replica/shop/1/status/more",
    "/_replica/shop/1//status",
    "/_replica/Shop/1/status",
    "/_replica/shop%2F1/status",
    "/_replica/-shop/1/status",
    "/_replica/_shop/1/status",
    "/_replica/mars.shop/1/status",
    "/_replica/shop/0/status",
    "/_replica/shop/01/status",
    "/_replica/shop/one/status",
    "/_replica/shop/1%2F/status",
    "/_replica/shop/12345/status",
  ])("responds with 404 to %s, which is not a replica's path", async (path) => {
    expect((await call(path, { headers: authorization })).status).toBe(404);
  });

  test("does not exist without a secret in the settings", async () => {
    const response = await call("/_replica/shop/1/status", { headers: authorization }, env);
    expect([response.status, await response.json()]).toMatchObject([
      404,
      { code: "route_not_found" },
    ]);
  });

  test("names an invalid setting, and rejects every request", async () => {
    const short = { ...env, REPLICA_SECRET: "short" };
    const headers = { Authorization: "Bearer short" };
    const response = await call("/_replica/shop/1/status", { headers }, short);
    expect([response.status, await response.text()]).toEqual([
      500,
      expect.stringContaining("REPLICA_SECRET must be at least 16 characters"),
    ]);
  });

  test("leaves all other paths to the API", async () => {
    expect(await (await call("/livez")).text()).toContain("ok");
  });
});
