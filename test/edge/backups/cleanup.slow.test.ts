/** Failed backups leave no files, and running ones keep theirs. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { handleCleanupAlarm } from "../../../src/edge/backups/cleanup.ts";
import { BackupRunner } from "../../../src/edge/backups/run.ts";
import { lifetime } from "../edge-under-test.ts";
import { onRealStores } from "../store-under-test.ts";
import { BackupsUnderTest, smallLimits } from "./backups-under-test.ts";
import { Scheduled } from "./scheduled-under-test.ts";

const hourMs = 3_600_000;
const pass = (ms: number): void => void vi.setSystemTime(Date.now() + ms);

onRealStores();
beforeEach(() => {
  for (const method of ["log", "warn", "error"] as const)
    vi.spyOn(console, method).mockReturnValue();
  // The shortest delay before each retry of the bucket, and no pause between two attempts of a backup.
  vi.spyOn(Math, "random").mockReturnValue(0);
  const { setTimeout } = globalThis;
  vi.stubGlobal("setTimeout", (run: () => void, ms: number) => {
    if (ms === 1000) pass(ms);
    return setTimeout(run, ms === 1000 ? 0 : ms);
  });
});
afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

const failAt =
  (pattern: RegExp) =>
  (call: string): void => {
    if (pattern.test(call)) throw new Error("out of order");
  };

async function filled(): Promise<BackupsUnderTest> {
  const store = new BackupsUnderTest();
  await store.fill();
  return store;
}

const run = ({ group, bucket }: BackupsUnderTest, context: object = lifetime): Promise<unknown> =>
  new BackupRunner(context as typeof lifetime, Infinity, smallLimits).run(group, bucket.binding, {
    isManual: true,
  });

describe("A backup that fails", () => {
  test.each(["0002.ndjson.gz", "progress.json", "0004.ndjson.gz"])(
    "at %s deletes its files at once",
    async (name) => {
      const store = await filled();
      store.bucket.before = failAt(new RegExp(`^put .*${name}`));
      await expect(run(store)).rejects.toThrow("out of order");
      expect(store.bucket.keys).toEqual([]);
    },
  );

  test("keeps its files if the manifest may be stored", async () => {
    const store = await filled();
    store.bucket.after = failAt(/^put .*Z-\d+\.json/);
    await expect(run(store)).rejects.toMatchObject({ outcome: "unknown" });
    expect(store.bucket.calls.filter((call) => call.startsWith("delete"))).toEqual([]);
  });

  test("keeps its files if another invocation may still write them", async () => {
    const store = await filled();
    const Store = () => ({ fetch: () => Promise.reject(new Error("connection lost")) });
    await expect(run(store, { ...lifetime, exports: { Store } })).rejects.toThrow(
      "connection lost",
    );
    expect(store.bucket.calls.filter((call) => call.startsWith("delete"))).toEqual([]);
  });

  test("keeps the files of a running backup with the same id", async () => {
    const store = await filled();
    let step = await store.begin();
    await expect(store.begin()).rejects.toThrow("another backup has written");
    while (step.type === "incomplete") step = await store.continue(step.id);
    expect(store.textOf(step.manifest.id)).toBe(await store.export());
  });

  test("keeps its files for a client that can retry the part", async () => {
    const store = await filled();
    const { id } = (await store.begin()) as { id: string };
    store.bucket.before = failAt(/^put /);
    await expect(store.continue(id)).rejects.toThrow("out of order");
    store.bucket.before = () => {};
    while ((await store.continue(id)).type === "incomplete");
    expect(store.textOf(id)).toBe(await store.export());
  });
});

describe("The cron trigger deletes an abandoned backup after a day", () => {
  async function withAbandoned(): Promise<{ store: Scheduled; isLeft: () => boolean }> {
    const store = new Scheduled();
    await store.create("a");
    const key = `${store.nameOf("a")}/2027-01-01T00-00-00Z-1/0001.ndjson.gz`;
    await store.bucket.put(key, "x");
    pass(25 * hourMs);
    return { store, isLeft: () => store.bucket.keys.includes(key) };
  }

  test("although the next backup fails too", async () => {
    const { store, isLeft } = await withAbandoned();
    store.bucket.before = failAt(/^put /);
    await expect(store.run()).rejects.toThrow("no backup of");
    expect(isLeft()).toBe(false);
  });

  test("although the namespace is unavailable", async () => {
    const { store, isLeft } = await withAbandoned();
    store.store.unreachable.add(store.nameOf("a"));
    await expect(store.run()).rejects.toThrow("no backup of");
    expect(isLeft()).toBe(false);
  });

  test("of a deleted namespace, also without BACKUP_KEEP", async () => {
    const { store, isLeft } = await withAbandoned();
    await store.delete("a");
    await store.run();
    expect(isLeft()).toBe(false);
  });

  test("or reports that it cannot, and still makes the next one", async () => {
    const { store } = await withAbandoned();
    store.bucket.before = failAt(/^delete /);
    await expect(store.run()).rejects.toThrow(/failed backups were not deleted.*out of order/);
    expect(store.backupsOf("a")).toHaveLength(1);
  });
});

test("The alarm is set again while a backup may be running, or the bucket fails", async () => {
  const store = await filled();
  await store.begin();
  const ring = async (): Promise<string> => {
    const setAlarm = vi.fn(async () => {});
    await handleCleanupAlarm(store.env, store.store.namespace, { setAlarm });
    return `${store.bucket.keys.length} objects, ${setAlarm.mock.calls.length} alarms`;
  };
  pass(23 * hourMs);
  expect(await ring()).toBe("3 objects, 1 alarms");
  pass(2 * hourMs);
  store.bucket.before = failAt(/^delete /);
  expect(await ring()).toBe("3 objects, 1 alarms");
  store.bucket.before = () => {};
  expect(await ring()).toBe("0 objects, 0 alarms");
});
