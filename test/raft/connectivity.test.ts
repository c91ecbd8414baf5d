/** Partially connected networks, and the expected leaders. */
import { describe, expect, test } from "vitest";
import { TestCluster } from "../support/raft/cluster.ts";
import type { TestReplica } from "../support/raft/test-replica.ts";

const ids = ["n1", "n2", "n3", "n4", "n5"];

/** Delivers messages at once for a long time. Returns the leaders by term. */
function leadersOver(cluster: TestCluster, ms: number): string[] {
  const seen = new Set<string>();
  for (let passed = 0; passed < ms; passed += 10) {
    cluster.advance(10, true);
    for (const { id, raft } of cluster.leaders) seen.add(`${id} t${raft.term}`);
  }
  return [...seen];
}

/** True if a proposal on this replica is committed. */
function commits(cluster: TestCluster, replica: TestReplica): boolean {
  const before = replica.raft.log.commitIndex;
  replica.propose([1]);
  cluster.stabilize();
  return replica.raft.log.commitIndex > before;
}

describe("five replicas: n1, n2 and n3 are connected, n4 only to n2, n5 only to n3", () => {
  const mesh = [
    ["n1", "n2", "n3"],
    ["n2", "n4"],
    ["n3", "n5"],
  ];

  test.each(ids)(
    "[E8] [E14] elect a leader with a majority, whatever the previous leader: %s",
    (first) => {
      const cluster = new TestCluster(ids);
      cluster.elect(first);
      cluster.advance(50, true);
      cluster.network.partition(mesh);
      leadersOver(cluster, 1000);
      const settled = leadersOver(cluster, 3000);
      expect(settled).toHaveLength(1);
      expect(settled[0]).toMatch(/^n[123] /);
      expect(commits(cluster, cluster.leaders[0]!)).toBe(true);
    },
  );
});

describe("a replica that receives all messages, but whose own are lost", () => {
  test("[E6] [E8] does not depose the leader when it is reachable again", () => {
    const cluster = new TestCluster(ids);
    cluster.elect("n1");
    cluster.advance(50, true);
    cluster.network.mute("n5");
    const settled = leadersOver(cluster, 2000);
    cluster.network.mute(null);
    expect([...settled, ...leadersOver(cluster, 2000)]).toEqual(["n1 t1", "n1 t1"]);
  });

  test("[E14] does not remain the leader", () => {
    const cluster = new TestCluster(ids);
    cluster.elect("n1");
    cluster.advance(50, true);
    cluster.network.mute("n1");
    leadersOver(cluster, 1000);
    expect(cluster.leaders.map(({ id }) => id)).not.toContain("n1");
    expect(cluster.leaders).toHaveLength(1);
    expect(commits(cluster, cluster.leaders[0]!)).toBe(true);
  });
});

describe("two halves of four replicas", () => {
  test("[C1] [E14] neither half keeps a leader or commits entries", () => {
    const cluster = new TestCluster(["n1", "n2", "n3", "n4"]);
    cluster.elect("n1");
    cluster.advance(50, true);
    cluster.network.partition([
      ["n1", "n2"],
      ["n3", "n4"],
    ]);
    expect(commits(cluster, cluster.replica("n1"))).toBe(false);
    cluster.advance(1000, true);
    expect(cluster.leaders).toEqual([]);
    cluster.network.partition([]);
    cluster.advance(2000, true);
    expect(cluster.leaders).toHaveLength(1);
  });
});
