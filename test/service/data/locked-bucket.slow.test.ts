/** Backups in a bucket whose objects can be neither deleted nor overwritten for 30 days (developers.cloudflare.com/r2/buckets/bucket-locks). */
import { expect, test } from "vitest";
import { runScheduledBackups } from "../../../src/edge/backups/scheduled.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, createToken, rootToken } from "../../world/access-control.ts";
import { Tenants } from "../../world/tenants.ts";

const dayMs = 86_400_000;

class LockedBucket extends MemoryBucket {
  refusals = 0;
  readonly #storedMs = new Map<string, number>();

  constructor() {
    super(1000);
    const isLocked = (key: string): boolean =>
      this.objects.has(key) && Date.now() < this.#storedMs.get(key)! + 30 * dayMs;
    this.before = (call) => {
      const [method, ...keys] = call.split(" ");
      if ((method === "put" || method === "delete") && keys.some(isLocked)) {
        this.refusals++;
        throw new Error(`${method}: The object is locked by the bucket policy. (10069)`);
      }
      if (method === "put") this.#storedMs.set(keys[0]!, Date.now());
    };
  }
}

function inStore(work: (store: Tenants, bucket: LockedBucket) => Promise<void>): Promise<void> {
  const bucket = new LockedBucket();
  const store = new Tenants({ backups: bucket.binding, vars: { BACKUP_KEEP: "1d" } });
  return store.run(["shop"], () => work(store, bucket));
}

const idsOf = async (store: Tenants): Promise<string[]> =>
  (JSON.parse(await store.send("GET", "/backups")).backups as { id: string }[]).map(({ id }) => id);

const remove = async (store: Tenants, path: string): Promise<object> =>
  (await store.fetch(path, { method: "DELETE", ...bearer(rootToken) })).json();

/** Makes a backup with one step for each of twelve values. */
async function backUpInSteps(store: Tenants): Promise<void> {
  for (let n = 0; n < 12; n++) await store.send("PUT", `/keys/big-${n}`, "x".repeat(10_000));
  await store.atEdge((env, context) =>
    runScheduledBackups(env, context, { page: 1, file: 1, step: 1 }),
  );
}

test("A backup of many steps completes, and is deleted completely after its lock", () =>
  inStore(async (store, bucket) => {
    await backUpInSteps(store);
    const [id] = await idsOf(store);
    expect(JSON.parse(await store.send("GET", `/backups/${id}`))).toMatchObject({ count: 13 });
    // Only the deletion of the progress is refused, so no step was repeated.
    expect(bucket.refusals).toBe(1);
    expect(await remove(store, `/backups/${id}`)).toMatchObject({
      status: 409,
      code: "backup_locked",
      outcome: "not_applied",
    });
    await store.world.pause(31 * dayMs);
    await store.send("DELETE", `/backups/${id}`);
    expect(bucket.keys).toEqual([]);
  }));

test("A lost response to each put leaves one complete backup", () =>
  inStore(async (store, bucket) => {
    const put = bucket.put.bind(bucket);
    bucket.put = async (...args) => {
      await put(...args);
      throw new Error("Network connection lost.");
    };
    await backUpInSteps(store);
    expect(await idsOf(store)).toHaveLength(1);
  }));

test("An old backup stays until its lock ends, and no event fails for it", () =>
  inStore(async (store, bucket) => {
    for (let day = 0; day < 3; day++) {
      await store.send("PUT", "/keys/a", `day ${day}`);
      await store.backUp();
      await store.world.pause(dayMs);
    }
    expect([(await idsOf(store)).length, bucket.refusals]).toEqual([3, 2]);
    await store.world.pause(30 * dayMs);
    await store.backUp();
    expect(await idsOf(store)).toHaveLength(1);
  }));

test("Another failure of the pruning fails the event, but not as a missing backup", () =>
  inStore(async (store, bucket) => {
    await store.backUp();
    await store.world.pause(dayMs);
    await store.send("PUT", "/keys/a", "next");
    bucket.before = (call) => {
      if (call.startsWith("delete ")) throw new Error("delete: internal error. (10001)");
    };
    await store.atEdge((env, context) =>
      expect(runScheduledBackups(env, context)).rejects.toThrow(
        /^old or failed backups were not deleted/,
      ),
    );
    expect(await idsOf(store)).toHaveLength(2);
  }));

test("The removal of a tenant revokes its tokens, although its backups stay", () =>
  inStore(async (store, bucket) => {
    const { token } = await createToken(store.world);
    await store.backUp();
    const file = `/backups/${(await idsOf(store))[0]}/0001.ndjson.gz`;
    await store.send("GET", file, undefined, token);
    expect(await remove(store, "?confirm=shop&backups=true")).toMatchObject({
      code: "backup_locked",
      detail: expect.stringContaining("shop is deleted and its tokens are revoked"),
    });
    expect((await store.fetch(file, bearer(token))).status).toBe(401);
    await store.world.pause(31 * dayMs);
    await store.send("DELETE", "?confirm=shop&backups=true");
    expect(bucket.keys).toEqual([]);
  }));
