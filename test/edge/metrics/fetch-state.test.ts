import { Deadline } from "../../../src/base/deadline.ts";
import { expect, test } from "vitest";
import { fetchNamespaceState } from "../../../src/edge/metrics/fetch-state.ts";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { Group } from "../../../src/routing/group.ts";

const members = ["1", "2", "3"].map((id) => ({ id, region: "weur", role: "voter" }));

/** Describes a replica by its role, and whether it is asleep; null if it does not respond. */
type Replica = readonly [role: string, isAsleep: boolean] | null;

async function stateOf(...replicas: readonly Replica[]) {
  const respond = (id: string): object => {
    // Signposts know no group.
    if (!/^\d$/.test(id)) return { type: "uninitialised" };
    const replica = replicas[Number(id) - 1] ?? null;
    if (replica === null) throw new Error("no response");
    const [role, isAsleep] = replica;
    const common = { type: "status", id, epoch: 1, membersIndex: 0, members, lastApplied: 5 };
    const description = { status: { ...common, role, term: 3 }, metrics: { isAsleep } };
    return { version: 2, results: [], description };
  };
  const get = (name: string) => ({
    fetch: async () => new Response(toBytes(respond(name.split("/")[1]!))),
  });
  const env = { REGIONS: "weur", REPLICA: { idFromName: String, get } };
  const { isAsleep, leader } = await fetchNamespaceState(
    Group.open(env as unknown as EdgeBindings, "a"),
    new Deadline(60_000),
  );
  return { isAsleep, leader: leader?.id };
}

const [leads, follows, campaigns] = (["leader", "follower", "preCandidate"] as const).map(
  (role) => [role, false] as const,
);
const sleeps = ["follower", true] as const;

test.each([
  ["all replicas sleep", [sleeps, sleeps, sleeps], { isAsleep: true }],
  ["the only reachable one sleeps", [sleeps, null, null], { isAsleep: true }],
  ["one is cut off from the others, which sleep", [sleeps, sleeps, campaigns], { isAsleep: true }],
  ["a majority is awake", [leads, follows, sleeps], { isAsleep: false, leader: "1" }],
  ["a majority is lost", [campaigns, null, null], { isAsleep: false }],
  ["none responds", [null, null, null], { isAsleep: false }],
] as const)("A namespace is asleep or not: %s", async (_, replicas, expected) => {
  expect(await stateOf(...(replicas as readonly Replica[]))).toEqual({
    leader: undefined,
    ...expected,
  });
});
