import { describe, expect, test } from "vitest";
import type { FakeBehavior } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest, gist } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

/**
 * A sequence of attempts and its outcome, on an edge whose known leader is replica 1.
 *
 * - `replicas`: their behaviours, separated by "/"; several of one replica by ";", of which the
 *   last one stays
 * - `asked`: the replicas that are called, in order; "…" stands for more calls until the deadline
 * - `put`, `get`: the responses
 * - `effects`: how often the put took effect
 */
interface Case {
  readonly replicas: string;
  readonly asked: string;
  readonly put: string;
  readonly get: string;
  readonly effects: 0 | 1;
}

const served = { put: "201", get: "404 key_not_found not_applied", effects: 1 } as const;
const noLeader = "503 no_leader not_applied";
const unavailable = "503 unavailable not_applied";
const overloaded = "503 overloaded not_applied";
const unknown = "500 outcome_unknown unknown";

const successes: Readonly<Record<string, readonly [replicas: string, asked: string]>> = {
  "the first replica leads": ["1 leads", "1"],
  "a follower names the leader": ["1 follows 3 / 3 leads", "1 3"],
  "a follower knows of no leader": ["1 follows / 2 leads", "1 2"],
  "the second replica names the leader": ["1 follows / 2 follows 3 / 3 leads", "1 3"],
  "two followers name each other": ["1 follows 2 / 2 follows 1 / 3 leads", "1 2 3"],
  "a follower names itself": ["1 follows 1 / 2 leads", "1 2"],
  "a hint names a replica that is not in the settings": ["1 follows 5 / 5 leads", "1 5"],
  "a hint names a replica that does not exist": ["1 follows 9 / 9 is dead / 2 leads", "1 9 2"],
  "a replica becomes the leader after its first response": [
    "1 follows 2; leads / 2 follows 1 / 3 follows 1",
    "1 2 1",
  ],
  "the first replica is dead": ["1 is dead / 2 follows 3 / 3 leads", "1 3"],
  "the first replica hangs": ["1 hangs / 2 leads", "1 2"],
  "the response is lost, and the next leader has recorded the result": [
    "1 applies, then breaks / 2 leads",
    "1 2",
  ],
  "the response times out, and the same leader has recorded the result": [
    "1 applies, then hangs; leads / 2 follows 1 / 3 follows 1",
    "1 1",
  ],
  "a deposed leader does not know the result, and the write was not applied": [
    "1 is unsure / 2 leads",
    "1 2",
  ],
  "a deposed leader does not know the result, and the write was applied": [
    "1 applies, then is unsure / 2 leads",
    "1 2",
  ],
  "the leader is overloaded for a short time": ["1 drops; drops; leads", "1 1 1"],
  "the floor is too old": ["1 expires; leads", "1 1"],
  "the floor is too old, and then a response is lost": [
    "1 expires; applies, then breaks / 2 leads",
    "1 1 2",
  ],
  "a replica refuses the protocol": ["1 refuses / 2 leads", "1 2"],
  "a replica returns invalid bytes": ["1 babbles / 2 leads", "1 2"],
  "a replica returns no result": ["1 says nothing / 2 leads", "1 2"],
};

const failures: Readonly<Record<string, Case>> = {
  "the leader stays overloaded": {
    replicas: "1 drops",
    asked: "1 1 1 …",
    put: overloaded,
    get: overloaded,
    effects: 0,
  },
  "there is no leader": {
    replicas: "1 follows / 2 follows / 3 follows",
    asked: "1",
    put: noLeader,
    get: noLeader,
    effects: 0,
  },
  "the replicas only name each other": {
    replicas: "1 follows 2 / 2 follows 1 / 3 follows 2",
    asked: "1 2",
    put: noLeader,
    get: noLeader,
    effects: 0,
  },
  "all replicas are dead": {
    replicas: "1 is dead / 2 is dead / 3 is dead",
    asked: "1",
    put: unknown,
    get: unavailable,
    effects: 0,
  },
  "all replicas hang": {
    replicas: "1 hangs / 2 hangs / 3 hangs",
    asked: "1",
    put: unknown,
    get: unavailable,
    effects: 0,
  },
  "an attempt is lost, and then there is no leader": {
    replicas: "1 is dead; follows / 2 follows / 3 follows",
    asked: "1",
    put: unknown,
    get: noLeader,
    effects: 0,
  },
  "the write was applied, and then there is no leader": {
    replicas: "1 applies, then breaks; is dead / 2 follows / 3 follows",
    asked: "1",
    put: unknown,
    get: noLeader,
    effects: 1,
  },
  "the leader does not know the result, and then there is no leader": {
    replicas: "1 is unsure; follows / 2 follows / 3 follows",
    asked: "1",
    put: unknown,
    get: noLeader,
    effects: 0,
  },
  "the leader does not know the result, and the next one is overloaded": {
    replicas: "1 is unsure / 2 drops",
    asked: "1 2 2 2 …",
    put: unknown,
    get: overloaded,
    effects: 0,
  },
  "an older leader has a pending request with the same Idempotency-Key": {
    replicas: "1 is at it",
    asked: "1 1 …",
    put: "503 no_leader not_applied",
    get: served.get,
    effects: 0,
  },
  "the storage is full": {
    replicas: "1 is full",
    asked: "1",
    put: "507 storage_full not_applied",
    get: served.get,
    effects: 0,
  },
  "the write was applied, and then the storage of the next leader is full": {
    replicas: "1 applies, then breaks / 2 is full",
    asked: "1 2",
    put: unknown,
    get: served.get,
    effects: 1,
  },
  "an attempt is lost, and the next leader has the request pending": {
    replicas: "1 is dead / 2 is at it",
    asked: "1 2 2 …",
    put: unknown,
    get: served.get,
    effects: 0,
  },
  "an attempt is lost, and the next leader has dropped its result": {
    replicas: "1 applies, then breaks / 2 expires",
    asked: "1 2",
    put: unknown,
    get: served.get,
    effects: 1,
  },
  "the leader does not know the result, and the next one has dropped it": {
    replicas: "1 is unsure / 2 expires",
    asked: "1 2",
    put: unknown,
    get: served.get,
    effects: 0,
  },
};

const cases: readonly [string, Case][] = [
  ...Object.entries(successes).map(([title, [replicas, asked]]): [string, Case] => [
    title,
    { replicas, asked, ...served },
  ]),
  ...Object.entries(failures),
];

const timeoutMs = 400;

async function send(method: string, replicas: string) {
  const edge = new EdgeUnderTest();
  await edge.cacheLeader("1");
  for (const replica of replicas.split(" / ")) {
    const [, id = "", acts = ""] = /^(\S+) (.+)$/.exec(replica) ?? [];
    edge.group.script(id, ...(acts.split("; ") as FakeBehavior[]));
  }
  const path = `/keys/a?timeout=${timeoutMs}`;
  const { value, tookMs } = await inVirtualTime(() => edge.send(method, path));
  expect(tookMs).toBeLessThanOrEqual(timeoutMs);
  return { group: edge.group, answer: await gist(value) };
}

describe.each(cases)("If %s", (_, { replicas, asked, put, get, effects }) => {
  test(`a put returns ${put}, and all its attempts have one request id`, async () => {
    const { group, answer } = await send("PUT", replicas);
    expect(answer).toBe(put);
    expect([...group.table.effects.values()]).toEqual(effects === 0 ? [] : [1]);
    const beginning = asked.replace(/ …$/, "");
    if (beginning === asked) expect(group.asked).toBe(asked);
    else expect(group.asked.slice(0, beginning.length)).toBe(beginning);
    const ids = group.calls.map(({ request }) => request.type === "put" && request.requestId);
    expect(new Set(ids).size).toBe(1);
  });

  test("a delete has the same outcome", async () => {
    const { answer } = await send("DELETE", replicas);
    expect(answer).toBe(put === "201" ? "204" : put);
  });

  test(`a get returns ${get}`, async () => {
    const { group, answer } = await send("GET", replicas);
    expect(answer).toBe(get);
    expect(group.table.effects.size).toBe(0);
  });
});
