/** The highest id that a creation with further members names in its reservations. */
import { reset } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import type { StatusResult } from "../../../src/protocol/management.ts";
import type { PeerResponse } from "../../../src/protocol/peer.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { eventually } from "../../support/eventually.ts";
import { GroupUnderTest, keepLeader } from "../group-under-test.ts";

afterEach(() => reset());

const reserve = (group: GroupUnderTest, id: string, lastUsedId?: number) =>
  group.manage<StatusResult>(
    id,
    replicaPaths.reserve,
    lastUsedId === undefined ? {} : { lastUsedId },
  );

describe("[B7] The last used id of a reservation", () => {
  test("survives a crash, and never decreases", async () => {
    const group = new GroupUnderTest();
    expect(await reserve(group, "2")).not.toHaveProperty("lastUsedId");
    await reserve(group, "2", 7);
    await group.crash("2");
    await reserve(group, "2", 5);
    expect(await reserve(group, "2")).toMatchObject({ type: "uninitialised", lastUsedId: 7 });
  });

  test("is stored by a member too, which names it only in the response to a vote request", async () => {
    const group = new GroupUnderTest();
    await group.settled();
    const members = group.ids.map((id) => ({ id, region: "local" }));
    const namedAfter = async (type: string): Promise<number | undefined> => {
      // A request of an old term changes nothing.
      const message = { type, from: "1", to: "2", term: 0, last: { term: 0, index: 0 } };
      const call = { version: 9, namespace: group.namespace, from: "1", to: "2", members };
      const body = toBytes({ ...call, messages: [message] });
      const response = await group.fetch("2", "POST", replicaPaths.peer, body);
      return fromBytes<PeerResponse>(await response.arrayBuffer()).lastUsedId;
    };
    expect(await namedAfter("requestVoteRequest")).toBeUndefined();
    expect(await reserve(group, "2", 5)).toMatchObject({ type: "status" });
    expect(await namedAfter("requestVoteRequest")).toBe(5);
    expect(await namedAfter("preVoteRequest")).toBeUndefined();
  });

  test.each([
    ["no replica", [], "4"],
    ["only the leader", ["1"], "6"],
    ["only the voters of the leader", ["2", "3"], "6"],
  ])("is skipped by an added member if %s has heard it", async (_, ids, added) => {
    keepLeader();
    const group = new GroupUnderTest();
    for (const id of ids) await reserve(group, id, 5);
    const leader = await group.settled();
    expect(leader.id).toBe("1");
    const change = { type: "add", region: "local", replaces: null };
    await group.manage("1", replicaPaths.members, { change });
    const member = await eventually("a further member", async () =>
      (await group.status("1"))!.members.find(({ id }) => !group.ids.includes(id)),
    );
    expect(member.id).toBe(added);
  });
});
