// @module-tag long
/** Cloudflare's own client of the REST API, with a local cluster as its `baseURL`. */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { createProject, root, run } from "./user-project.ts";

/** Prints what each operation returns. */
const program = `
  import Cloudflare from "cloudflare";

  const client = new Cloudflare({ baseURL: process.argv[2], apiToken: "any" });
  const { namespaces } = client.kv;
  const account_id = "any";
  const results = {};
  const all = async (pages) => {
    const items = [];
    for await (const item of pages) items.push(item);
    return items;
  };

  const { id: namespace_id } = await namespaces.create({ account_id, title: "My Shop" });
  results.namespaces = await all(namespaces.list({ account_id }));
  const metadata = JSON.stringify({ by: "ann" });
  const key = { account_id, namespace_id };
  await namespaces.values.update("a/b é", { ...key, value: "1", metadata, expiration_ttl: 60 });
  results.value = await (await namespaces.values.get("a/b é", key)).text();
  results.metadata = await namespaces.metadata.get("a/b é", key);
  const pairs = Array.from({ length: 1100 }, (_, i) => ({ key: "k" + i, value: String(i) }));
  results.written = await namespaces.bulkUpdate(namespace_id, { account_id, body: pairs });
  results.count = (await all(namespaces.keys.list(namespace_id, { account_id }))).length;
  results.read = await namespaces.bulkGet(namespace_id, { account_id, keys: ["k7", "none"] });
  await namespaces.bulkDelete(namespace_id, { account_id, body: ["k7"] });
  await namespaces.values.delete("k8", key);
  results.missing = await namespaces.values.get("k7", key).catch(({ status }) => status);
  results.left = (await all(namespaces.keys.list(namespace_id, { account_id, prefix: "k" }))).length;
  await namespaces.delete(namespace_id, { account_id });
  results.end = (await all(namespaces.list({ account_id }))).length;
  console.log(JSON.stringify(results));
`;

let project: string;
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster();
  project = await createProject("cloudflare@7.3.0");
  writeFileSync(join(project, "program.js"), program);
});

afterAll(async () => {
  await cluster.stop();
  rmSync(project, { recursive: true, force: true });
});

test("the package cloudflare works with a store", async () => {
  const guard = pathToFileURL(join(root, "test/support/programs/only-loopback.ts")).href;
  const url = `${cluster.url}/client/v4`;
  const output = await run(project, process.execPath, "--import", guard, "program.js", url);
  expect(JSON.parse(output)).toEqual({
    namespaces: [{ id: "my-shop", title: "My Shop", supports_url_encoding: true }],
    value: "1",
    metadata: { by: "ann" },
    written: { successful_key_count: 1100, unsuccessful_keys: [] },
    count: 1101,
    read: { values: { k7: "7", none: null } },
    missing: 404,
    left: 1098,
    end: 0,
  });
});
