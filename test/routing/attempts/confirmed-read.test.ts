/** Linearizable reads that the edge confirms: the rules R9 to R17, as far as the edge ensures them. */
import { expect, test } from "vitest";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import type { FakeBehavior, FakeState } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

type Voters = FakeState["voters"];

const ids = ["1", "2", "3", "4", "5"];
const three = [["1", "2", "3"]];
const joint = [
  ["1", "2", "3"],
  ["1", "4", "5"],
];
const late: FakeState = { ms: 9 };
const rebuilt: FakeState = { term: 1_000_006, epoch: 2 };

/** An edge that knows the leader 1 of term 5, and the voters that it names. */
async function edgeWith(voters: Voters): Promise<EdgeUnderTest> {
  const edge = new EdgeUnderTest();
  for (const id of ids) edge.group.show(id, { term: 5 });
  await edge.cacheLeader("1");
  for (const id of ids) edge.group.script(id, id === "1" ? "leads" : "follows 1");
  edge.group.show("1", { term: 5, ...(voters && { voters }) });
  await edge.get("a");
  edge.group.calls.length = 0;
  return edge;
}

/** The edge calls the leader again if it cannot confirm the first result. */
test.each<[string, Voters, Readonly<Record<string, FakeBehavior | FakeState>>, string]>([
  ["[R9] all voters are in its term", three, {}, "1 after 0 ms"],
  ["[R9] the other voter is dead", three, { 2: "is dead" }, "1 after 0 ms"],
  ["[R9] the other voter hangs", three, { 3: "hangs" }, "1 after 0 ms"],
  ["[R9] a voter is in an older term", three, { 2: { term: 4 }, 3: "is dead" }, "1 after 0 ms"],
  ["[R9] three of five respond", [ids], { 4: "is dead", 5: "is dead" }, "1 after 0 ms"],
  [
    "[R9] two of five respond",
    [ids],
    { 3: "hangs", 4: "is dead", 5: "is dead" },
    "1 1 after 250 ms",
  ],
  ["[R9] both majorities respond", joint, { 3: "is dead", 5: "is dead" }, "1 after 0 ms"],
  ["[R9] one majority responds", joint, { 4: "is dead", 5: "is dead" }, "1 1 after 0 ms"],
  ["[R9] the other one responds", joint, { 2: "is dead", 3: "is dead" }, "1 1 after 0 ms"],
  ["[R9] it has no vote, and both voters respond", [["2", "3"]], {}, "1 after 0 ms"],
  ["[R9] it has no vote, and one responds", [["2", "3"]], { 3: "is dead" }, "1 1 after 0 ms"],
  ["[R9] it is the only voter", [["1"]], { 2: "hangs", 3: "hangs" }, "1 after 0 ms"],
  ["[R10] all others are dead", three, { 2: "is dead", 3: "is dead" }, "1 1 after 0 ms"],
  ["[R10] all others hang", three, { 2: "hangs", 3: "hangs" }, "1 1 after 250 ms"],
  ["[R10] a voter is in a newer term", three, { 2: { term: 6 }, 3: "hangs" }, "1 1 after 0 ms"],
  ["[R12] one was removed", three, { 2: { term: 0, epoch: 0 }, 3: "is dead" }, "1 1 after 0 ms"],
  ["[R12] the second has rebuilt the group", three, { 1: late, 2: rebuilt }, "1 1 after 18 ms"],
  ["[R12] the third has rebuilt the group", three, { 1: late, 3: rebuilt }, "1 1 after 18 ms"],
  ["[R17] it makes no claims", undefined, { 2: { term: 6 }, 3: { term: 6 } }, "1 after 0 ms"],
])("[R12] [R17] A leader is called once or twice if %s", async (_, voters, replicas, expected) => {
  const edge = await edgeWith(voters);
  for (const [id, each] of Object.entries(replicas)) {
    if (typeof each === "string") edge.group.script(id, each);
    else edge.group.show(id, { term: 5, ...(id === "1" && voters && { voters }), ...each });
  }
  const { tookMs } = await inVirtualTime(() => edge.get("a"));
  expect(`${edge.group.asked} after ${tookMs} ms`).toBe(expected);
});

test("[R10] A leader is woken if a voter knows of a newer term, though others confirm the read", async () => {
  const edge = await edgeWith(three);
  edge.group.show("3", { term: 6 });
  await inVirtualTime(() => edge.get("a"));
  expect([edge.group.asked, edge.group.pokes]).toEqual(["1", ["1"]]);
});

test("[R13] The reads of a call share confirmations, and later reads request new ones", async () => {
  const edge = await edgeWith(three);
  await inVirtualTime(() => Promise.all(["a", "b", "c"].map((key) => edge.get(key))));
  expect(edge.group.asked).toBe("1 1 1");
  for (const id of ["2", "3"]) edge.group.show(id, { term: 6 });
  await inVirtualTime(() => edge.get("a"));
  expect(edge.group.asked).toBe("1 1 1 1 1");
});

test("[R9] The edge also confirms a read for which the client names the leader", async () => {
  const edge = await edgeWith(three);
  edge.group.show("2", { term: 6 }).script("3", "is dead");
  await inVirtualTime(() => edge.send("GET", "/replicas/1/keys/a"));
  expect(edge.group.asked).toBe("1 1");
});

test.each([
  ["is as far away as its region", "weur", 160],
  ["is in a jurisdiction, where its place is unknown", "local", 160],
  ["is in another region than intended", "sam", 125],
])("A read goes only to a leader that %s", async (_, regions, ms) => {
  const edge = new EdgeUnderTest({ regions });
  edge.from = regions === "sam" ? "sam" : "wnam";
  await edge.cacheLeader("1");
  for (const id of ["1", "2", "3"]) {
    edge.group.script(id, id === "1" ? "leads" : "follows 1");
    edge.group.show(id, { term: 1, voters: three, ms: id === "1" ? ms : 20 });
  }
  await inVirtualTime(() => edge.get("a"));
  edge.group.calls.length = 0;
  await inVirtualTime(() => edge.get("a"));
  expect(edge.group.asked).toBe("1");
});

test("[R12] A replica that has lost its storage, and with it its vote, confirms no read", async () => {
  const edge = new EdgeUnderTest();
  edge.group.script("2", "leads").show("2", { term: 5, voters: three }).script("3", "hangs");
  edge.group.respond = (id, path, { body }) => {
    if (id !== "1" || !path.endsWith("client")) return null;
    const { version, requests } = fromBytes<ClientBatch>(body as Uint8Array<ArrayBuffer>);
    const results = requests.map(() => ({ type: "notLeader", leader: null }));
    const servedBy = { replica: "1", region: "local", role: "none", term: 0, epoch: 1 };
    return new Response(toBytes({ version, results, servedBy, sequence: 0, revision: 0 }));
  };
  await inVirtualTime(() => edge.get("a"));
  // The second call lets replica 2 confirm the read itself.
  expect(edge.group.asked).toBe("2 3 2");
});
