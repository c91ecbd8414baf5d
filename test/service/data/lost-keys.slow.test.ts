/** One replica has lost a block of keys, which only the key sum shows. */
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { fileKey, type Manifest } from "../../../src/edge/backups/catalog.ts";
import { BackupRunner } from "../../../src/edge/backups/run.ts";
import { ReplicaGroupClient } from "../../../src/edge/group/calls/client.ts";
import store, { Replica } from "../../../src/worker.ts";
import { MemoryBucket } from "../../support/memory-bucket.ts";
import { inWorld } from "../../world/in-world.ts";
import type { GeographySimulation, OtherWorker } from "../../world/world.ts";

const dayMs = 86_400_000;
const keys = Array.from({ length: 100 }, (_, i) => `k${i + 100}`);

/** Writes backups in small files, so that the wrong replica has filled some before its last page. */
const fetch: OtherWorker["fetch"] = async (request, env, context) => {
  if (request.method !== "POST" || !request.url.endsWith("/backups"))
    return store.fetch(request as never, env, context);
  const runner = new BackupRunner(context, Infinity, { page: 40_000, file: 1, step: Infinity });
  const group = new ReplicaGroupClient(env, "shop", { context });
  return Response.json(await runner.run(group, env.BACKUPS!, { isManual: true }), { status: 201 });
};

/** Runs a test on a sleeping namespace whose leader is replica 1. */
function withLostKeys(
  id: string,
  work: (world: GeographySimulation, bucket: MemoryBucket) => Promise<void>,
): Promise<void> {
  const bucket = new MemoryBucket();
  const worker = { fetch, objectClass: Replica };
  const options = { worker, vars: { SLEEP_AFTER_MS: "2000" }, backups: bucket.binding };
  return inWorld(options, async (world) => {
    const then = keys.map((key) => ({ op: "put", key, value: "v".repeat(1500) }));
    await world.succeed("enam", "POST", "/txn", { body: JSON.stringify({ then }) });
    await world.pause(2 * dayMs);
    world
      .replica(id)
      .damage("DELETE FROM blocks WHERE first = (SELECT max(first) FROM blocks WHERE map = 2)");
    await work(world, bucket);
  });
}

async function members(world: GeographySimulation): Promise<string> {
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
    const stored = bucket.keys.filter((key) => key.endsWith(".gz"));
    expect(stored.length, "with the files of the first attempt").toBeGreaterThan(files.length);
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
    const { text } = await world.ask("enam", "GET", "/export");
    expect(JSON.parse(text.trim().split("\n").at(-1)!)).toMatchObject({ done: false });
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
