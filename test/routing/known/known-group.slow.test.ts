/** The knowledge of an edge from earlier responses, which can arrive late. */
import { expect, test } from "vitest";
import { EdgeUnderTest } from "../../edge/edge-under-test.ts";

test.each([
  ["later writes", 1, 151, 152],
  ["writes after a rebuild", 2, 20, 21],
])("A late response does not change the floor of %s", async (_, epoch, sequence, floor) => {
  const edge = EdgeUnderTest.withLeader();
  const { group } = edge;
  group.table.pass(50);
  await edge.put("a");
  const deliver = group.holdResponse();
  const late = edge.get("a");
  while (group.calls.length < 2) await new Promise((resolve) => setImmediate(resolve));
  Object.assign(group, { epoch }).table.sequence = sequence;
  await edge.put("a");
  deliver();
  await late;
  await edge.put("a");
  expect(group.calls.at(-1)!.request).toMatchObject({ floor });
});

test("Names of namespaces that clients invent do not fill the memory", async () => {
  const edge = new EdgeUnderTest();
  await edge.cacheLeader("1");
  edge.group.script("1", "leads").script("2", "follows 1").script("3", "follows 1");
  const invent = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await edge.fetch(`/v1/ns/invented-${i}/keys/a?no=parameter`);
  };
  await invent(999);
  await edge.put("a");
  expect(edge.group.pokes).toEqual([]);
  await invent(1000);
  await edge.put("a");
  // The edge has forgotten the leader.
  expect(edge.group.pokes).not.toEqual([]);
});

test("Requests without a token do not make the edge forget anything", async () => {
  const edge = EdgeUnderTest.withLeader();
  await edge.cacheLeader("1");
  const token = "root-token-".padEnd(40, "x");
  const vars = { KV_ROOT_TOKEN: token };
  for (let i = 0; i < 1001; i++) await edge.fetch(`/v1/ns/invented-${i}/keys/a`, {}, vars);
  const init = { method: "PUT", body: "1", headers: { Authorization: `Bearer ${token}` } };
  const put = await edge.fetch(`/v1/ns/${edge.group.namespace}/keys/a`, init, vars);
  expect([put.status, edge.group.pokes]).toEqual([201, []]);
});
