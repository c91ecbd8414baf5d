/** The object that writes backups, in the deployed Worker. */
import { runDurableObjectAlarm } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { expect, test } from "vitest";
import { writeLimits } from "../../../src/edge/backups/writer.ts";
import { fromBytes } from "../../../src/protocol/codec.ts";
import {
  backupCleanupPath,
  backupWriterId,
  backupWriterPath,
  durableObjectName,
  replicaOrigin,
  replicaPaths,
} from "../../../src/protocol/replica-call.ts";
import { GroupUnderTest } from "../../replica/group-under-test.ts";

test("An object beside the replicas writes a backup, and is no replica", async () => {
  const group = new GroupUnderTest();
  await group.settled();
  const { namespace } = group;
  const writer = env.REPLICA.getByName(durableObjectName(namespace, backupWriterId));
  const part = { origin: { isManual: true, entry: { createdMs: 1, title: namespace } } };
  const response = await writer.fetch(`${replicaOrigin}${backupWriterPath}`, {
    method: "POST",
    body: JSON.stringify({ namespace, part, limits: writeLimits }),
  });
  const { step } = await response.json<{ step: { manifest: { id: string } } }>();
  expect(step).toMatchObject({ type: "complete", manifest: { namespace } });
  const { BACKUPS } = env as typeof env & { readonly BACKUPS: R2Bucket };
  expect(await BACKUPS.head(`${namespace}/${step.manifest.id}.json`)).not.toBeNull();
  const status = await writer.fetch(`${replicaOrigin}${replicaPaths.status}`);
  expect(fromBytes(await status.arrayBuffer())).toEqual({ type: "uninitialised" });
});

test("The alarm of that object deletes abandoned backups", async () => {
  const namespace = `abandoned-${crypto.randomUUID()}`;
  const { BACKUPS } = env as typeof env & { readonly BACKUPS: R2Bucket };
  const key = `${namespace}/2020-01-01T00-00-00Z-1/0001.ndjson.gz`;
  await BACKUPS.put(key, "x");
  const writer = env.REPLICA.getByName(durableObjectName(namespace, backupWriterId));
  await writer.fetch(`${replicaOrigin}${backupCleanupPath}`, { method: "POST" });
  expect(await runDurableObjectAlarm(writer)).toBe(true);
  expect(await BACKUPS.head(key)).toBeNull();
  expect(await runDurableObjectAlarm(writer)).toBe(false);
});
