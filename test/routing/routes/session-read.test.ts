/** The replicas that an edge asks for a session: test/service/reads/reads.slow.test.ts shows how fast they respond. */
import { expect, test } from "vitest";
import { EdgeUnderTest } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

test.each<[string, string, string, string]>([
  ["the nearest one and the leader", "/keys/a", "1.1.42", "3 1"],
  ["only the nearest one if that has shown the revision", "/keys/a", "1.1.41", "3"],
  ["both if that has shown one of an earlier epoch", "/keys/a", "1.2.41", "3 1"],
  ["both for a view too, and then from the one that has opened it", "/keys", "1.1.42", "3 1 1"],
])("A session reads from %s", async (_, path, bookmark, expected) => {
  const edge = new EdgeUnderTest({ regions: "enam,wnam,weur" });
  const { group } = edge;
  group.table.revision = 41;
  await edge.cacheLeader("1");
  group.script("1", "leads").script("3", "shows").show("3", { ms: 1 });
  edge.from = "weur";
  await edge.send("GET", "/keys/a?consistency=any");
  group.calls.length = 0;
  const [, epoch, revision] = bookmark.split(".").map(Number);
  group.epoch = epoch!;
  group.table.revision = revision!;
  const headers = {
    Accept: "application/x-ndjson",
    "KV-Consistency": "session",
    "KV-Bookmark": `${bookmark}.${group.namespace}`,
  };
  const { value } = await inVirtualTime(() => edge.send("GET", path, { headers }));
  expect(value.status).toBeLessThan(500);
  expect(group.asked).toBe(expected);
});
