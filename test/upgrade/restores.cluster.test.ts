/** Workers of their own: retries after a restore, during an upgrade from release 0.4 or later. */
import { afterEach, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { releasesSince, RollingCluster } from "../support/rolling-cluster.ts";
import type { StoreClient } from "../support/store-client.ts";

let cluster: RollingCluster;
afterEach(() => cluster.stop());

/** Returns the status of a payment, and the balance afterwards. */
async function pay(client: StoreClient, id: string): Promise<string> {
  const body = JSON.stringify({ then: [{ op: "increment", key: "balance", by: 1 }] });
  const { status } = await client.send("POST", "/txn", body, { "Idempotency-Key": id });
  return `${status} ${(await client.get("balance")).body}`;
}

test("A retry after a restore fails until no replica runs release 0.4, and is then applied again", async () => {
  cluster = await RollingCluster.halfway("0.4");
  const [present, older] = cluster.clients;
  await cluster.transferLeadership("1", "1");
  await pay(present, "saved");
  const saved = (await present.send("GET", "/export")).body;
  const restore = async (client: StoreClient): Promise<void> =>
    expect((await client.send("POST", "/import?replace", saved)).status).toBe(200);

  for (const [id, client] of Object.entries({ present, older })) {
    expect(await pay(present, id)).toBe("200 2");
    await restore(client);
    expect([await pay(present, id), await pay(older, id)]).toEqual(["409 1", "422 1"]);
  }
  await cluster.settled("1");

  await cluster.restart("3", "present");
  await cluster.settled("1");
  let attempt = 0;
  // A leader calls a replica that was older in the newest version again after 10 s.
  await eventually("a lost write is applied again", async () => {
    const id = `attempt ${attempt++}`;
    await pay(present, id);
    await restore(present);
    return (await pay(present, id)) === "200 2";
  });
  expect(await pay(present, "saved")).toBe("200 2");
  const { replicas } = await cluster.settled("1");
  expect(new Set(replicas.map(({ stateHash }) => stateHash)).size).toBe(1);
});

test.each(releasesSince("0.5"))(
  "A retry after a restore is applied again while a replica of release %s follows, and while it leads",
  async (release) => {
    cluster = await RollingCluster.halfway(release);
    const { clients } = cluster;
    await pay(clients[0], "saved");
    for (const leader of ["3", "1"]) {
      await cluster.transferLeadership(leader, "1");
      for (const [i, client] of clients.entries()) {
        const other = clients[1 - i]!;
        const saved = (await other.succeed("GET", "/export")).body;
        const id = `lost ${leader} ${i}`;
        const paid = await pay(client, id);
        await cluster.settled("1");
        await client.succeed("POST", "/import?replace", saved);
        expect([await pay(other, id), await pay(client, id), await pay(client, "saved")]).toEqual([
          paid,
          paid,
          paid,
        ]);
      }
    }
    expect((await clients[0].get("balance")).body).toBe("5");
    await cluster.settled("1");
  },
);
