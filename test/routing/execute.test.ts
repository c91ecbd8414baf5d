import { describe, expect, test } from "vitest";
import { dedupWindowSize } from "../../src/kv/dedup/dedup-window.ts";
import { type FakeBehavior, statusOf } from "../support/edge/fake-group.ts";
import { EdgeUnderTest, gist } from "../edge/edge-under-test.ts";
import { inVirtualTime } from "../edge/virtual-time.ts";

const floorsOf = ({ group }: EdgeUnderTest): unknown[] =>
  group.calls.map(({ request }) => ("floor" in request ? request.floor : request.type));

/** Sets the behaviours of replicas: see outcomes.test.ts. */
function script({ group }: EdgeUnderTest, replicas: string): void {
  for (const replica of replicas.split(" / ")) {
    const [, id = "", acts = ""] = /^(\S+) (.+)$/.exec(replica)!;
    group.script(id, ...(acts.split("; ") as FakeBehavior[]));
  }
}

/** An edge that knows the leader 1, and replicas that behave otherwise since. */
async function edgeWhere(replicas: string): Promise<EdgeUnderTest> {
  const edge = new EdgeUnderTest();
  await edge.cacheLeader("1");
  script(edge, replicas);
  return edge;
}

/** The replicas that are asked for each request, and those that get a leader check to find the leader. */
test.each<[string, string, string, string, string]>([
  ["keeps a leader that another has named", "1 follows 3 / 3 leads", "PUT GET PUT", "1 3 3 3", ""],
  ["keeps a leader that the settings do not name", "1 follows 5 / 5 leads", "PUT PUT", "1 5 5", ""],
  [
    "follows the hint of a deposed leader",
    "1 leads; follows 2 / 2 leads",
    "PUT PUT PUT",
    "1 1 2 2",
    "",
  ],
  [
    "searches if the next leader is dead",
    "1 follows 3 / 3 is dead / 2 leads",
    "PUT",
    "1 3 2",
    "1 2 3",
  ],
  [
    "searches if no leader is named",
    "1 follows / 2 leads / 3 follows 2",
    "PUT PUT",
    "1 2 2",
    "1 2 3",
  ],
  [
    "does not search while the leader responds",
    "1 drops; drops; expires; leads",
    "PUT",
    "1 1 1 1",
    "",
  ],
])("An edge %s", async (_, replicas, requests, asked, poked) => {
  const edge = await edgeWhere(replicas);
  await inVirtualTime(async () => {
    for (const method of requests.split(" ")) await edge.send(method, "/keys/a");
  });
  expect([edge.group.asked, edge.group.pokes.join(" ")]).toEqual([asked, poked]);
});

/** One of the replicas leads after a time. */
test.each<[string, string, number, string, string, number]>([
  ["until there is a leader", "1 follows / 2 follows / 3 follows", 500, "3 leads", "1 3", 750],
  ["although a replica hangs", "1 is dead / 2 hangs / 3 follows", 300, "3 leads", "1 3", 550],
  ["at a replica that has hung for a second", "1 is dead / 2 hangs", 500, "2 leads", "1 2", 1100],
  [
    "although replicas name a lost leader",
    "1 hangs / 2 follows 1 / 3 follows 1",
    1000,
    "2 leads",
    "1 2",
    1250,
  ],
])(
  "An edge searches %s, and then sends a write once",
  async (_, replicas, ms, next, asked, maxMs) => {
    const edge = await edgeWhere(replicas);
    const { value, tookMs } = await inVirtualTime(() => {
      setTimeout(() => script(edge, next), ms);
      return edge.put("a");
    });
    expect([value.status, edge.group.asked]).toEqual([201, asked]);
    expect(tookMs).toBeLessThanOrEqual(maxMs);
  },
);

test("An edge that knows no leader reads on if a replica leaves its group during the read", async () => {
  const edge = new EdgeUnderTest();
  script(edge, "1 is unsure; follows 2 / 2 follows 1; leads");
  const { value } = await inVirtualTime(() => edge.get("a"));
  expect(value.status).toBe(404);
});

describe("A call to a replica", () => {
  /** After a write, the edge knows its leader and warms up no followers. */
  async function writeAtLeader(edge: EdgeUnderTest): Promise<void> {
    await edge.cacheLeader("1");
    edge.group.choose = () => "leads";
    await edge.put("a");
    edge.group.choose = null;
    edge.group.got.length = 0;
  }

  test("goes to the object of its name, without a location hint if it has no region, and without retries", async () => {
    const edge = EdgeUnderTest.withLeader();
    await writeAtLeader(edge);
    await edge.put("a");
    const name = `${edge.group.namespace}/1`;
    expect(edge.group.got).toEqual([{ name, locationHint: undefined, maxRetries: 0 }]);
  });

  test("has the location hint of the settings", async () => {
    const edge = new EdgeUnderTest({ replicas: 5, regions: "wnam, weur" });
    await writeAtLeader(edge);
    edge.group.script("1", "follows 2").script("2", "follows 3").script("3", "follows 7");
    edge.group.script("7", "leads");
    await edge.put("a");
    expect(edge.group.got.map(({ locationHint }) => locationHint)).toEqual([
      "wnam",
      "weur",
      "wnam",
      // The object of a replica that the settings do not name exists already.
      undefined,
    ]);
  });

  test("has a stub of its own", async () => {
    const edge = new EdgeUnderTest();
    await writeAtLeader(edge);
    edge.group.script("1", "drops", "drops", "leads");
    await inVirtualTime(() => edge.put("a"));
    expect(edge.group.got).toHaveLength(3);
  });
});

describe("The search for a leader", () => {
  test("backs off from a replica that states that it leads, but refuses requests", async () => {
    const edge = new EdgeUnderTest();
    await edge.cacheLeader("1");
    edge.group.script("1", "refuses");
    edge.group.statuses.set("1", statusOf("1", "leader", "1"));
    const { value } = await inVirtualTime(() => edge.get("a"));
    expect(await gist(value)).toBe("503 no_leader not_applied");
    expect(edge.group.calls.length).toBeGreaterThan(20);
    expect(edge.group.calls.length).toBeLessThan(200);
  });

  test("asks a replica again as long as there is no group", async () => {
    const edge = new EdgeUnderTest();
    for (const id of ["1", "2", "3"]) edge.group.statuses.set(id, { type: "uninitialised" });
    edge.group.script("1", "is dead", "is dead", "has no group");
    // A write would have to create the namespace after a lost attempt.
    const { value } = await inVirtualTime(() => edge.get("a"));
    expect(await gist(value)).toBe("404 key_not_found not_applied");
    expect(edge.group.asked).toBe("1 2 3 1 1");
  });
});

describe("An edge without a known leader", () => {
  test("finds the leader before it sends a write, so that a dead replica does not make it ambiguous", async () => {
    const edge = new EdgeUnderTest();
    edge.group.script("1", "is dead").script("2", "leads").script("3", "follows 2");
    edge.group.table.pass(dedupWindowSize + 1);
    const { value, tookMs } = await inVirtualTime(() => edge.put("a"));
    expect([value.status, tookMs]).toEqual([201, 0]);
    expect(edge.group.asked).toBe("2");
    expect(edge.group.pokes).toEqual(["1", "2", "3"]);
  });

  test("sends nothing if no replica is reachable, so the write is certainly not applied", async () => {
    const edge = new EdgeUnderTest();
    const { value } = await inVirtualTime(() => edge.put("a"));
    expect(await gist(value)).toBe("503 unavailable not_applied");
    expect(edge.group.asked).toBe("");
  });

  test("does not take a namespace for missing while the bootstrap replica is unreachable", async () => {
    const edge = new EdgeUnderTest();
    for (const id of ["2", "3"]) edge.group.statuses.set(id, { type: "uninitialised" });
    for (const path of ["/export", "/keys/a"]) {
      const { value } = await inVirtualTime(() => edge.send("GET", path));
      expect(await gist(value)).toBe("503 unavailable not_applied");
    }
  });

  describe.each(["is dead", "hangs"] as const)(
    "if replica 1 %s and the registry is silent",
    (act) => {
      async function send(method: string, electionMs: readonly [number, number]) {
        const edge = new EdgeUnderTest({ electionMs });
        edge.group.script("1", act).script("2", "has no group").script("3", "has no group");
        if (act === "hangs") edge.group.statuses.set("1", act);
        const { value } = await inVirtualTime(() => edge.send(method, "/keys/a"));
        return [await gist(value), edge.group.asked];
      }

      test("changes nothing by a write that does not guess", async () => {
        const unavailable = "503 unavailable not_applied";
        expect(await send("DELETE", [2000, 3000])).toEqual([unavailable, "2 2"]);
        // In a local cluster, the response of another replica comes before the guess.
        expect(await send("PUT", [150, 300])).toEqual([unavailable, ""]);
      });

      test("[O6] sends nothing after a lost guess, whose outcome is unknown", async () => {
        expect(await send("PUT", [2000, 3000])).toEqual(["500 outcome_unknown unknown", "1"]);
      });
    },
  );

  test.each([
    ["may know", ["2"], []],
    ["knows", ["2", "3", "4"], ["5"]],
  ])(
    "waits for the bootstrap replica if another replica %s the namespace",
    async (_, missing, known) => {
      const edge = new EdgeUnderTest({
        electionMs: [2000, 3000],
        replicas: known.length > 0 ? 5 : 3,
      });
      for (const id of missing) edge.group.statuses.set(id, { type: "uninitialised" });
      for (const id of known) edge.group.statuses.set(id, statusOf(id, "follower", null));
      // A put would guess that replica 1 leads, and become ambiguous (O6).
      const { value, tookMs } = await inVirtualTime(() => edge.send("DELETE", "/keys/a"));
      expect(await gist(value)).toBe("503 no_leader not_applied");
      expect(tookMs).toBeGreaterThan(4500);
    },
  );

  test("finds a namespace missing without the registry once replica 1 is reachable", async () => {
    const edge = new EdgeUnderTest();
    for (const id of ["2", "3"]) edge.group.script(id, "has no group");
    const { value, tookMs } = await inVirtualTime(async () => {
      setTimeout(() => edge.group.script("1", "has no group"), 300);
      return edge.send("DELETE", "/keys/a");
    });
    expect(value.status).toBe(204);
    expect(tookMs).toBeGreaterThanOrEqual(300);
    // The backoffs of the search are random, and decide which replica without a group it finds first.
    expect(edge.group.asked).toMatch(/^2 [12]$/);
  });
});

describe("After the loss of the leader", () => {
  test("no write is sent to a guessed replica, where it could become ambiguous", async () => {
    const edge = EdgeUnderTest.withLeader();
    await edge.put("a");
    for (const id of ["1", "2", "3"]) edge.group.script(id, "is dead");
    const answers = [
      "500 outcome_unknown unknown",
      ...Array(2).fill("503 unavailable not_applied"),
    ];
    for (const expected of answers) {
      const { value } = await inVirtualTime(() => edge.put("a"));
      expect(await gist(value)).toBe(expected);
    }
    expect(edge.group.asked).toBe("1 1");
    edge.group.script("2", "leads");
    expect((await edge.put("a")).status).toBe(200);
    expect(edge.group.asked).toBe("1 1 2");
  });

  test("a leader found by another request is kept", async () => {
    const edge = EdgeUnderTest.withLeader();
    await edge.put("a");
    edge.group.script("1", "hangs", "follows 2").script("2", "leads");
    await inVirtualTime(async () => {
      const slow = edge.put("slow");
      // Another request finds the new leader before the first attempt ends.
      await edge.put("quick");
      return slow;
    });
    edge.group.calls.length = 0;
    edge.group.pokes.length = 0;
    await edge.put("a");
    expect([edge.group.asked, edge.group.pokes]).toEqual(["2", []]);
  });
});

const unknown = "500 outcome_unknown unknown";
const allHang = "1 hangs / 2 hangs / 3 hangs";

/** An attempt ends after half of the time, and after the time of two elections. */
test.each<[string, string, string, string, number]>([
  ["is found after half of the time", "?timeout=300", "1 hangs / 2 leads", "201", 150],
  ["is found after half of an odd time", "?timeout=301", "1 hangs / 2 leads", "201", 151],
  ["is found after two elections", "", "1 hangs / 2 leads", "201", 600],
  ["is missed for 5 s by default", "", allHang, unknown, 5000],
  ["is missed for 50 ms", "?timeout=50", allHang, unknown, 50],
  ["is missed for 77 ms", "?timeout=77", allHang, unknown, 77],
  ["is missed for 1001 ms", "?timeout=1001", allHang, unknown, 1001],
  ["drops writes for longer than a transfer", "", "1 drops", "503 overloaded not_applied", 1300],
  ["finds new floors too old as well", "", "1 expires", "503 overloaded not_applied", 0],
])("A write ends in time if a leader %s", async (_, query, replicas, expected, maxMs) => {
  const edge = await edgeWhere(replicas);
  const { value, tookMs } = await inVirtualTime(() => edge.send("PUT", `/keys/a${query}`));
  expect(await gist(value)).toBe(expected);
  expect(tookMs).toBeLessThanOrEqual(maxMs);
  expect(tookMs).toBeGreaterThanOrEqual(replicas === "1 drops" ? 1000 : maxMs - 10);
  expect(edge.group.calls.length).toBeLessThan(40);
});

describe("The timeout", () => {
  test.each([5, 50, 90])(
    "does not make a write ambiguous if no replica leads and each responds in %d ms",
    async (ms) => {
      for (const timeout of [200, 201, 250, 333, 1000, 5000]) {
        const edge = new EdgeUnderTest();
        edge.group.latencyMs = ms;
        for (const id of ["1", "2", "3"]) edge.group.script(id, "follows");
        const { value } = await inVirtualTime(() => edge.send("PUT", `/keys/a?timeout=${timeout}`));
        expect(await gist(value)).toBe("503 no_leader not_applied");
      }
    },
  );

  test("limits the number of leader checks if there is no leader", async () => {
    const edge = new EdgeUnderTest();
    await edge.cacheLeader("1");
    for (const id of ["1", "2", "3"]) edge.group.script(id, "follows");
    await inVirtualTime(() => edge.put("a"));
    // Of each of the three, 10 to 100 ms apart: about 90.
    expect(edge.group.pokes.length).toBeLessThan(3 * 200);
    expect(edge.group.asked).toBe("1");
  });

  test("of long elections lowers the number of leader checks", async () => {
    const edge = new EdgeUnderTest({ electionMs: [2000, 4000] });
    await edge.cacheLeader("1");
    for (const id of ["1", "2", "3"]) edge.group.script(id, "follows");
    await inVirtualTime(() => edge.put("a"));
    expect(edge.group.pokes.length).toBeLessThan(3 * 60);
  });

  test("does not interrupt a write: an attempt needs time for a response", async () => {
    const edge = new EdgeUnderTest();
    await edge.cacheLeader("1");
    edge.group.latencyMs = 60;
    edge.group.script("1", "follows 2").script("2", "follows 3").script("3", "leads");
    // After two responses of 60 ms, 30 ms are left, half of what a third one takes.
    const path = "/keys/a?timeout=150";
    const { value } = await inVirtualTime(() => edge.send("PUT", path));
    expect(await gist(value)).toBe("503 no_leader not_applied");
    expect(edge.group.asked).toBe("1 2");
  });
});

describe("The floor of a write", () => {
  test("is 0 on a new edge, and then the newest sequence number of any response", async () => {
    const edge = EdgeUnderTest.withLeader();
    await edge.put("a");
    await edge.put("a");
    edge.group.table.pass(100);
    await edge.get("a");
    await edge.put("a");
    expect(floorsOf(edge)).toEqual([0, 1, "get", 102]);
  });

  test("is replaced at once if it is too old, and kept for the next request", async () => {
    const edge = EdgeUnderTest.withLeader();
    await edge.get("a");
    edge.group.table.pass(dedupWindowSize + 1);
    const { value, tookMs } = await inVirtualTime(() => edge.put("a"));
    expect(value.status).toBe(201);
    expect(tookMs).toBe(0);
    await edge.put("a");
    expect(floorsOf(edge).filter((each) => each !== "get")).toEqual([
      0,
      dedupWindowSize + 1,
      dedupWindowSize + 2,
    ]);
  });

  test("is learnt together with the leader", async () => {
    const edge = EdgeUnderTest.withLeader();
    edge.group.table.pass(dedupWindowSize + 1);
    expect((await edge.put("a")).status).toBe(201);
    expect(floorsOf(edge)).toEqual([dedupWindowSize + 1]);
  });

  test.each([
    [5000, {}, 0, "sequence"],
    [5001, {}, 0, "time"],
    [60_000, { "KV-Request-Id": "a" }, 0, "sequence"],
    [60_001, { "KV-Request-Id": "a" }, 0, "new sequence"],
    [5000, { "KV-Request-Id": "a" }, dedupWindowSize / 2, "sequence"],
    [5001, { "KV-Request-Id": "a" }, dedupWindowSize / 2, "new sequence"],
  ])("after %i ms, with %o and %i earlier writes, is a %s", async (ms, headers, writes, kind) => {
    const edge = EdgeUnderTest.withLeader();
    edge.group.table.pass(writes);
    await inVirtualTime(async () => {
      await edge.cacheLeader("1");
      edge.group.table.pass(1);
      await new Promise((resolve) => setTimeout(resolve, ms));
      await edge.put("a", "x", headers);
    });
    expect(floorsOf(edge)).toEqual([
      { time: -1, sequence: writes, "new sequence": writes + 1 }[kind],
    ]);
  });

  test("can be as old as the deduplication window", async () => {
    const edge = EdgeUnderTest.withLeader();
    await edge.get("a");
    edge.group.table.pass(dedupWindowSize);
    expect((await edge.put("a")).status).toBe(201);
    expect(floorsOf(edge).filter((each) => each !== "get")).toEqual([0]);
  });

  test("stays the same after an attempt that may have taken effect", async () => {
    const edge = new EdgeUnderTest();
    await edge.cacheLeader("1");
    edge.group.script("1", "applies, then hangs", "leads").script("2", "leads");
    // Other edges fill the window meanwhile, and this edge learns the new sequence number.
    const { value } = await inVirtualTime(async () => {
      const first = edge.put("a", "first");
      await new Promise((resolve) => setTimeout(resolve, 100));
      edge.group.table.pass(dedupWindowSize);
      await edge.put("b", "second");
      return first;
    });
    expect([...edge.group.table.effects.values()]).toEqual([1, 1]);
    expect(await gist(value)).toBe("500 outcome_unknown unknown");
  });

  test("is replaced for the next request if it was too old after a lost attempt", async () => {
    const edge = new EdgeUnderTest();
    await edge.cacheLeader("1");
    edge.group.table.pass(dedupWindowSize + 1);
    edge.group.script("1", "is dead").script("2", "leads").script("3", "follows 2");
    const first = await inVirtualTime(() => edge.put("a"));
    expect(await gist(first.value)).toBe("500 outcome_unknown unknown");
    const second = await inVirtualTime(() => edge.put("a"));
    expect(await gist(second.value)).toBe("201");
  });
});
