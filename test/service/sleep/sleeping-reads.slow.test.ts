/** Without a fault, each kind of read succeeds at each consistency level, and leaves a sleeping group asleep. */
import { describe, expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";
import { wakes } from "../../world/wakes.ts";
import type { World, TimedResponse, WorldRequest } from "../../world/world.ts";

const vars = { SLEEP_AFTER_MS: "1000" };
const evictedMs = 30_000;
const bounded = "consistency=bounded&max_staleness=1s";
const levels = ["consistency=linearizable", bounded, "consistency=session", "consistency=any"];

const post = (body: object): WorldRequest => ({ method: "POST", body: JSON.stringify(body) });

const change = (world: World, path: string, body: object): Promise<TimedResponse> =>
  world.succeed("enam", "POST", `/cluster/${path}`, post(body));

/** Sends a request from a new isolate beside replica 3, and follows a redirect. */
async function ask(world: World, path: string, more: WorldRequest = {}): Promise<TimedResponse> {
  world.forget();
  const response = await world.ask("weur", more.method ?? "GET", path, more);
  const location = response.headers.get("Location");
  return response.status === 307 ? ask(world, location!, more) : response;
}

/** Sends each read after a pause. Returns those that fail, miss the value, or wake the group. */
async function findFailures(
  world: World,
  pause: () => Promise<unknown>,
  { isAwake = false } = {},
): Promise<string[]> {
  const { lease } = JSON.parse((await world.succeed("enam", "POST", "/leases?ttl=24h")).text);
  const { headers } = await world.succeed("enam", "PUT", `/keys/a?lease=${lease}`, { body: "new" });
  const reads: readonly (readonly [path: string, shown: string, more?: WorldRequest])[] = [
    ["/keys/a?", "new"],
    ...["1", "2", "3"].map((id) => [`/replicas/${id}/keys/a?`, "new"] as const),
    ["/keys?values&", "new"],
    ["/keys?count&", '"count":1'],
    ["/keys?values&", "new", { headers: { Accept: "application/x-ndjson" } }],
    ["/export?", "new"],
    ["/txn?", "new", post({ then: [{ op: "get", key: "a" }] })],
    [`/leases/${lease}?`, '"a"'],
  ];
  const failures: string[] = [];
  for (const [path, shown, more = {}] of reads) {
    for (const level of levels) {
      const request = { ...more, headers: new Headers(more.headers) };
      if (level.endsWith("session"))
        request.headers.set("KV-Bookmark", headers.get("KV-Bookmark")!);
      const read = async (): Promise<void> => {
        const { status, text } = await ask(world, path + level, request);
        if (status !== 200 || !text.includes(shown)) failures.push(`${path}${level}: ${text}`);
      };
      await pause();
      if (isAwake) await read();
      else if (await wakes(world, read)) failures.push(`${path}${level} wakes the group`);
    }
  }
  return failures;
}

describe("Each read succeeds", () => {
  test("in an evicted group with slow cold starts", () =>
    inWorld({ vars, coldStartMs: 900 }, async (world) => {
      expect(await findFailures(world, () => world.pause(evictedMs))).toEqual([]);
    }));

  test("in a group that has just fallen asleep", () =>
    inWorld({ vars }, async (world) => {
      const pause = async (): Promise<void> => {
        await world.succeed("enam", "PUT", "/keys/b?ttl=1s", { body: "" });
        await world.succeed("enam", "DELETE", "/keys/b");
        await world.pause(4000);
      };
      expect(await findFailures(world, pause)).toEqual([]);
    }));

  test("in an awake group", () =>
    inWorld({}, async (world) => {
      expect(await findFailures(world, () => world.pause(1100), { isAwake: true })).toEqual([]);
    }));
});

describe("[R29] A bounded read at an evicted follower", () => {
  test.each([
    ["an election", "leader", { replica: "2" }, "3"],
    ["a replacement, at the new member", "members", { replaces: "3" }, "4"],
  ])("leaves the group asleep after %s", (_, path, body, id) =>
    inWorld({ vars }, async (world) => {
      await change(world, path, body);
      await world.pause(evictedMs);
      const read = async (): Promise<void> =>
        expect((await ask(world, `/replicas/${id}/keys/a?${bounded}`)).text).toBe("1");
      const { rows } = await world.count(async () => expect(await wakes(world, read)).toBe(false));
      expect(rows).toBe(0);
    }),
  );

  test.each([
    ["a write", false],
    ["an election and a write", true],
  ])("shows %s that the follower has missed", (_, hasElection) =>
    inWorld({ vars }, async (world) => {
      await change(world, "leader", { replica: "2" });
      await world.pause(evictedMs);
      world.strike("3", "dead");
      if (hasElection) await change(world, "leader", { replica: "1" });
      await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
      // The leader calls the absent follower only every 12 minutes by now.
      await world.pause(30 * 60_000);
      world.heal();
      expect((await ask(world, `/replicas/3/keys/a?${bounded}`)).text).toBe("2");
    }),
  );

  test.each([
    ["dead", 4000],
    ["silent", 6000],
  ] as const)("starts an election if the leader is %s", (fate, withinMs) =>
    inWorld({ vars }, async (world) => {
      await world.pause(evictedMs);
      world.strike("1", fate);
      const endMs = Date.now() + withinMs;
      const read = (): Promise<TimedResponse> => ask(world, `/replicas/3/keys/a?${bounded}`);
      expect((await read()).status).toBe(503);
      while (Date.now() < endMs && (await read()).text !== "1") await world.pause(300);
      expect(endMs - Date.now()).toBeGreaterThan(0);
    }),
  );

  test.each([
    ["three replicas", "3", null],
    ["five replicas", "5", null],
    ["a vote for another replica", "3", "2"],
  ])("leaves the group asleep with slow cold starts and %s", (_, count, vote) =>
    inWorld({ vars: { ...vars, REPLICAS: count } }, async (world) => {
      for (const object of world.objects.values()) object.coldStartMs = 950;
      await world.pause(evictedMs);
      if (vote !== null) world.replica("3").disk.exec(`UPDATE raft SET vote = '${vote}'`);
      const read = async (): Promise<void> =>
        expect((await ask(world, `/replicas/3/keys/a?${bounded}`)).text).toBe("1");
      expect(await wakes(world, read)).toBe(false);
    }),
  );
});

describe("A named follower that has not heard its leader yet", () => {
  const requests = [
    ["a bounded read", `?${bounded}`, {}],
    ["a linearizable read", "", {}],
    ["a write", "", { method: "PUT", body: "1" }],
  ] as const;

  test.each(requests)("does not fail %s while a watch boots it", (_, query, more) =>
    inWorld({ vars }, async (world) => {
      for (let delayMs = 0; delayMs < 6000; delayMs += 400) {
        await world.pause(evictedMs);
        await world.succeed("weur", "GET", "/keys/a");
        const poll = world.succeed("weur", "GET", "/watch?from=0&wait=1");
        await world.pause(delayMs);
        expect((await ask(world, `/replicas/3/keys/a${query}`, more)).status).toBe(200);
        await poll;
      }
    }),
  );

  test.each(requests)("does not fail %s if it has never voted", (_, query, more) =>
    inWorld({ vars }, async (world) => {
      await change(world, "members", { replaces: "3" });
      await world.pause(evictedMs);
      expect((await ask(world, `/replicas/4/keys/a${query}`, more)).status).toBe(200);
    }),
  );
});

test("A new isolate reports that a named replica was removed", () =>
  inWorld({ vars }, async (world) => {
    await change(world, "members", { replaces: "3" });
    await world.pause(evictedMs);
    const { status, text } = await ask(world, "/replicas/3/keys/a");
    expect([status, JSON.parse(text).code]).toEqual([404, "replica_not_found"]);
  }));
