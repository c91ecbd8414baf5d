import { expect, test } from "vitest";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import { fetchLastBackup } from "../../../src/edge/metrics/last-backup.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { app, lifetime } from "../edge-under-test.ts";
import { onRealStores, StoreUnderTest } from "../store-under-test.ts";

onRealStores();

test("The last backup of an earlier namespace of the same name does not count", async () => {
  const revisionAfter = async (backedUp: number): Promise<string | undefined> => {
    const store = new StoreUnderTest();
    const { namespace } = store.store;
    await store.put("a");
    await store.bucket.put(`${namespace}/2026-12-31T00-00-00Z-${backedUp}.json`, "{}");
    const response = await app.request(`/metrics?ns=${namespace}`, {}, store.env, lifetime);
    return /^quorumkv_last_backup_revision{.*} (\d+)$/m.exec(await response.text())?.[1];
  };
  expect(await revisionAfter(1)).toBe("1");
  expect(await revisionAfter(900)).toBe("0");
});

test("An isolate remembers the last backups of a limited number of namespaces", async () => {
  const bucket = new MemoryBucket();
  const env = { BACKUPS: bucket } as object as EdgeBindings;
  const listsOf = async (namespace: string): Promise<number> => {
    const before = bucket.calls.length;
    expect(await fetchLastBackup(env, namespace, 1000)).toEqual({ createdMs: 0, revision: 0 });
    return bucket.calls.length - before;
  };
  expect(await listsOf("first")).toBe(1);
  expect(await listsOf("first")).toBe(0);
  await Promise.all(Array.from({ length: 1000 }, (_, i) => fetchLastBackup(env, `n${i}`, 60_000)));
  expect(await listsOf("n999")).toBe(0);
  expect(await listsOf("first")).toBe(1);
});
