import { describe, expect, test } from "vitest";
import { DriverHarness } from "../support/replica/driver-harness.ts";

const replacement = { type: "add", region: "weur", replaces: "2" } as const;

describe("A leader", () => {
  test("refuses a change that was chosen for other members", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const { driver } = bench;
    const { configurationIndex } = driver.raft.log;
    const begun = driver.changeMembership(replacement, configurationIndex);
    const repeated = driver.changeMembership({ ...replacement, replaces: "3" }, configurationIndex);
    expect(await repeated).toEqual({ type: "refused", reason: "members_changed" });
    await bench.settle();
    bench.accept("3", driver.raft.log.last.index);
    expect(await begun).toEqual({ type: "begun", id: "4" });
    const late = driver.changeMembership({ type: "remove", id: "3" }, configurationIndex);
    expect(await late).toEqual({ type: "refused", reason: "members_changed" });
  });

  test("begins a change that suits any members", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    void bench.driver.changeMembership(replacement);
    const { learners } = bench.driver.raft.log.configuration;
    expect(learners).toEqual([{ id: "4", region: "weur", replaces: "2" }]);
  });
});

test("A follower names the leader, whatever the members are", async () => {
  const bench = new DriverHarness();
  bench.depose(2);
  expect(await bench.driver.changeMembership(replacement, 99)).toEqual({
    type: "notLeader",
    leader: "2",
  });
});
