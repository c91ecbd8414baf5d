/** The parameter `at`, which reads the state of a time. */
import { describe, expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { fetchInWorld, runInWorld } from "../../cli/cli-in-world.ts";
import { inWorld } from "../../world/in-world.ts";
import { findInRows } from "../../world/stored-text.ts";
import type { World } from "../../world/world.ts";

const hourMs = 3_600_000;

const withHistory = (work: (world: World) => Promise<void>, vars = {}) =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000", ...vars } }, async (world) => {
    await world.pause(hourMs);
    await world.succeed("enam", "PUT", "/history?keep=2h");
    await world.pause(20_000);
    await work(world);
  });

/** Sends a write, and returns a time soon after it. The replicas are evicted before the next one. */
async function write(world: World, method: string, path: string, body?: string) {
  await world.succeed("enam", method, path, body === undefined ? {} : { body });
  const time = new Date(Date.now() + 1000).toISOString();
  await world.pause(20_000);
  return time;
}

/** The keys and values at a time, or the status of the error. */
async function stateAt(world: World, at: string, more = ""): Promise<string | number> {
  const { status, text } = await world.ask("weur", "GET", `/keys?values&at=${at}${more}`);
  if (status !== 200) return status;
  return JSON.parse(text)
    .keys.map(({ name, value }) => `${name}=${value}`)
    .join();
}

/** Creates, replaces and deletes keys. Returns each state with a time at which it was the newest. */
async function makeHistory(world: World): Promise<[string, string][]> {
  return [
    [new Date(Date.now()).toISOString(), "a=1"],
    [await write(world, "PUT", "/keys/b", "1"), "a=1,b=1"],
    [await write(world, "PUT", "/keys/c", "1"), "a=1,b=1,c=1"],
    [await write(world, "PUT", "/keys/b", "2"), "a=1,b=2,c=1"],
    [await write(world, "DELETE", "/keys/a"), "b=2,c=1"],
    [await write(world, "PUT", "/keys/d", "1"), "b=2,c=1,d=1"],
  ];
}

async function expectStates(world: World, states: [string, string][], more = "") {
  for (const [at, state] of states) expect(await stateAt(world, at, more), at).toBe(state);
}

describe("A value that had expired, and was not deleted yet,", () => {
  /** Returns the times before and after the expiry of `gone/1` and `gone/2`, which have the same revision. */
  async function withExpired(world: World): Promise<[before: string, after: string]> {
    for (const key of ["a", "kept/1", "z"]) await write(world, "PUT", `/keys/${key}`, "1");
    await write(world, "PUT", "/keys/gone/1?ttl=90", "1");
    const before = await write(world, "PUT", "/keys/gone/2?ttl=60", "1");
    await world.pause(120_000);
    const after = new Date(Date.now()).toISOString();
    await world.pause(20_000);
    await write(world, "PUT", "/keys/later", "1");
    const revisionAt = async (at: string) =>
      JSON.parse((await world.succeed("enam", "GET", `/history?at=${at}`)).text).revision_at;
    expect(await revisionAt(after)).toBe(await revisionAt(before));
    return [before, after];
  }

  test("is in no get, list, folder, count, stream or export at that time", () =>
    withHistory(async (world) => {
      const [before, after] = await withExpired(world);
      const requests = [
        ["GET", "/keys/gone/1?", {}, /^1$/],
        ["POST", "/get?", { body: '{"keys":["gone/1"]}' }, /"found":true/],
        ["GET", "/keys?reverse&", {}, /gone/],
        ["GET", "/keys?delimiter=/&", {}, /gone/],
        ["GET", "/keys?count&", {}, /"count":[45]/],
        ["GET", "/keys?", { headers: { Accept: "application/x-ndjson" } }, /gone|"count":[45]/],
        ["GET", "/export?", {}, /gone|"count":[45]/],
      ] as const;
      for (const [method, path, init, shown] of requests) {
        const read = (at: string) => world.ask("weur", method, `${path}at=${at}`, init);
        expect((await read(before)).text, path).toMatch(shown);
        const { status, text } = await read(after);
        expect([status, text], path).toEqual([
          path.includes("gone") ? 404 : 200,
          expect.not.stringMatching(shown),
        ]);
      }
    }));

  test("is on no later page, which has only the cursor", () =>
    withHistory(async (world) => {
      const [, after] = await withExpired(world);
      const names: string[] = [];
      for (let position: string | null = `at=${after}`; position !== null;) {
        const { text } = await world.succeed("weur", "GET", `/keys?limit=1&${position}`);
        const { keys, cursor } = JSON.parse(text);
        names.push(keys[0].name);
        position = cursor && `cursor=${cursor}`;
      }
      expect(names).toEqual(["a", "kept/1", "z"]);
    }));

  test("is in no result of the client or the CLI", () =>
    withHistory(async (world) => {
      const [before, after] = await withExpired(world);
      const kv = new QuorumKV({
        url: "http://store.test",
        namespace: "shop",
        fetch: fetchInWorld(world),
      });
      // The last two keys are in a second request.
      const keys = [...Array.from({ length: 128 }, (_, i) => `k${i}`), "gone/1", "z"];
      const read = async (at: string) => [...(await kv.get(keys, { at })).values()].slice(-2);
      expect([await read(before), await read(after)]).toEqual([
        ["1", "1"],
        [null, "1"],
      ]);
      for (const [command, shown] of [
        ["get gone/1", /1/],
        ["ls", /gone/],
        ["export", /gone/],
      ] as const) {
        expect((await runInWorld(world, `${command} --at ${before}`)).stdout).toMatch(shown);
        const { code, stdout } = await runInWorld(world, `${command} --at ${after}`);
        expect([code, stdout]).toEqual([
          command.startsWith("get") ? 3 : 0,
          expect.not.stringMatching(shown),
        ]);
      }
    }));
});

describe("at", () => {
  test.each(["", "&consistency=any", "&consistency=bounded&max_staleness=1s"])(
    "shows the state of each time, also between writes that only create keys: %s",
    (level) => withHistory(async (world) => expectStates(world, await makeHistory(world), level)),
  );

  test("works for gets, several keys, counts, streams, exports and the history", () =>
    withHistory(async (world) => {
      const [at] = (await makeHistory(world))[2]!;
      const read = async (path: string, init = {}, method = "GET") =>
        (await world.succeed("weur", method, `${path}at=${at}`, init)).text;
      expect(await read("/keys/b?")).toBe("1");
      const many = await read("/get?", { body: '{"keys":["a","d"]}' }, "POST");
      expect(JSON.parse(many).keys.map(({ found }) => found)).toEqual([true, false]);
      const { count, revision } = JSON.parse(await read("/keys?count&"));
      expect(count).toBe(3);
      expect(JSON.parse(await read("/history?")).revision_at).toBe(revision);
      const stream = await read("/keys?", { headers: { Accept: "application/x-ndjson" } });
      for (const text of [stream, await read("/export?")]) {
        expect(text).toContain('"a"');
        expect(text).not.toContain('"d"');
      }
    }));

  test("keeps a list at the revision of its first page, although the time is relative", () =>
    withHistory(async (world) => {
      await makeHistory(world);
      const page = async (more: string) =>
        JSON.parse((await world.succeed("weur", "GET", `/keys?limit=1&at=70s+ago${more}`)).text);
      const first = await page("");
      await world.pause(100_000);
      expect((await page(`&cursor=${first.cursor}`)).revision).toBe(first.revision);
    }));

  test("shows the states before and after an import that replaces all keys", () =>
    withHistory(async (world) => {
      const states = await makeHistory(world);
      const { text } = await world.succeed("enam", "GET", `/export?at=${states[1]![0]}`);
      states.push([await write(world, "POST", "/import?replace", text), "a=1,b=1"]);
      states.push([await write(world, "PUT", "/keys/e", "1"), "a=1,b=1,e=1"]);
      await expectStates(world, states);
    }));

  test("works at a replica that has got the history in a snapshot", () =>
    withHistory(
      async (world) => {
        const states = await makeHistory(world);
        for (let i = 0; i < 20; i++) await write(world, "PUT", "/keys/x", "x".repeat(900));
        const body = JSON.stringify({ replaces: "3", region: "weur" });
        await world.succeed("enam", "POST", "/cluster/members", { body });
        await world.pause(60_000);
        await world.succeed("enam", "POST", "/cluster/leader", { body: '{"replica":"4"}' });
        world.strike("1", "dead");
        await expectStates(world, states, "&consistency=any");
      },
      { LOG_BYTES: "4096" },
    ));

  test("is refused for a time before the history, and for one whose values are gone", () =>
    withHistory(async (world) => {
      expect(await stateAt(world, "10m+ago")).toBe(410);
      const states = await makeHistory(world);
      await world.pause(6 * hourMs);
      await write(world, "PUT", "/keys/e", "1");
      for (const [at] of states.slice(0, 4)) expect(await stateAt(world, at)).toBe(410);
      await expectStates(world, states.slice(4));
      const { text } = await world.ask("weur", "GET", `/keys?at=${states[0]![0]}`);
      const oldest = /it begins at (\S+),/.exec(text)![1]!;
      expect(await stateAt(world, oldest)).toBe(states[4]![1]);
      expect(await stateAt(world, new Date(Date.parse(oldest) - 1).toISOString())).toBe(410);
    }));

  test("is refused for a time at which the history was off, and says how to turn it on", () =>
    withHistory(async (world) => {
      await write(world, "DELETE", "/history");
      const at = await write(world, "PUT", "/keys/b", "1");
      const { status, text } = await world.ask("enam", "GET", `/keys/b?at=${at}`);
      expect([status, text]).toEqual([410, expect.stringContaining("history?keep=24h")]);
      await write(world, "PUT", "/keys/c", "1");
      await write(world, "PUT", "/history?keep=1h");
      expect(await stateAt(world, at)).toBe(410);
    }));

  test("leaves no record once the history is off, also if no value was replaced", () =>
    withHistory(async (world) => {
      const rows = () =>
        world.replicas().flatMap((object) => Array.from(findInRows(object, /time\//g)));
      await write(world, "PUT", "/keys/b", "1");
      await world.succeed("enam", "POST", "/compact");
      await world.pause(60_000);
      expect(rows()).not.toEqual([]);
      await write(world, "DELETE", "/history");
      await write(world, "PUT", "/keys/c", "1");
      await world.pause(25 * hourMs);
      expect(rows()).toEqual([]);
    }));

  test.each([
    ["1970-01-01T01:00:30Z", "a=1,b=1"],
    ["1970-01-01T03:00:30%2B02:00", "a=1,b=1"],
    ["1970-01-01T03:00:30+02:00", "a=1,b=1"],
    ["0000003630.5", "a=1,b=1"],
    ["0s+ago", "b=2,c=1,d=1"],
    ["1970-01-01T01:00:30", 400],
    ["1970-02-30T01:00:30Z", 400],
    ["1970-01-02T00:00Z", 400],
    ["42", 400],
    ["10m", 400],
    ["10+ago", 400],
    ["1800000000000", 400],
    ["0s+ago&revision=1", 400],
  ])("=%s gives %s", (at, expected) =>
    withHistory(async (world) => {
      await makeHistory(world);
      expect(await stateAt(world, at)).toBe(expected);
    }),
  );
});
