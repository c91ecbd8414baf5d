/** The statuses that an edge believes when it searches for the leader. More searches are in forward.test.ts. */
import { expect, test } from "vitest";
import type { StatusResult } from "../../../src/protocol/management.ts";
import { statusOf, votersNamed } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

type Status = Partial<Extract<StatusResult, { type: "status" }>>;

/** Sets what a replica reports in a search, in term 4 by default. It serves every request. */
function report(edge: EdgeUnderTest, id: string, status: Status): void {
  const { leader = null } = status;
  const role = leader === id ? "leader" : "follower";
  edge.group.statuses.set(id, { ...statusOf(id, role, leader), term: 4, ...status });
  edge.group.script(id, "leads");
}

test.each<[string, string, Readonly<Record<string, Status>>]>([
  ["one that a replica names", "1", { 3: { leader: "1" } }],
  ["none that a replica names from an older term", "2", { 3: { leader: "1", term: 3 } }],
  ["none that led in an older term", "2", { 3: { leader: "3", term: 3 } }],
  ["none whose state has diverged", "2", { 3: { leader: "3", diverged: true } }],
  ["none that others name, but has diverged", "2", { 1: { diverged: true }, 3: { leader: "1" } }],
])("Before the replica 2 leads, an edge asks %s", async (_, expected, statuses) => {
  const edge = new EdgeUnderTest();
  for (const id of ["1", "2", "3"]) report(edge, id, statuses[id] ?? {});
  await inVirtualTime(() => {
    setTimeout(() => report(edge, "2", { leader: "2", term: 5 }), 600);
    return edge.send("DELETE", "/keys/a");
  });
  expect(edge.group.asked).toBe(expected);
});

test("An edge asks a replica that has failed again if it leads in a newer term", async () => {
  const edge = new EdgeUnderTest();
  await edge.cacheLeader("1");
  report(edge, "2", {});
  edge.group.script("1", "is dead", "leads").statuses.set("1", "hangs");
  await inVirtualTime(() => {
    setTimeout(() => report(edge, "2", { leader: "1", term: 5 }), 600);
    return edge.put("a");
  });
  expect(edge.group.asked).toBe("1 1");
});

test.each<[string, Status, Status, string]>([
  ["before older ones", { membersIndex: 9 }, { membersIndex: 3 }, "4 5 6"],
  ["after older ones", { membersIndex: 3 }, { membersIndex: 9 }, "7 8 9"],
  ["in a newer epoch", { membersIndex: 5, epoch: 2 }, { membersIndex: 99 }, "4 5 6"],
])("An edge keeps the newest members if it hears of them %s", async (_, first, next, expected) => {
  const edge = new EdgeUnderTest();
  const search = (): Promise<unknown> =>
    inVirtualTime(() => edge.send("DELETE", "/keys/a?timeout=100"));
  report(edge, "1", { ...first, members: votersNamed(["4", "5", "6"]) });
  await search();
  edge.group.statuses.delete("1");
  report(edge, "2", { ...next, members: votersNamed(["7", "8", "9"]) });
  edge.group.script("1", "is dead");
  await search();
  edge.group.pokes.length = 0;
  await search();
  expect(edge.group.pokes.slice(0, 3).join(" ")).toBe(expected);
});

test.each<[string, number, Status, Status]>([
  ["a candidate has a newer term", 200, {}, {}],
  ["a replica names a successor", 503, {}, { leader: "4" }],
  ["a replica has a newer epoch", 503, {}, { epoch: 2 }],
  ["its configuration is joint", 503, { outgoing: ["1", "3", "4"] }, {}],
  ["its follower has another term", 503, { term: 3 }, {}],
])("If %s, the status of a leader with one follower is %i", async (_, expected, first, third) => {
  const edge = new EdgeUnderTest();
  report(edge, "1", { leader: "1", ...first });
  report(edge, "2", { leader: "1" });
  report(edge, "3", { term: 5, ...third });
  const { value: response } = await inVirtualTime(() => edge.send("GET", "/cluster/members"));
  expect(response.status).toBe(expected);
});
