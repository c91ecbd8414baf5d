/** The early results of a follower, and when they do not count. */
import { expect, test } from "vitest";
import type { CommandResult } from "../../../src/kv/result.ts";
import type { FakeBehavior, FakeState } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

type ResultAt = (place: number) => CommandResult | null;

const written: CommandResult = { type: "put", created: true, revision: 7 };
const byFollower = "weur/follower/3 after 15 ms";
const byLeader = "enam/leader/1 after 90 ms";

test.each<[string, string, FakeBehavior, FakeState, ResultAt]>([
  ["the follower if it knows all results", byFollower, "knows results", {}, () => written],
  [
    "the leader if the follower knows some",
    byLeader,
    "knows results",
    {},
    (place) => (place === 0 ? written : null),
  ],
  ["the leader if they have expired", byLeader, "knows results", {}, () => ({ type: "expired" })],
  [
    "the leader if the group was rebuilt since",
    byLeader,
    "knows results",
    { epoch: 1 },
    () => written,
  ],
  ["the leader if the follower is in no group", byLeader, "follows", {}, () => written],
])("Writes in one call have the results of %s", async (_, expected, behavior, state, resultAt) => {
  const edge = new EdgeUnderTest({ regions: "enam,wnam,weur" });
  const { group } = edge;
  group.epoch = 2;
  await edge.cacheLeader("1");
  edge.from = "weur";
  group.script("1", "leads").show("1", { ms: 85 });
  group.script("3", behavior).show("3", { ms: 10, ...state });
  group.earlyResultAt = resultAt;
  const { value, tookMs } = await inVirtualTime(async () => {
    // The first write is sent at once, and the others together after 5 ms.
    const [, ...together] = ["a", "b", "c"].map((key) => edge.put(key));
    return Promise.all(together);
  });
  const served = value.map(({ headers }) => headers.get("KV-Served-By"));
  expect(served.map((by) => `${by} after ${tookMs} ms`)).toEqual([expected, expected]);
});
