/** First requests whose token, leader, regions and start times differ from the usual ones. `bench anywhere` has the odds. */
import { describe, expect, test } from "vitest";
import { runFirstRequest } from "../../world/anywhere/first-request.ts";
import { situationOf } from "../../world/anywhere/situation.ts";

const usual = {
  operation: "put",
  parallel: "1",
  client: "enam",
  home: "same",
  token: "binding",
  way: "binding",
  regions: "auto",
  tenant: "evicted",
  leader: "1",
  replicas: "3",
  start: "50-400",
  creation: "like-start",
  deployment: "old",
  fault: "none",
  victim: "replica",
  since: "seconds",
} as const;

/** In this seed, a fault is in the region of the leader. */
const seed = 484;

async function run(choices, options = {}) {
  const situation = situationOf(seed, { ...usual, ...choices });
  const outcome = await runFirstRequest(situation, { isTraced: true, ...options });
  const linesWith = (pattern: RegExp) => outcome.trace.filter((line) => pattern.test(line));
  const timesOf = (pattern: RegExp) => linesWith(pattern).map((line) => Number.parseInt(line));
  return { ...outcome, linesWith, timesOf };
}

describe.each(["enam", "weur", "apac"])("From %s", (client) => {
  test.for([
    { token: "scoped" },
    { token: "root", way: "url" },
    { operation: "update" },
    { operation: "insert" },
    { leader: "2" },
    { regions: "chosen" },
  ])("[G10] a takeover meets 2 s with %j", async (choices) => {
    const { linesWith, isMissed } = await run({ client, fault: "hanging", ...choices });
    expect(linesWith(/EDGE.*takeOverFrom/)).toHaveLength(1);
    expect(isMissed).toBe(false);
  });

  test.for(["put", "delete"])(
    "the voters of a referral start together for a %s",
    async (operation) => {
      const { timesOf } = await run({ client, operation, regions: "chosen" });
      const [first, , third] = timesOf(/EDGE > shop\/\d{3}/);
      expect(third).toBe(first);
    },
  );
});

test.for([
  ["insert", 1],
  ["update", 2],
])("[O6] An %s takes %i trips", async ([operation, trips]) => {
  const { timesOf } = await run({ client: "oc", regions: "listed", operation });
  expect(timesOf(/CLIENT/)).toHaveLength(trips);
  expect(timesOf(/EDGE.*\[transaction\]/)).toEqual([timesOf(/CLIENT/).at(-1)]);
});

test("A failed call starts the other voters during the check of a token", async () => {
  const { timesOf } = await run({ token: "scoped", fault: "dead" });
  expect(timesOf(/EDGE > shop\/[23] .*findLeader/).slice(0, 2)).toEqual([
    expect.closeTo(12, -1),
    expect.closeTo(12, -1),
  ]);
});

describe("In a new tenant", () => {
  const tenant = "new";

  test.for(["insert", "update"])(
    "an %s proves once that the namespace is missing",
    async (operation) => {
      const { linesWith, code } = await run({ tenant, operation, creation: "400-1300" });
      expect([
        code,
        linesWith(/CLIENT/).length,
        linesWith(/EDGE > _quorumkv\/1 .*query/).length,
      ]).toEqual(["ok", 2, 1]);
    },
  );

  test("[B1] the first calls carry the reservation", async () => {
    const { linesWith, code } = await run({ tenant, client: "oc", regions: "listed" });
    expect([code, linesWith(/\/reserve/)]).toEqual(["ok", []]);
  });

  test.for([{ operation: "get" }, { operation: "delete" }])(
    "[B1] nothing is reserved for %j",
    async (choices) => {
      expect((await run({ tenant, ...choices })).linesWith(/reserve/)).toEqual([]);
    },
  );

  test("[B1] nothing is reserved before the check of the token", async () => {
    const { timesOf } = await run({ tenant, token: "scoped" });
    expect(timesOf(/reserve/)[0]).toBeGreaterThan(timesOf(/> _quorumkv.*=>/)[1]);
  });

  test.for([
    ["update", "400-1300", 2000, true],
    ["delete", "400-1300", 2000, true],
    ["get", "400-1300", 2000, false],
    ["delete", "400-1300", 5000, false],
    ["delete", "like-start", 2000, false],
  ])(
    "[B5] %s with creation times %s and a timeout of %i ms asks the registry early: %s",
    async ([operation, creation, timeoutMs, isEarly]) => {
      const { linesWith } = await run({ tenant, operation, creation }, { timeoutMs });
      const [first] = linesWith(/EDGE > _quorumkv|EDGE.*isMissing/);
      expect(first.includes("_quorumkv")).toBe(isEarly);
    },
  );

  test("[B5] a read with much time spares the registry", async () => {
    const { linesWith, code } = await run(
      { tenant, operation: "get", creation: "400-1300" },
      { timeoutMs: 5000 },
    );
    expect([code, linesWith(/_quorumkv/)]).toEqual(["ok", []]);
  });
});

test("A referral that follows a failed call starts its voters during the check of a token", async () => {
  const { trace } = await runFirstRequest(situationOf(101_029, { parallel: "1" }), {
    isTraced: true,
  });
  const first = trace.filter((line) => /EDGE > shop\/\d{3}/.test(line)).slice(0, 3);
  expect(first).toEqual(Array(3).fill(expect.stringContaining("findLeader")));
});

test("With five replicas, a first write does not rely on the follower in the leader's region", async () => {
  const { linesWith } = await run({ replicas: "5" });
  expect(linesWith(/shop\/1 enam .*shop\/4 enam/)).toHaveLength(1);
  expect(linesWith(/EDGE > shop\/4 .*outcome/)).toEqual([]);
});
