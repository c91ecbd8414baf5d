/** One replica has lost a block of keys, which only the key sum shows. */
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { fileKey, type Manifest } from "../../../src/edge/backups/catalog.ts";
import { BackupRunner } from "../../../src/edge/backups/run.ts";
import store, { Replica } from "../../../src/worker.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { inWorld, replicas } from "../../world/in-world.ts";
import { importRelease } from "../../world/releases.ts";
import type { World, OtherWorker } from "../../world/world.ts";
import { lastLineBeforeBreak } from "../../support/stream.ts";
import { Group } from "../../../src/routing/group.ts";

const previous = await importRelease("0.7");
const dayMs = 86_400_000;
const keys = Array.from({ length: 100 }, (_, i) => `k${i + 100}`);
const lostBlock = "DELETE FROM blocks WHERE first = (SELECT max(first) FROM blocks WHERE map = 2)";

/** Writes backups in small files, so that the wrong replica has filled some before its last page. */
const fetch: OtherWorker["fetch"] = async (request, env, context) => {
  if (request.method !== "POST" || !request.url.endsWith("/backups"))
    return store.fetch(request as never, env, context);
  const runner = new BackupRunner(context, Infinity, { page: 40_000, file: 1, step: Infinity });
  const group = Group.open(env, "shop", { context });
  return Response.json(await runner.run(group, env.BACKUPS!, { isManual: true }), { status: 201 });
};

/** Runs a test on a sleeping namespace whose leader is replica 1. */
function withLostKeys(
  ids: string,
  work: (world: World, bucket: MemoryBucket) => Promise<void>,
): Promise<void> {
  const bucket = new MemoryBucket();
  const worker = { fetch, objectClass: Replica };
  const options = { worker, vars: { SLEEP_AFTER_MS: "2000" }, backups: bucket.binding };
  return inWorld(options, async (world) => {
    const then = keys.map((key) => ({ op: "put", key, value: "v".repeat(1500) }));
    await world.succeed("enam", "POST", "/txn", { body: JSON.stringify({ then }) });
    await world.pause(2 * dayMs);
    for (const id of ids.split(",")) world.replica(id).damage(lostBlock);
    await work(world, bucket);
  });
}

async function members(world: World): Promise<string> {
  await world.pause(60_000);
  const { text } = await world.succeed("oc", "GET", "/cluster/members");
  return (JSON.parse(text) as { members: { id: string }[] }).members.map(({ id }) => id).join();
}

const keysIn = (text: string): string[] => text.match(/(?<="key":")k\d+/g) ?? [];

test("[V6] A backup begins again at another replica", () =>
  withLostKeys("2", async (world, bucket) => {
    const { status, text, ms } = await world.ask("enam", "POST", "/backups");
    expect(status, text).toBe(201);
    expect(ms).toBeLessThan(10_000);
    const { id, files } = JSON.parse(text) as Manifest;
    const written = bucket.calls.filter((call) => /^put .*\.gz$/.test(call));
    expect(written.length, "with the files of the first attempt").toBeGreaterThan(files.length);
    expect(bucket.keys.filter((key) => key.endsWith(".gz"))).toHaveLength(files.length);
    const texts = files.map(({ name }) =>
      gunzipSync(bucket.objects.get(fileKey("shop", id, name))!.data),
    );
    expect(keysIn(texts.join(""))).toEqual(keys);
    expect(JSON.parse((await world.succeed("enam", "GET", "/backups")).text).backups).toHaveLength(
      1,
    );
    expect(await members(world)).toBe("1,3,4");
  }));

test("[V6] An export ends as incomplete, and the next one has all keys", () =>
  withLostKeys("1", async (world) => {
    const response = await world.fetch("enam", "GET", "/export");
    expect(await lastLineBeforeBreak(response)).toMatchObject({ done: false });
    expect(keysIn((await world.succeed("enam", "GET", "/export")).text)).toEqual(keys);
    expect(await members(world)).toBe("2,3,4");
  }));

test("[V7] The next erasure finds the loss", () =>
  withLostKeys("3", async (world) => {
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
    expect(await members(world)).toBe("1,2,3");
    await world.pause(dayMs);
    expect(world.errors.join()).toContain("the stored keys differ from the written ones");
    expect(await members(world)).toBe("1,2,4");
  }));

test("[I2] A check and the metrics show keys that were lost before a rollback", () =>
  withLostKeys("1,2", async (world) => {
    const scrape = async (query: string): Promise<string> =>
      (await world.succeed("enam", "GET", `/metrics${query}`)).text;
    expect(await scrape("?ns=shop")).toContain('quorumkv_replicas_disagree{namespace="shop"} 0');
    await world.ask("enam", "POST", "/cluster/check");
    const present = world.replica("1").replicaClass;
    for (const replicaClass of [previous.objectClass, present]) {
      for (const object of world.replicas()) object.replicaClass = replicaClass;
      world.deploy();
      // The first call to the old release fails, and that release could not retry a lost guess (O3).
      await world.ask("enam", "GET", "/cluster");
      await world.succeed("enam", "PUT", "/keys/b", { body: "1" });
      await world.pause(2 * dayMs);
    }
    const { text } = await world.succeed("enam", "POST", "/cluster/check");
    const different = { result: "different", cause: expect.stringContaining("key sum") };
    expect(JSON.parse(text).replicas).toMatchObject([different, different, different]);
    expect(await scrape("?ns=shop")).toContain('quorumkv_replicas_disagree{namespace="shop"} 1');
    expect(await scrape("")).toContain('quorumkv_store_attention{reason="diverged"} 1');
  }));

test("[I2] A replica without a key sum disagrees with no other replica", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "2000" } }, async (world) => {
    const object = world.replica("2");
    for (const replicaClass of [previous.objectClass, object.replicaClass]) {
      object.replicaClass = replicaClass;
      world.deploy();
      await world.succeed("enam", "PUT", "/keys/b", { body: "1" });
      for (const ms of [60_000, 2 * dayMs]) {
        await world.pause(ms);
        const { text } = await world.succeed("enam", "GET", "/metrics?ns=shop");
        expect(text).toContain('quorumkv_replicas_disagree{namespace="shop"} 0');
      }
    }
  }));

test("[I2] Key sums agree after a deletion of the namespace and a restart", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "2000" } }, async (world) => {
    await world.pause(2 * dayMs);
    await world.succeed("enam", "DELETE", "?confirm=shop");
    await world.pause(60_000);
    world.replica("2").restart();
    await world.succeed("enam", "PUT", "");
    await world.succeed("enam", "PUT", "/keys/b", { body: "1" });
    await world.pause(60_000);
    const { text } = await world.succeed("enam", "GET", "/metrics?ns=shop");
    expect(text).toContain('quorumkv_replicas_disagree{namespace="shop"} 0');
  }));

test.each(["a deployment", "ten minutes"])("[J3] Lost keys stay in quarantine after %s", (end) =>
  withLostKeys("1,2,3", async (world) => {
    await world.ask("enam", "POST", "/cluster/check");
    if (end === "a deployment") world.deploy();
    else await world.pause(11 * 60_000);
    expect((await world.ask("enam", "GET", "/keys/k199?consistency=any")).status).toBe(503);
  }),
);

test("[J3] Replicas whose findings expire in turn do not keep each other awake", () =>
  withLostKeys("1,2,3", async (world) => {
    await world.ask("enam", "POST", "/cluster/check");
    await world.pause(60_000);
    world
      .replica("1")
      .damage(
        "UPDATE meta SET value = json_set(value, '$.foundMs', value ->> 'foundMs' + 300000) WHERE name = 'damaged'",
      );
    await world.pause(11 * 60_000);
    await world.describe(world.replica("2"));
    await world.pause(60 * 60_000);
    expect(world.alarms).toEqual([]);
  }));

test.each([
  ["true", 503],
  ["false", 200],
])("[J3] A large replica verifies a %s finding in several calls", (kind, status) =>
  inWorld({ regions: replicas.slice(0, 1), vars: { SLEEP_AFTER_MS: "2000" } }, async (world) => {
    for (let i = 10; i < 80; i++) {
      const then = keys.map((key) => ({ op: "put", key: key + i, value: "v".repeat(1500) }));
      await world.succeed("enam", "POST", "/txn", { body: JSON.stringify({ then }) });
    }
    await world.pause(2 * dayMs);
    const object = world.replica("1");
    if (kind === "true") object.damage(lostBlock);
    object.damage(
      `INSERT INTO meta VALUES ('damaged', '{"cause":"","foundMs":0,"deployment":"old"}')`,
    );
    expect((await world.callObject("shop/1", "/status", { method: "GET" })).status).toBe(503);
    object.restart();
    expect((await world.ask("enam", "GET", "/keys/k19979")).status).toBe(status);
    expect(object.hasMeta("damaged")).toBe(kind === "true");
  }),
);
