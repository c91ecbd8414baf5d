// @module-tag long
/** Workers of their own: locks of the present client during an upgrade from a release. */
import { afterEach, expect, test } from "vitest";
import type { QuorumKV } from "../../src/client/index.ts";
import { previousRelease, RollingCluster } from "../support/clusters/rolling-cluster.ts";

let cluster: RollingCluster;

/** Acquires a lock through one edge, and again through another one after its release. */
async function passOn(key: string, [from, to]: readonly [QuorumKV, QuorumKV]): Promise<void> {
  const lock = await from.lock(key, { ttl: "1h", wait: "50s" });
  await expect(to.lock(key, { wait: 0 })).rejects.toMatchObject({ code: "lock_held" });
  const next = to.lock(key, { ttl: "1h", wait: "50s" });
  await lock.release();
  const acquired = await next;
  expect(acquired.token).toBeGreaterThan(lock.token);
  await acquired.release();
}

afterEach(() => cluster.stop());

test.each([previousRelease])(
  "locks work while a replica of release %s follows and leads, and after its upgrade",
  async (release) => {
    cluster = await RollingCluster.halfway(release);
    const [present, older] = [cluster.connect("1"), cluster.connect("3")];
    for (const leader of ["3", "1"]) {
      await cluster.transferLeadership(leader, "1");
      await passOn(`led-by-${leader}/a`, [present, older]);
      await passOn(`led-by-${leader}/b`, [older, present]);
    }
    const early = await older.lock("early", { ttl: "1h" });
    await cluster.restart("3", "present");
    await cluster.settled("1");
    const late = await present.lock("late", { ttl: "1h" });
    await present.delete("late");
    await expect(older.lock("late", { wait: 0 })).rejects.toMatchObject({ code: "lock_held" });
    await late.release();
    await early.release();
    await passOn("early", [present, older]);
  },
);
