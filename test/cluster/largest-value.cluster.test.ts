import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../src/cluster/start.ts";
import { HttpApi } from "../support/clients/http-api.ts";
import { ApiDescription } from "../support/manual/api-description.ts";

const maxBytes = 25 * 1024 * 1024;

test("A value has at most 25 MiB", async () => {
  const cluster = await startCluster({ replicas: 3 });
  onTestFinished(() => cluster.stop());
  const api = new HttpApi(cluster.url, "default", await ApiDescription.of(cluster.url));
  expect((await api.put("a", new Uint8Array(maxBytes).fill(7))).status).toBe(201);
  expect((await api.get("a")).size).toBe(maxBytes);
  const { status, json } = await api.put("a", new Uint8Array(maxBytes + 1));
  expect([status, json]).toMatchObject([413, { code: "value_too_large" }]);
  expect((await api.delete("a")).status).toBe(204);
});
