/** Local cluster: leadership transfers under load. */
import { expect, test } from "vitest";
import { startCluster } from "../../src/cluster/start.ts";
import { leaderOf, settled } from "../support/cluster-status.ts";
import { steadyTimers } from "../support/steady-timers.ts";
import { StoreClient, Writer, isWritten, findMissingKeys } from "../support/store-client.ts";

// test/service/failover/latency-bounds.slow.test.ts checks that no write is refused.
test("no write is lost while the leadership is transferred under load", async () => {
  const cluster = await startCluster({ vars: steadyTimers });
  try {
    const client = StoreClient.retrying(cluster.url);
    expect(isWritten(await client.put("first", "1"))).toBe(true);
    await settled(cluster);
    const writers = [1, 2, 3].map((n) => new Writer(client, `transfer-${n}`).start());
    for (const replica of ["2", "3", "1", "3"]) {
      await Promise.all(writers.map((writer) => writer.progress(5)));
      const answer = await client.send("POST", "/cluster/leader", JSON.stringify({ replica }));
      expect(answer.status, answer.body).toBe(200);
      expect(JSON.parse(answer.body)).toMatchObject({ leader: replica });
      expect(await leaderOf(cluster)).toBe(replica);
    }
    await Promise.all(writers.map((writer) => writer.stop()));
    for (const { acknowledged } of writers) {
      expect(await findMissingKeys(client, acknowledged)).toEqual([]);
    }
  } finally {
    await cluster.stop();
  }
});
