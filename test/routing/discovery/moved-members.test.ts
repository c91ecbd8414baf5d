/** Edges that know the members of a group from before its replicas were replaced. */
import { expect, test } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import type { Member } from "../../../src/raft/types.ts";
import { EdgeUnderTest } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

const regions: readonly Region[] = ["wnam", "enam", "weur", "apac", "apac-se", "apac-ne"];

const membersNamed = (ids: string): Member[] =>
  ids.split(" ").map((id) => ({ id, region: regions[Number(id) - 1]! }));

/** A replica that was removed, and names the members that remained. */
const removed = (ids: string) => ({ term: 0, epoch: 0, members: membersNamed(ids) });

/** An edge beside replica 6. Replicas 4, 5 and 6 have replaced 1, 2 and 3, in this order. */
function edgeAfterMoves(): EdgeUnderTest {
  const edge = new EdgeUnderTest({ regions: regions.slice(0, 3).join() });
  edge.from = "apac-ne";
  edge.group.show("1", removed("2 3 4")).show("2", removed("3 4 5")).show("3", removed("4 5 6"));
  for (const id of ["1", "2", "3"]) edge.group.script(id, "follows");
  for (const id of ["4", "5", "6"]) edge.group.script(id, "shows");
  edge.group.script("4", "leads");
  return edge;
}

async function askedFor(edge: EdgeUnderTest, path: string): Promise<string> {
  edge.group.calls.length = 0;
  const { value } = await inVirtualTime(() => edge.send("GET", path));
  expect(value.status).toBe(404);
  return edge.group.asked;
}

test("A read at a weak level continues with the members that a removed replica names", async () => {
  const edge = edgeAfterMoves();
  // Each replica is the nearest of those that the edge knows by then.
  expect(await askedFor(edge, "/keys/a?consistency=any")).toBe("1 4");
});

test("Edges learn the members from the response of any member", async () => {
  const edge = edgeAfterMoves();
  edge.group.show("4", { members: membersNamed("4 5 6"), membersIndex: 30 });
  await askedFor(edge, "/keys/a?consistency=any");
  expect(await askedFor(edge, "/keys/a?consistency=any")).toBe("6");
});

test.each([
  ["an older configuration", { epoch: 2, members: membersNamed("3 4 5"), membersIndex: 20 }],
  ["a replica of an earlier epoch", { members: membersNamed("1 2 3"), membersIndex: 90 }],
  ["a replica that names no members", { epoch: 2 }],
])("Edges keep the newest members after a response of %s", async (_, late) => {
  const edge = edgeAfterMoves();
  edge.group.show("4", { epoch: 2, members: membersNamed("4 5 6"), membersIndex: 30 });
  await askedFor(edge, "/keys/a?consistency=any");
  edge.group.show("6", late);
  for (let n = 0; n < 2; n++) expect(await askedFor(edge, "/keys/a?consistency=any")).toBe("6");
});

test("Edges keep the newest members after a response of a replica that was removed before", async () => {
  const edge = edgeAfterMoves();
  edge.group.show("4", { members: membersNamed("4 5 6"), membersIndex: 30 });
  await askedFor(edge, "/keys/a?consistency=any");
  edge.group.statuses.set("1", { type: "left", id: "1", members: membersNamed("2 3 4") });
  await inVirtualTime(() => edge.send("DELETE", "/keys/a"));
  expect(edge.group.pokes).toContain("1");
  expect(await askedFor(edge, "/keys/a?consistency=any")).toBe("6");
});

test("A linearizable read finds the new members without a search for the leader", async () => {
  const edge = edgeAfterMoves();
  await askedFor(edge, "/keys/a");
  expect(edge.group.pokes).toEqual([]);
});
