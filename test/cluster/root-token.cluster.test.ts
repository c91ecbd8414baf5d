// @module-tag long
/** Local cluster: access control. */
import { afterEach, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { settled } from "../support/clusters/cluster-status.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";

let cluster: Cluster | undefined;
afterEach(() => cluster?.stop());

test("a cluster with a root token requires it, and uses it for its own requests", async () => {
  const KV_ROOT_TOKEN = "r".repeat(32);
  cluster = await startCluster({ vars: { KV_ROOT_TOKEN: `${KV_ROOT_TOKEN},${"s".repeat(32)}` } });
  const url = `${cluster.url}/v1/ns/default/keys/a`;
  const put = async (headers: Record<string, string>): Promise<number> =>
    (await retryingFetch(url, { method: "PUT", body: "1", headers })).status;
  expect(await put({})).toBe(401);
  expect(await put({ Authorization: `Bearer ${KV_ROOT_TOKEN}` })).toBe(201);

  const { leader } = await settled(cluster);
  await cluster.kill(leader!);
  expect(await put({ Authorization: `Bearer ${KV_ROOT_TOKEN}` })).toBe(200);
  await cluster.restart(leader!);
  expect((await settled(cluster)).leader).not.toBe(null);
});

test("an invalid root token is reported before the cluster starts", async () => {
  const start = startCluster({ vars: { KV_ROOT_TOKEN: "short" } });
  await expect(start).rejects.toThrow("KV_ROOT_TOKEN must be a secret of at least 32 characters");
});
