/** Linearizable reads of an edge that knows no leader, and reads of sleeping groups: R18 to R24. */
import { expect, test } from "vitest";
import type { FakeBehavior, FakeState } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

type Replicas = Readonly<
  Record<string, FakeBehavior | (FakeState & { readonly act?: FakeBehavior })>
>;

const voters = [["1", "2", "3"]];
const asleep = { term: 5, last: 7, voters };
const leader = { act: "leads", last: null } as const;
/** The leader of a missing namespace. */
const leaderWithoutClaim = { ...leader, voters: null } as const;
const five = { voters: [["1", "2", "4", "5", "6"]] };
const ahead = { last: 8 };
const withoutGroup = { act: "follows 1", term: 0, epoch: 0 } as const;

/** Changes a group that is asleep until a replica gets a leader check. Then the second one leads. */
function change(edge: EdgeUnderTest, replicas: Replicas): EdgeUnderTest {
  const { group } = edge;
  group.pokes.length = 0;
  for (const id of ["1", "2", "3"]) {
    const each = replicas[id] ?? {};
    group.show(id, { ...asleep, ...(typeof each === "object" && each) });
  }
  group.choose = (id) => {
    const each = replicas[id] ?? {};
    const act = typeof each === "object" ? each.act : each;
    if (act !== undefined) return act;
    if (group.pokes.length === 0) return "sleeps";
    return id === "2" ? "leads" : "follows 2";
  };
  return edge;
}
const edgeOf = (replicas: Replicas): EdgeUnderTest => change(new EdgeUnderTest(), replicas);

/** Reads a key. Returns the role and the id of the replica that has served that. */
async function read(edge: EdgeUnderTest, path = "/keys/a"): Promise<string> {
  const { value, tookMs } = await inVirtualTime(() => edge.send("GET", path));
  const [, role, id] = value.headers.get("KV-Served-By")?.split("/") ?? [];
  return role === undefined ? String(value.status) : `${role} ${id}${tookMs < 200 ? "" : ", late"}`;
}

test.each<[string, RegExp, Replicas]>([
  ["all replicas respond", /./, {}],
  ["one is dead", /[23]/, { 1: "is dead" }],
  ["one hangs", /[13]/, { 2: "hangs" }],
  ["one lacks an entry", /[23]/, { 1: { last: 6 } }],
  ["one has campaigned alone", /./, { 3: { term: 9 } }],
  ["one awaits a leader", /[23]/, { 1: { act: "follows", term: 0 } }],
  ["a member has replaced another", /[12]/, { 1: { voters: [["1", "2", "4"]] }, 3: withoutGroup }],
])("[R18] [R24] A sleeping group serves a read at once if %s", async (_, expected, replicas) => {
  const edge = edgeOf(replicas);
  expect(await read(edge)).toMatch(new RegExp(`^follower ${expected.source}$`));
  expect(edge.group.pokes).toEqual([]);
  await inVirtualTime(() => edge.put("a"));
  expect(edge.group.pokes, "a follower is not taken for the leader").not.toEqual([]);
});

test.each<[string, string, Replicas]>([
  ["all logs differ", "leader 2", { 1: { last: 6 }, 3: { last: 8 } }],
  ["the others are dead", "503", { 2: "is dead", 3: "is dead" }],
  ["the others do not name their last entry", "leader 2", { 2: { last: null }, 3: "is dead" }],
  ["[R21] two of five voters respond", "leader 2", { 1: five, 2: five, 3: withoutGroup }],
])("[R18] A sleeping group is woken for a read if %s", async (_, expected, replicas) => {
  const edge = edgeOf(replicas);
  expect(await read(edge)).toBe(expected);
  expect(edge.group.pokes).not.toEqual([]);
});

test.each<[string, string, Replicas]>([
  ["the leader", "leader 2", { 1: "follows 2", 2: leader, 3: "follows 2" }],
  ["a leader without a claim", "leader 3", { 1: "follows 3", 2: "is dead", 3: leaderWithoutClaim }],
  [
    "a leader that it did not know",
    "leader 4",
    { 1: "follows 4", 2: "hangs", 3: "hangs", 4: "leads" },
  ],
  [
    "the bootstrap replica of a missing namespace",
    "leader 1",
    { 1: leaderWithoutClaim, 2: withoutGroup, 3: withoutGroup },
  ],
])(
  "[R24] An active group serves the read of an edge at once from %s",
  async (_, expected, replicas) => {
    const edge = edgeOf(replicas);
    expect(await read(edge)).toBe(expected);
    edge.group.pokes.length = 0;
    await inVirtualTime(() => edge.put("a"));
    expect(edge.group.pokes, "the edge knows the leader").toEqual([]);
  },
);

test("[R22] A read shows the state of the newest epoch, and wakes the replicas of older ones", async () => {
  const survivor = { last: 9, epoch: 2, term: 1_000_005, voters: [["3"]] };
  const edge = edgeOf({ 1: { ms: 2 }, 2: { ms: 1 }, 3: survivor });
  expect(await read(edge)).toBe("follower 3");
  expect(edge.group.pokes.toSorted()).toEqual(["1", "2"]);
});

test("[R24] Further reads of a sleeping group share few calls", async () => {
  const edge = edgeOf({ 1: "is dead" });
  await read(edge);
  edge.group.batches.length = 0;
  await inVirtualTime(() => Promise.all(Array.from({ length: 64 }, () => edge.get("a"))));
  expect(edge.group.batches.length).toBeLessThan(5);
  expect(edge.group.pokes).toEqual([]);
});

test.each<[string, string, string, Replicas]>([
  ["follows another one", "leader 3", "/keys/a", { 2: "follows 3", 3: leader }],
  ["has missed a write", "follower 1", "/keys/a", { 1: ahead, 3: ahead }],
  ["is the client's choice, which wakes the group", "503", "/replicas/2/keys/a", {}],
])(
  "[R24] After a read at a sleeping replica, the next one is correct if that %s",
  async (_, expected, path, replicas) => {
    const edge = edgeOf({ 1: "is dead" });
    expect(await read(edge)).toBe("follower 2");
    expect(await read(change(edge, replicas), path)).toBe(expected);
  },
);

test.each<[string, RegExp, Replicas]>([
  ["at once", /^1$/, { 1: "leads" }],
  ["after a confirmation if the last entries differ", /^1 ./, { 1: "leads", 2: ahead, 3: ahead }],
])(
  "[R18] After its leader has fallen asleep, a group serves a read %s",
  async (_, asked, replicas) => {
    const edge = new EdgeUnderTest();
    await edge.cacheLeader("1");
    expect(await read(change(edge, replicas))).not.toBe("503");
    expect(edge.group.asked).toMatch(asked);
  },
);
