import { expect, test } from "vitest";
import type { ClientBatch, ServedBy } from "../../src/protocol/client.ts";
import { FormerMember, type MembershipState } from "../../src/replica/membership-state.ts";
import { describeServer } from "../../src/replica/status.ts";
import { activeMember } from "../support/replica/active-member.ts";
import { RealStore } from "../support/edge/real-store.ts";

test("A replica reports the number of voters if edges assume fewer", () => {
  const { driver } = new RealStore("status", ["1", "2", "3"]);
  expect(describeServer("1", driver, 1)).toMatchObject({ voters: 3 });
  expect(describeServer("1", driver, 3)).not.toHaveProperty("voters");
});

/** Describes a replica to an edge that knows a configuration; undefined for an edge of release 0.2. */
async function serverFor(
  replica: MembershipState,
  configuration?: ClientBatch["configuration"],
): Promise<ServedBy> {
  const batch = { version: 2, requests: [], ...(configuration && { configuration }) } as const;
  return (await replica.execute(batch, 0)).servedBy;
}

test("A replica names the members once to each edge", async () => {
  const { driver } = new RealStore("status", ["1", "2", "3"]);
  const replica = activeMember(driver);
  const { members, membersIndex, epoch } = await serverFor(replica, [0, 0]);
  expect(members?.map(({ id }) => id)).toEqual(["1", "2", "3"]);
  expect(await serverFor(replica, [epoch, membersIndex!])).not.toHaveProperty("members");
  expect(await serverFor(replica, [epoch + 1, 0])).not.toHaveProperty("members");
  expect(await serverFor(replica)).not.toHaveProperty("members");
});

test("A removed replica names the members that remained", async () => {
  const members = ["2", "3", "4"].map((id) => ({ id, region: "local" }));
  const replica = new FormerMember("1", { members, nextId: 5 });
  expect(await serverFor(replica, [1, 3])).toMatchObject({ role: "none", members });
  expect(await serverFor(replica)).not.toHaveProperty("members");
});
