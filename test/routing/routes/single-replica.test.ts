import { describe, expect, test } from "vitest";
import { createApp } from "../../../src/edge/app.ts";
import { type FakeBehavior, statusOf, votersNamed } from "../../support/edge/fake-group.ts";
import { RealStore } from "../../support/edge/real-store.ts";
import { EdgeUnderTest, gist, lifetime } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

/** The behaviours of replica 2, and the responses to a put and a get. */
const cases: readonly [readonly FakeBehavior[], string, string][] = [
  [["leads"], "201", "404 key_not_found not_applied"],
  [["follows 3"], "307", "307"],
  [["follows"], "503 no_leader not_applied", "503 no_leader not_applied"],
  [["drops"], "503 overloaded not_applied", "503 overloaded not_applied"],
  [["is at it"], "503 no_leader not_applied", "404 key_not_found not_applied"],
  [["is dead"], "500 outcome_unknown unknown", "503 unavailable not_applied"],
  [["hangs"], "500 outcome_unknown unknown", "503 unavailable not_applied"],
  [["is unsure"], "500 outcome_unknown unknown", "503 no_leader not_applied"],
  [["applies, then breaks"], "500 outcome_unknown unknown", "503 unavailable not_applied"],
  [["refuses"], "500 outcome_unknown unknown", "503 unavailable not_applied"],
  [["babbles"], "500 outcome_unknown unknown", "503 unavailable not_applied"],
];

describe.each(cases)("A request to one replica that %s", (acts, put, get) => {
  test.each([
    ["PUT", put],
    ["DELETE", put === "201" ? "204" : put],
    ["GET", get],
  ])("as a %s returns %s, and asks no other", async (method, expected) => {
    const edge = new EdgeUnderTest();
    edge.group.script("1", "leads").script("2", ...acts);
    const path = "/replicas/2/keys/a?timeout=200";
    const { value, tookMs } = await inVirtualTime(() => edge.send(method, path));
    expect(await gist(value)).toBe(expected);
    expect(edge.group.asked).toBe("2");
    expect(edge.group.pokes).toEqual([]);
    expect(tookMs).toBeLessThanOrEqual(200);
  });
});

test("A request to one replica has the whole timeout for it", async () => {
  const edge = new EdgeUnderTest();
  edge.group.latencyMs = 180;
  edge.group.script("2", "leads");
  const path = "/replicas/2/keys/a?timeout=200";
  const { value, tookMs } = await inVirtualTime(() => edge.send("PUT", path));
  expect([value.status, tookMs]).toEqual([201, 180]);
});

test("Concurrent reads of a large value at one replica all succeed", async () => {
  const { namespace, env } = new RealStore("read-at-once");
  const ask = async (init?: RequestInit): Promise<number> => {
    const path = `/v1/ns/${namespace}/replicas/1/keys/a`;
    return (await createApp().request(path, init, env, lifetime)).status;
  };
  expect(await ask({ method: "PUT", body: new Uint8Array(1024 * 1024) })).toBe(201);
  const statuses = await Promise.all(Array.from({ length: 8 }, () => ask()));
  expect(new Set(statuses)).toEqual(new Set([200]));
});

test("A write with a floor that is too old is repeated at the same replica", async () => {
  const edge = new EdgeUnderTest();
  await edge.cacheLeader("2");
  edge.group.table.pass(50_000);
  edge.group.script("2", "leads");
  expect((await edge.send("PUT", "/replicas/2/keys/a")).status).toBe(201);
  const floors = edge.group.calls.map(({ request }) => (request as { floor: number }).floor);
  expect(floors).toEqual([0, 50_000]);
});

test("A write whose floor is always too old ends by the deadline", async () => {
  const edge = new EdgeUnderTest();
  edge.group.latencyMs = 20;
  edge.group.script("2", "expires");
  const path = "/replicas/2/keys/a?timeout=100";
  const { value, tookMs } = await inVirtualTime(() => edge.send("PUT", path));
  expect(value.status).toBeGreaterThanOrEqual(503);
  expect(tookMs).toBeLessThanOrEqual(100);
});

describe("A redirect", () => {
  const edge = new EdgeUnderTest();
  edge.group.script("2", "follows 3").script("3", "leads");

  test.each([
    "a",
    "a/b",
    "a%2Fb",
    "a%252Fb",
    "%F0%9F%98%80",
    "a//b/",
    "a?timeout=2s",
    "a%3Fb?timeout=2s&consistency=linearizable",
    "%E9%9F%B3?timeout=%32s",
    "a'b(c)*!~",
    "a:b@c",
    "%23",
    "%0D%0AX-Evil:%201",
  ])("keeps the key and the query as sent: %s", async (rest) => {
    for (const method of ["PUT", "GET", "DELETE", "HEAD"]) {
      const response = await edge.send(method, `/replicas/2/keys/${rest}`);
      expect(response.status).toBe(307);
      expect(await response.text()).toBe("");
      const location = response.headers.get("Location");
      expect(location).toBe(`/v1/ns/${edge.group.namespace}/replicas/3/keys/${rest}`);
    }
  });

  test("can be followed", async () => {
    const { headers } = await edge.send("PUT", "/replicas/2/keys/x%2Fy?timeout=1s");
    const response = await edge.fetch(headers.get("Location")!, { method: "PUT" });
    expect(response.status).toBe(201);
    expect([...edge.group.table.rows.keys()]).toContain("x/y");
  });
});

test.each(["0", "4", "9", "01", "1.0", "x", "%34", "%ff", "-1", "1%2F", "__proto__", "1 "])(
  "There is no replica %s, and no object is created for it",
  async (id) => {
    const edge = EdgeUnderTest.withLeader();
    for (const method of ["GET", "PUT", "DELETE"]) {
      const response = await edge.send(method, `/replicas/${id}/keys/a`);
      expect(await gist(response)).toBe("404 replica_not_found not_applied");
    }
    const names = new Set(edge.group.got.map(({ name }) => name));
    const { namespace } = edge.group;
    expect(names).toEqual(new Set(["1", "2", "3"].map((member) => `${namespace}/${member}`)));
    expect(edge.group.calls).toEqual([]);
  },
);

test("A member that is not in the settings can be asked", async () => {
  const edge = new EdgeUnderTest();
  const members = votersNamed(["1", "2", "3", "4", "5"]);
  edge.group.script("1", "follows 5").script("5", "leads");
  edge.group.statuses.set("2", { ...statusOf("2", "follower", "5"), members });
  const { headers } = await edge.send("PUT", "/replicas/1/keys/a");
  const response = await edge.fetch(headers.get("Location")!, { method: "PUT" });
  expect([response.status, response.headers.get("KV-Served-By")]).toEqual([201, "local/leader/5"]);
});

test("The id of the replica cannot be empty", async () => {
  const response = await EdgeUnderTest.withLeader().send("GET", "/replicas//keys/a");
  expect(response.status).toBe(404);
});

test("A request to one replica is validated like any other", async () => {
  const edge = EdgeUnderTest.withLeader();
  const expectations: readonly [string, string][] = [
    ["/replicas/1/keys/", "400 bad_key not_applied"],
    ["/replicas/1/keys/%ff", "400 bad_key not_applied"],
    [`/replicas/1/keys/${"k".repeat(2049)}`, "414 key_too_long not_applied"],
    ["/replicas/1/keys/a?timeout=9s", "400 bad_parameter not_applied"],
  ];
  for (const [path, expected] of expectations) {
    expect(await gist(await edge.send("PUT", path))).toBe(expected);
  }
});
