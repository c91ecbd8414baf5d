// @module-tag long
/** Local cluster: a follower that needs a snapshot. */
import { expect, test } from "vitest";
import { startCluster } from "../../src/cluster/start.ts";
import { settled } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import { shortTimers } from "../support/clusters/short-timers.ts";
import {
  StoreClient,
  Writer,
  isWritten,
  findMissingKeys,
} from "../support/clients/store-client.ts";

test("a follower that missed compacted entries catches up during writes, and can become the leader", async () => {
  const cluster = await startCluster({ vars: { ...shortTimers, LOG_BYTES: "20000" } });
  try {
    const client = StoreClient.retrying(cluster.url);
    expect(isWritten(await client.put("before", "1"))).toBe(true);
    const leader = (await settled(cluster)).leader!;
    const [away, other] = ["1", "2", "3"].filter((id) => id !== leader) as [string, string];
    const of = async (id: string) =>
      (await cluster.status()).replicas.find((replica) => replica.id === id)!;
    const { lastLogIndex } = await of(away);
    await cluster.kill(away);
    const writers = [1, 2, 3].map((n) => new Writer(client, `snapshot-${n}`).start());
    // The log keeps its entries for an unreachable replica for ten election timeouts.
    await eventually(
      "the log has been compacted past the follower",
      async () => (await of(leader)).firstLogIndex! > lastLogIndex! + 1,
    );
    await cluster.restart(away);
    await eventually("the follower has caught up", async () => {
      const { firstLogIndex, lastApplied } = await of(away);
      const { commitIndex } = await of(leader);
      return firstLogIndex! > lastLogIndex! + 1 && commitIndex! - lastApplied! < 50;
    });
    await eventually("each writer has made progress", () =>
      writers.every(({ acknowledged }) => acknowledged.size > 10),
    );
    await Promise.all(writers.map((writer) => writer.stop()));
    await settled(cluster);

    // Only with the restarted follower is there still a majority.
    await cluster.kill(other);
    expect(isWritten(await client.put("after", "2"))).toBe(true);
    await cluster.restart(other);
    await settled(cluster);
    await cluster.kill(leader);
    for (const writer of writers) {
      expect(await findMissingKeys(client, writer.acknowledged)).toEqual([]);
    }
    expect((await client.get("before")).body).toBe("1");
    await cluster.restart(leader);
    const { replicas } = await settled(cluster);
    for (const { logBytes } of replicas) expect(logBytes).toBeLessThan(40_000);
  } finally {
    await cluster.stop();
  }
});
