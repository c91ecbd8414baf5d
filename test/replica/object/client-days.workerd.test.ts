/** The clients that a real replica counts and describes. */
import { expect, test, vi } from "vitest";
import type { ClientBatchResult } from "../../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { clientProtocolVersion } from "../../../src/protocol/management.ts";
import type { CountsByRegion, ReplicaMetrics } from "../../../src/protocol/metrics.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { eventually } from "../../support/eventually.ts";
import { GroupUnderTest, keepLeader, sleepSoon } from "../group-under-test.ts";

sleepSoon();

async function send(group: GroupUnderTest, id: string, batch: object): Promise<ClientBatchResult> {
  const body = toBytes({ version: 2, requests: [], ...batch });
  const response = await group.fetch(id, "POST", replicaPaths.client, body);
  expect(response.status).toBe(200);
  return fromBytes(await response.arrayBuffer());
}

const report = (group: GroupUnderTest, id: string, name: string, clients: CountsByRegion) =>
  send(group, id, { report: { id: `${group.namespace} ${name}`, requests: [], clients } });

async function describeReplica(group: GroupUnderTest, id: string): Promise<ReplicaMetrics> {
  const { description } = await send(group, id, { requests: null, describe: true });
  return description!.metrics;
}

const storedBy = (group: GroupUnderTest, id: string): Promise<unknown[]> =>
  group.inside(id, (_, { storage }) =>
    storage.sql
      .exec<{ value: string }>("SELECT value FROM meta WHERE name = 'clients'")
      .toArray()
      .map(({ value }) => JSON.parse(value)),
  );

test("A replica counts the clients of a report once, and stores them after 1000 requests", async () => {
  const group = new GroupUnderTest();
  const { id } = await group.settled();
  for (let n = 0; n < 2; n++) await report(group, id, "first", [["weur", [600, 300, 0]]]);
  expect((await describeReplica(group, id)).clients).toEqual([["weur", [600, 300, 0]]]);
  expect(await storedBy(group, id)).toEqual([]);
  await report(group, id, "second", [["oc", [0, 0, 100]]]);
  const clients = [
    ["weur", [600, 300, 0]],
    ["oc", [0, 0, 100]],
  ];
  expect(await storedBy(group, id)).toMatchObject([{ today: clients, sums: [] }]);
  await group.crash(id);
  expect((await describeReplica(group, id)).clients).toEqual(clients);
});

test("A replica asks for a review of the placement after a whole day", async () => {
  const group = new GroupUnderTest();
  const { id } = await group.settled();
  const isDue = async (name: string): Promise<unknown> =>
    (await report(group, id, name, [["weur", [500, 0, 0]]])).isPlacementDue;
  expect(await isDue("first")).toBeUndefined();
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 25 * 3_600_000 });
  try {
    expect([await isDue("second"), await isDue("third")]).toEqual([true, undefined]);
  } finally {
    vi.useRealTimers();
  }
});

test("A replica without a group ignores them", async () => {
  const group = new GroupUnderTest();
  await report(group, "2", "first", [["weur", [5000, 0, 0]]]);
  expect((await describeReplica(group, "2")).clients).toEqual([]);
});

test("A replica that was added tells when it has joined", async () => {
  keepLeader();
  const group = new GroupUnderTest();
  const { id } = await group.settled();
  const beganMs = Date.now();
  const change = { type: "add", region: "weur", replaces: null };
  const body = toBytes({ version: clientProtocolVersion, change });
  await group.fetch(id, "POST", replicaPaths.members, body);
  const joinedMs = await eventually("the new replica has joined", async () => {
    return (await describeReplica(group, "4")).joinedMs ?? null;
  });
  expect(joinedMs).toBeGreaterThanOrEqual(beganMs);
  expect(joinedMs).toBeLessThanOrEqual(Date.now());
  expect(await describeReplica(group, id)).not.toHaveProperty("joinedMs");
});
