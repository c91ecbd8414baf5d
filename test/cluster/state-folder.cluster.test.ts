/** Local cluster: it opens the directory in which a cluster of an earlier release has stored its data. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { unpack } from "../fixtures/stored-state.ts";
import { releases } from "../support/clusters/rolling-cluster.ts";
import { StoreClient, isWritten } from "../support/clients/store-client.ts";

const state = mkdtempSync(join(tmpdir(), "quorumkv-recorded-"));
let cluster: Cluster;

afterEach(async () => {
  await cluster.stop();
  rmSync(state, { recursive: true, force: true });
});

test.each(releases)("the directory of release %s is opened completely", async (release) => {
  const recording = join(import.meta.dirname, `../fixtures/release-${release}/local-cluster.br`);
  unpack(recording, state);
  cluster = await startCluster({ state, replicas: 3, backups: true });
  const client = StoreClient.retrying(cluster.url);
  const { body, headers } = await client.get("a");
  expect([body, headers.get("ETag")]).toEqual(["2", '"2"']);
  const large = await StoreClient.retrying(cluster.url, "orders").get("large");
  expect(large.body === "x".repeat(1_500_000)).toBe(true);
  expect(isWritten(await client.put("a", "3"))).toBe(true);

  // Release 0.1 had no backups.
  if (release === "0.1") return;
  const listed = await client.send("GET", "/backups");
  const { backups } = JSON.parse(listed.body) as { backups: { id: string; count: number }[] };
  expect(backups).toMatchObject([{ count: 1 }]);
  const backup = `backup=default/${backups[0]!.id}`;
  const restored = await client.send("POST", `/import?replace&restore=r&piece=1&${backup}`);
  expect(restored.status, restored.body).toBe(200);
  expect((await client.get("a")).body).toBe("2");
});
