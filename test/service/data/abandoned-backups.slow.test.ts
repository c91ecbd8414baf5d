/** Backups whose Worker is killed, in a store without a cron trigger. */
import { expect, test } from "vitest";
import worker, { Replica } from "../../../src/worker.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World, OtherWorker } from "../../world/world.ts";

const hourMs = 3_600_000;

/** Runs a test after a backup on request was killed between its file and its manifest. */
function afterKilledBackup(
  work: (world: World, files: () => string[]) => Promise<void>,
): Promise<void> {
  const bucket = new MemoryBucket();
  const deployed = { fetch: worker.fetch, objectClass: Replica } as unknown as OtherWorker;
  const options = { backups: bucket.binding, worker: deployed, vars: { SLEEP_AFTER_MS: "1000" } };
  return inWorld(options, async (world) => {
    const put = bucket.put.bind(bucket);
    await new Promise<void>((resolve) => {
      const request = world.begin("enam", "POST", "/backups");
      bucket.put = (key, ...rest) => {
        if (!key.endsWith(".json")) return put(key, ...rest);
        request.cancel();
        resolve();
        return new Promise(() => {});
      };
    });
    bucket.put = put;
    const abandoned = bucket.keys;
    expect(abandoned).toHaveLength(1);
    await work(world, () => bucket.keys.filter((key) => abandoned.includes(key)));
  });
}

test.each(["exists", "is deleted"])(
  "The files are deleted after a day without any request, if the namespace %s",
  (fate) =>
    afterKilledBackup(async (world, files) => {
      if (fate === "is deleted") await world.succeed("enam", "DELETE", "?confirm=shop");
      await world.pause(23 * hourMs);
      expect(files()).toHaveLength(1);
      world.deploy();
      await world.pause(3 * hourMs);
      expect(files()).toEqual([]);
      expect(world.objects.get("shop/backups")!.alarmMs).toBeNull();
    }),
);

test("Further backups, which postpone the alarm, delete the files themselves and stay", () =>
  afterKilledBackup(async (world, files) => {
    for (const left of [1, 0]) {
      await world.pause(13 * hourMs);
      await world.succeed("enam", "POST", "/backups");
      expect(files()).toHaveLength(left);
    }
    await world.pause(30 * hourMs);
    const { backups } = JSON.parse((await world.succeed("enam", "GET", "/backups")).text);
    expect(backups).toHaveLength(2);
  }));
