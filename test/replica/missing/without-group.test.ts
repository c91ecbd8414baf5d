/** The responses of a replica without a group to an edge. The evidence of the edge is in test/routing/discovery/missing-namespace.test.ts. */
import { describe, expect, test } from "vitest";
import type { ClientBatch, ClientRequest } from "../../../src/protocol/client.ts";
import { emptyView, emptyViewPage } from "../../../src/protocol/empty-view.ts";
import type { Member } from "../../../src/raft/types.ts";
import { WithoutGroup } from "../../../src/replica/membership-state.ts";
import { get } from "../../support/replica/driver-harness.ts";

/** @param referral the voters in the referral that the replica has stored. */
function execute(id: string, batch: Partial<ClientBatch>, referral: Member[] | null = null) {
  const replica = new WithoutGroup(id, {
    reservedStorage: () => null,
    isFenced: () => false,
    choosesIds: true,
    lastUsedId: () => null,
    referredVoters: () => referral,
    join: () => expect.fail("a request of an edge creates no group"),
    region: "weur",
  });
  return replica.execute({ version: 2, requests: [get()], edgeBootstraps: true, ...batch });
}

const deletion = { type: "delete", key: "a", requestId: "d", floor: 0 } as const;
const put = { ...deletion, type: "put", value: new Uint8Array(), contentType: null } as const;
const absent = { type: "absent", revision: 0 };

describe.each([
  ["1", null],
  ["2", "1"],
])("[B5] Replica %s without a group", (id, leader) => {
  const notLeader = { type: "notLeader", leader };

  test("executes nothing unless the edge confirms that the namespace is missing", async () => {
    const served = await execute(id, { requests: [get(), deletion], isFirstAttempt: true });
    expect(served).toMatchObject({ results: [notLeader, notLeader], isEmpty: true });
  });

  test("reports that it is empty in response to an empty batch", async () => {
    expect(await execute(id, { requests: [] })).toMatchObject({ results: [], isEmpty: true });
  });

  test("reads the empty state for an edge that confirms it, in the epoch of a new group", async () => {
    expect(await execute(id, { isMissing: true })).toMatchObject({
      results: [absent],
      servedBy: { replica: id, region: "weur", role: "none", term: 0, epoch: 1 },
      isEmpty: true,
    });
  });

  test("executes nothing for an edge that expects replicas to create the group", async () => {
    const served = await execute(id, { isMissing: true, edgeBootstraps: false });
    expect(served.results).toEqual([notLeader]);
  });

  test("returns a page of the empty view without a confirmation, but no read beside it", async () => {
    const page = { type: "page", view: emptyView } as ClientRequest;
    expect((await execute(id, { requests: [page] })).results).toEqual([emptyViewPage]);
    const mixed = await execute(id, { requests: [page, get()] });
    expect(mixed.results).toEqual([notLeader, notLeader]);
  });
});

test.each([
  ["A write that would store something", put, true, "missing"],
  ["A write without an effect", deletion, true, "deleted"],
  ["A retry of a write without an effect", deletion, false, "missing"],
])("%s on the empty state", async (_, write, isFirstAttempt, type) => {
  const served = await execute("1", { requests: [write], isMissing: true, isFirstAttempt });
  expect(served.results).toMatchObject([{ type }]);
});

describe("[B5] A replica with a referral", () => {
  const voters = ["4", "5", "6"].map((id) => ({ id, region: "oc" }));

  test("names the voters, and does not report that it is empty", async () => {
    const served = await execute("1", { configuration: [0, 0] }, voters);
    expect(served).toMatchObject({
      results: [{ type: "notLeader" }],
      servedBy: { members: voters },
    });
    expect(served.isEmpty).toBeUndefined();
  });

  test("reads the empty state for an edge that confirms it, since the creation may have failed", async () => {
    expect((await execute("1", { isMissing: true }, voters)).results).toEqual([absent]);
  });
});
