import { describe, expect, test } from "vitest";
import type { MemberStatus } from "../../../src/protocol/management.ts";
import { statusOf, votersNamed } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest, gist } from "../edge-under-test.ts";

const confirm = "I accept that acknowledged writes may be lost";
const rebuild = (edge: EdgeUnderTest, survivor: string, lost: string[]): Promise<Response> =>
  edge.send("POST", "/cluster/rebuild", { body: JSON.stringify({ survivor, lost, confirm }) });

/** A group with these members, of which `there` are reachable. The survivor can be rebuilt. */
function edgeWhere(
  there: readonly string[],
  members: readonly MemberStatus[],
  diverged = false,
  outgoing: readonly string[] = [],
): EdgeUnderTest {
  const edge = new EdgeUnderTest();
  for (const id of there)
    edge.group.statuses.set(id, { ...statusOf(id, "follower", null), members, diverged, outgoing });
  edge.group.rebuild = (id, epoch) => {
    const status = statusOf(id, "leader", id);
    edge.group.statuses.set(id, {
      ...status,
      members: votersNamed([id]),
      epoch: epoch + 1,
      term: 9,
    });
    return { type: "rebuilt", epoch: epoch + 1 };
  };
  return edge;
}

const leaving = (id: string): MemberStatus => ({
  id,
  region: "local",
  role: "leaving",
  replaces: null,
});

describe("a rebuild", () => {
  test("[A7] [A12] is accepted if all replicas have diverged, as docs/guides/troubleshooting.md says", async () => {
    const edge = edgeWhere(["1", "2", "3"], votersNamed(["1", "2", "3"]), true);
    expect(await gist(await rebuild(edge, "2", ["1", "3"]))).toBe("200");
  });

  test("is accepted if only the new voters have lost their majority", async () => {
    // 3 was to be removed, and 2 is lost: 1 and 3 are no majority of 1 and 2.
    const edge = edgeWhere(["1", "3"], [...votersNamed(["1", "2"]), leaving("3")], false, [
      "1",
      "2",
      "3",
    ]);
    expect(await gist(await rebuild(edge, "1", ["2", "3"]))).toBe("200");
  });

  test("is rejected if both sets of voters have a majority, although all voters together have none", async () => {
    // 4 was to replace 3, and both are lost: 1 and 2 are a majority of 1 2 3, and of 1 2 4.
    const edge = edgeWhere(["1", "2"], [...votersNamed(["1", "2", "4"]), leaving("3")], false, [
      "1",
      "2",
      "3",
    ]);
    expect(await gist(await rebuild(edge, "1", ["2", "3", "4"]))).toBe(
      "409 membership_conflict not_applied",
    );
  });
});
