// @module-tag long
/** After a rollback, the permission `append` grants nothing, and the client and the CLI change no more keys than before. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { Tokens } from "../../src/client/namespaces.ts";
import { restoreMissing } from "../../src/admin/history/restore.ts";
import { Connection } from "../../src/client/connection.ts";
import { reservePorts } from "../support/clusters/reserved-ports.ts";
import { previousRelease, recordedWorker } from "../support/clusters/rolling-cluster.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";
import { Workerd } from "../support/clusters/workerd.ts";

const rootToken = "root-token-".padEnd(40, "x");
const patience = { namespace: "default", retryMs: 50_000 };

test("The previous release refuses append, and keeps to the end of a deletion and the exclusions of a restore", async () => {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-logs-"));
  const [port, bindingPort] = (await reservePorts(2)) as [number, number];
  const [url, bindingUrl] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${bindingPort}`];
  let workerd: Workerd | undefined;
  onTestFinished(async () => {
    await workerd?.kill();
    rmSync(folder, { recursive: true, force: true });
  });
  async function deploy(script: string): Promise<void> {
    await workerd?.kill();
    const vars = {
      REPLICAS: "1",
      REGIONS: "local",
      KV_ROOT_TOKEN: rootToken,
      DEFAULT_HISTORY: "1h",
    };
    const props = { namespace: "default", prefix: "audit/", can: ["append"] };
    workerd = new Workerd({ folder, port, script, vars, entrypoint: { port: bindingPort, props } });
    await workerd.start();
  }

  await deploy(await bundleWorker(null));
  const root = new QuorumKV({ url, token: rootToken, ...patience });
  const scope = { namespaces: ["default"], prefixes: ["audit/"], ttl: "1h" };
  const tokens = new Tokens(url, { token: rootToken, retryMs: patience.retryMs });
  const { token } = await tokens.create({ ...scope, can: ["append"] });
  const first = await new QuorumKV({ url, token, ...patience }).append("audit/", "1");
  const second = await new QuorumKV({ url: bindingUrl, ...patience }).append("audit/", "2");
  const requests = [
    ["PUT", `/keys/${first.key}`],
    ["DELETE", `/keys/${first.key}`],
    ["DELETE", "/keys?prefix=audit/"],
    ["GET", `/keys/${first.key}`],
    ["POST", "/append?prefix=audit/"],
  ] as const;
  async function statusesAt(origin: string): Promise<readonly number[]> {
    const headers = origin === url ? { Authorization: `Bearer ${token}` } : {};
    const statuses: number[] = [];
    for (const [method, path] of requests) {
      const response = await fetch(`${origin}/v1/ns/default${path}`, { method, headers });
      await response.arrayBuffer();
      statuses.push(response.status);
    }
    return statuses;
  }

  await deploy(recordedWorker(previousRelease));
  const values = async () => (await root.list({ values: true })).keys.map(({ value }) => value);
  expect(await statusesAt(url)).toEqual(requests.map(() => 401));
  expect(await statusesAt(bindingUrl)).toEqual(requests.map(() => 500));
  expect(await values()).toEqual(["1", "2"]);

  const { revision } = await root.put("b", "3");
  expect(await root.deletePrefix("audit/", { end: second.key })).toBe(1);
  expect(await values()).toEqual(["2", "3"]);
  await root.delete("b");
  const connection = new Connection({ url, token: rootToken }, "default");
  await restoreMissing(connection, "", String(revision), { excluded: ["audit/"] });
  expect(await values()).toEqual(["2", "3"]);
});
