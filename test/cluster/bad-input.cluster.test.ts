// @module-tag long
/** Local cluster: invalid requests to the HTTP API and the control endpoints. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { settled } from "../support/clusters/cluster-status.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { type ProblemResponse, StoreClient, isWritten } from "../support/clients/store-client.ts";

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
});

afterAll(() => cluster.stop());

const longKey = "k".repeat(2049);
const bigValue = new Uint8Array(25 * 1024 * 1024 + 1);

/** Method, path, body, and the expected error code. */
const badRequests: readonly [string, string, string | Uint8Array | null, string][] = [
  ["PUT", "/v1/ns/default/keys/", "x", "bad_key"],
  ["GET", "/v1/ns/default/keys/", null, "bad_key"],
  ["PUT", `/v1/ns/default/keys/${longKey}`, "x", "key_too_long"],
  ["PUT", "/v1/ns/default/keys/a%2F..%2Fb", "x", "bad_key"],
  ["PUT", "/v1/ns/default/keys/.%2Fa", "x", "bad_key"],
  ["PUT", "/v1/ns/default/keys/..", "x", "route_not_found"],
  ["PUT", "/v1/ns/default/keys/%ff", "x", "bad_key"],
  ["PUT", "/v1/ns/default/keys/big", bigValue, "value_too_large"],
  ["PUT", "/v1/ns/default/keys/huge", new Uint8Array(60_000_000), "value_too_large"],
  ["PUT", "/v1/ns/Default/keys/a", "x", "bad_namespace"],
  ["PUT", "/v1/ns/-/keys/a", "x", "bad_namespace"],
  ["GET", `/v1/ns/${"n".repeat(64)}/keys/a`, null, "bad_namespace"],
  ["GET", "/v1/ns/default/keys/a?timeout=soon", null, "bad_parameter"],
  ["GET", "/v1/ns/default/keys/a?consistency=strong", null, "bad_parameter"],
  ["PATCH", "/v1/ns/default/keys/a", "x", "method_not_allowed"],
  ["GET", "/v1/ns/default/replicas/9/keys/a", null, "replica_not_found"],
  ["GET", "/v2", null, "route_not_found"],
  ["POST", "/_local/partition", "{", "bad_body"],
  ["POST", "/_local/partition", "null", "bad_body"],
  ["POST", "/_local/partition", '{"groups":["1"]}', "bad_body"],
  ["POST", "/_local/partition", '{"groups":[["1"],["1","2"]]}', "bad_body"],
  ["POST", "/_local/partition", '{"groups":[["1"],["4"]]}', "replica_not_found"],
  ["POST", "/_local/replicas/4/kill", null, "replica_not_found"],
  ["POST", "/_local/replicas/1/explode", null, "route_not_found"],
];

for (const [method, path, body, code] of badRequests) {
  test(`${method} ${path.slice(0, 60)} is refused`, async () => {
    const response = await retryingFetch(cluster.url + path, {
      method,
      ...(body === null ? {} : { body: body as RequestInit["body"] & {} }),
    });
    expect(response.headers.get("content-type")).toBe("application/problem+json");
    const problem = await response.json<ProblemResponse>();
    expect(problem).toMatchObject({ code, status: response.status, outcome: "not_applied" });
    expect(response.status).toBeGreaterThanOrEqual(400);
    expect(response.status).toBeLessThan(500);
  });
}

test("the error of a long upload arrives, also if it is found at the beginning", async () => {
  const head = '{"format":"quorumkv-export","version":1,"namespace":"x","revision":1}\n';
  const file = `${head}${'{"key":"","value":"x"}\n'.repeat(1_000_000)}`;
  const uploads = [
    ["PUT", "/v1/ns/default/keys/a?ttl=soon", "bad_parameter"],
    ["POST", "/v1/ns/default/import?replace=maybe", "bad_parameter"],
    ["POST", "/v1/ns/default/import", "bad_key"],
    ["POST", "/v1/ns/default/import?replace", "bad_key"],
    ["PUT", "/v1/nowhere", "route_not_found"],
  ] as const;
  for (const [method, path, code] of uploads) {
    const response = await retryingFetch(cluster.url + path, { method, body: file });
    expect(await response.json()).toMatchObject({ code, outcome: "not_applied" });
  }
});

test("the cluster still works with all its replicas", async () => {
  const client = StoreClient.retrying(cluster.url);
  expect(isWritten(await client.put("still", "here"))).toBe(true);
  expect((await client.get("still")).body).toBe("here");
  const { replicas } = await settled(cluster);
  expect(replicas.every(({ reachable }) => reachable)).toBe(true);
});
