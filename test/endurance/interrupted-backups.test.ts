// @module-tag long
/** Events that end after any of their operations on the bucket, as when a Worker exceeds a limit. */
import { createHash } from "node:crypto";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { Manifest } from "../../src/edge/backups/catalog.ts";
import type { MemoryBucket } from "../support/edge/memory-bucket.ts";
import { lifetime } from "../edge/edge-under-test.ts";
import { startMs } from "../edge/store-under-test.ts";
import { smallLimits } from "../edge/backups/backups-under-test.ts";
import { Scheduled } from "../edge/backups/scheduled-under-test.ts";

const dayMs = 86_400_000;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: startMs });
  vi.spyOn(console, "log").mockImplementation(() => {});
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Lets the bucket execute some operations. The response to the last one never arrives, nor does any later one. */
function interruptAfter(bucket: MemoryBucket, operations: number) {
  const { promise, resolve } = Promise.withResolvers<"interrupted">();
  let left = operations;
  const binding = new Proxy(bucket, {
    get: (target, name) => {
      const method: unknown = Reflect.get(target, name, target);
      if (typeof method !== "function") return method;
      return async (...args: unknown[]) => {
        if (left > 0) {
          const result: unknown = await method.apply(target, args);
          if (--left > 0) return result;
        }
        resolve("interrupted");
        return new Promise(() => {});
      };
    },
  });
  return { binding, interrupted: promise };
}

/** Returns the number of backups, which must be intact, and the objects that belong to none. */
function examine(bucket: MemoryBucket): { readonly backups: number; readonly others: string[] } {
  const manifests = bucket.keys.filter((key) => /Z-\d+\.json$/.test(key));
  const files = manifests.flatMap((key) => {
    const manifest = JSON.parse(bucket.textOf(key)) as Manifest;
    return manifest.files.map(({ name, sha256 }) => {
      const file = key.replace(".json", `/${name}`);
      const data = bucket.objects.get(file)?.data ?? "";
      expect(createHash("sha256").update(data).digest("hex"), file).toBe(sha256);
      return file;
    });
  });
  const own = new Set([...manifests, ...files]);
  const others = bucket.keys.filter((key) => !own.has(key));
  return { backups: manifests.length, others };
}

test("An interrupted event leaves only intact backups, and the next one deletes the rest", async () => {
  const store = new Scheduled({ BACKUP_KEEP: "1d" });
  await store.create("a");
  // Two pages, each of which becomes a file and a step.
  for (const key of ["b", "c"]) await store.put("a", key, "x".repeat(160_000));
  const run = async (bucket: MemoryBucket): Promise<string> => {
    vi.setSystemTime(Date.now() + 2 * dayMs);
    await store.put("a", "k");
    Object.assign(store.store.env, { BACKUPS: bucket });
    await store.run(lifetime, { ...smallLimits, step: 1 });
    return "completed";
  };
  await run(store.bucket);
  const before = [...store.bucket.objects];
  let outcome = "interrupted";
  let operations = 0;
  while (outcome === "interrupted") {
    store.bucket.objects.clear();
    for (const [key, object] of before) store.bucket.objects.set(key, object);
    const { binding, interrupted } = interruptAfter(store.bucket, ++operations);
    outcome = await Promise.race([interrupted, run(binding)]);
    const { backups, others } = examine(store.bucket);
    expect(backups).toBeGreaterThan(0);
    if (others.length === 0) continue;
    await run(store.bucket);
    expect(examine(store.bucket)).toEqual({ backups: 1, others: [] });
  }
  expect(store.bucket.calls.filter((call) => call.endsWith("progress.json"))).not.toEqual([]);
});
