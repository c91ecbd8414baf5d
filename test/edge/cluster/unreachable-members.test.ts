import { describe, expect, test } from "vitest";
import type { MemberStatus } from "../../../src/protocol/management.ts";
import { statusOf, votersNamed } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest, problemIn } from "../edge-under-test.ts";
import { inVirtualTime } from "../virtual-time.ts";

const path = "/cluster/members";

/** 1 was replaced by 4, the leader. Requests to 1 never complete. */
function edgeWhereOneHangs(): EdgeUnderTest {
  const edge = new EdgeUnderTest();
  const members = votersNamed(["2", "3", "4"]);
  for (const { id } of members) {
    const status = statusOf(id, id === "4" ? "leader" : "follower", "4");
    edge.group.statuses.set(id, {
      ...status,
      members,
      membersIndex: 9,
      commitIndex: 9,
      nextId: "5",
    });
  }
  edge.group.statuses.set("1", "hangs");
  return edge;
}

describe("a removed bootstrap replica that does not respond", () => {
  test("does not prevent a request for the members", async () => {
    const edge = edgeWhereOneHangs();
    const { value } = await inVirtualTime(() => edge.send("GET", path));
    expect(value.status).toBe(200);
  });

  test("does not prevent a member change", async () => {
    const edge = edgeWhereOneHangs();
    edge.group.change = () => ({ type: "begun", id: "5" });
    const { value } = await inVirtualTime(() =>
      edge.send("POST", path, { body: '{"region":"weur"}' }),
    );
    expect(value.status).toBe(202);
  });

  test("does not make other replicas unreachable in the status", async () => {
    const edge = edgeWhereOneHangs();
    const { value } = await inVirtualTime(() => edge.send("GET", "/cluster"));
    expect(await value.json()).toMatchObject({ leader: "4" });
  });
});

test("a removal waits for the election of the next leader", async () => {
  const edge = new EdgeUnderTest();
  const members = votersNamed(["1", "2", "3"]);
  const says = (
    leader: string | null,
    term: number,
    all: readonly MemberStatus[],
    index: number,
  ): void => {
    for (const id of ["1", "2", "3"]) {
      const status = statusOf(id, id === leader ? "leader" : "follower", leader);
      edge.group.statuses.set(id, {
        ...status,
        members: all,
        membersIndex: index,
        commitIndex: index,
        term,
      });
    }
  };
  says("1", 1, members, 0);
  edge.group.change = (leader) => {
    if (leader === "1") {
      // It transfers its leadership, and for some ms there is no leader.
      says(null, 2, members, 0);
      setTimeout(() => says("2", 2, members, 0), 200);
      return { type: "dropped" };
    }
    says("2", 2, votersNamed(["2", "3"]), 9);
    return { type: "begun", id: "1" };
  };
  const { value } = await inVirtualTime(() => edge.send("DELETE", `${path}/1`));
  expect(await value.text()).toContain('done":true');
});

test("the replacement of a learner is rejected, and the error names the learner", async () => {
  const edge = new EdgeUnderTest();
  const learner = { id: "4", region: "weur", role: "learner", replaces: null } as const;
  for (const id of ["1", "2", "3"]) {
    const status = statusOf(id, id === "1" ? "leader" : "follower", "1");
    edge.group.statuses.set(id, { ...status, members: [...votersNamed(["1", "2", "3"]), learner] });
  }
  edge.group.change = () => ({ type: "refused", reason: "no_such_member" });
  const problem = await problemIn(await edge.send("POST", path, { body: '{"replaces":"4"}' }));
  expect(problem.detail).not.toContain('""');
});

/** A leader with two followers, which removes 3 at once. */
function edgeThatLosesThird(membersIndex: number, commitIndex: number): EdgeUnderTest {
  const edge = new EdgeUnderTest();
  const set = (ids: string[], at: { membersIndex: number; commitIndex: number }): void => {
    for (const id of ids) {
      const status = statusOf(id, id === "1" ? "leader" : "follower", "1");
      edge.group.statuses.set(id, { ...status, members: votersNamed(ids), ...at });
    }
  };
  set(["1", "2", "3"], { membersIndex: 0, commitIndex: 0 });
  edge.group.change = () => {
    set(["1", "2"], { membersIndex, commitIndex });
    return { type: "begun", id: "3" };
  };
  return edge;
}

test("the completion of a change is noticed from a distant region", async () => {
  const edge = edgeThatLosesThird(9, 9);
  edge.group.latencyMs = 150;
  const { value } = await inVirtualTime(() => edge.send("DELETE", `${path}/3`));
  expect(value.status).toBe(200);
});

test("a change is not complete before its last configuration is committed", async () => {
  const edge = edgeThatLosesThird(9, 8);
  const { value } = await inVirtualTime(() => edge.send("DELETE", `${path}/3?timeout=1s`));
  expect(value.status).toBe(202);
});
