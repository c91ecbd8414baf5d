/** Workers of their own: operations of transactions that a release does not know, during an upgrade from it. */
import { afterEach, expect, test } from "vitest";
import { releasesBefore, RollingCluster } from "../../support/rolling-cluster.ts";
import type { StoreClient } from "../../support/store-client.ts";

let cluster: RollingCluster;
afterEach(() => cluster.stop());

const operations = [
  { op: "touch", key: "first", ttl: "1h" },
  { op: "increment", key: "n", max: 9 },
] as const;

const send = (client: StoreClient, operation: object) =>
  client.send("POST", "/txn", JSON.stringify({ then: [operation] }));

test.each(releasesBefore("0.3"))(
  "later operations are refused until no replica runs release %s, and all replicas stay equal",
  async (release) => {
    cluster = await RollingCluster.halfway(release);
    const [present, older] = cluster.clients;
    for (const leader of ["3", "1"]) {
      await cluster.transferLeadership(leader, "1");
      for (const operation of operations) {
        const text = JSON.stringify({ then: [operation] });
        const { body } = await present.expectRefusal("an older release", "POST", "/txn", text);
        expect(JSON.parse(body)).toMatchObject({
          code: "unavailable",
          outcome: "not_applied",
          retryable: true,
        });
        expect((await send(older, operation)).status).toBe(400);
      }
      for (const client of cluster.clients)
        expect((await send(client, { op: "increment", key: "n" })).status).toBe(200);
      await cluster.settled("1");
    }
    await cluster.restart("3", "present");
    await cluster.settled("1");
    for (const operation of operations) {
      // The client retries until the leader calls the upgraded replica in the newest version, after 10 s.
      expect((await send(present, operation)).status).toBe(200);
    }
    expect((await send(older, operations[1])).body).toContain('"value":6');
    expect((await older.get("first")).headers.get("KV-Expires")).not.toBeNull();
    const { replicas } = await cluster.settled("1");
    expect(new Set(replicas.map(({ stateHash }) => stateHash)).size).toBe(1);
  },
);
