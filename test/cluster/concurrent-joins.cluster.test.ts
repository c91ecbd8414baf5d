/** Local cluster: a count in a transaction enforces a limit, also during a failover. */
import { expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { QuorumKV } from "../../src/client/index.ts";
import { startCluster } from "../../src/cluster/start.ts";
import { collection, transact } from "../../src/structures/collection.ts";
import { leaderOf } from "../support/clusters/cluster-status.ts";

const members = collection("members", z.string(), {
  index: { team: (team) => team },
});
const red = { index: "team", where: "red" } as const;
const ids = Array.from({ length: 12 }, (_, i) => `m${i}`);

test("twelve concurrent joins under a limit of five admit five, although the leader is killed", async () => {
  const cluster = await startCluster({ vars: { SLEEP_AFTER_MS: "300000" } });
  onTestFinished(() => cluster.stop());
  const kv = new QuorumKV(cluster.url, { timeout: "4m", warn: () => {} });
  await members(kv).put("other", "blue");

  const counted = new Set<string>();
  const allCounted = Promise.withResolvers<void>();
  const killLeader = async () => cluster.kill(await leaderOf(cluster));
  let killed: Promise<unknown> | undefined;
  const join = (id: string) =>
    transact(kv, async (tx) => {
      const count = await members(tx).count(red);
      // All twelve see an empty team at first, however slow the machine is.
      if (counted.add(id).size === ids.length) allCounted.resolve();
      await allCounted.promise;
      // The leader dies between the second counts and their commits.
      if (count > 0) await (killed ??= killLeader());
      if (count >= 5) return [];
      await members(tx).put(id, "red");
      return [id];
    });
  const admitted = (await Promise.all(ids.map(join))).flat();

  expect(admitted).toHaveLength(5);
  expect(killed).toBeDefined();
  expect(await members(kv).count(red)).toBe(5);
  for (const id of admitted) expect(await members(kv).get(id)).toBe("red");
});
