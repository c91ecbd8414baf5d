/** How a new isolate finds a group whose first replicas were removed: docs/internals/replica-rules.md, H7. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { Replica } from "../../../src/replica/replica.ts";
import { inWorld, replicas } from "../../world/in-world.ts";
import type { FailureMode } from "../../world/object.ts";
import { wakes } from "../../world/wakes.ts";
import type { World } from "../../world/world.ts";

const minuteMs = 60_000;
const dayMs = 86_400_000;
const vars = { SLEEP_AFTER_MS: "1000" };
const registry = "_quorumkv";
const entries = ["1", "2", "3"];
const fates: FailureMode[] = ["dead", "silent"];

beforeEach(() => {
  for (const level of ["log", "warn"] as const)
    vi.spyOn(console, level).mockImplementation(() => {});
});
afterEach(() => void vi.restoreAllMocks());

/** Replaces the replicas from `first` to `last` in turn, and waits until the group is evicted. */
async function replace(
  world: World,
  first: number,
  last: number,
  namespace = "shop",
): Promise<void> {
  for (let id = first; id <= last; id++) {
    const body = JSON.stringify({ replaces: String(id) });
    await world.succeed("enam", "POST", `/v1/ns/${namespace}/cluster/members`, { body });
  }
  await world.pause(2 * minuteMs);
}

/** Returns the replicas, besides the entry replicas, that a new isolate calls during the work. */
async function calledBy(
  world: World,
  work: () => Promise<unknown>,
  namespace = "shop",
): Promise<string[]> {
  const called = new Set<string>();
  world.forget();
  world.observeCalls(({ from, to }) => {
    const [name, id] = to.split("/");
    if (!from.includes("/") && name === namespace && !entries.includes(id!)) called.add(id!);
  });
  await work();
  world.observeCalls(null);
  return [...called].sort();
}

/** The members that each entry replica names. */
const referrals = (world: World): Promise<string[]> =>
  Promise.all(
    entries.map(async (id) => {
      const status = await world.describe(world.replica(id));
      return status.type === "left" ? status.members.map((each) => each.id).join() : status.type;
    }),
  );

const all = (members: string): string[] => entries.map(() => members);

/** Leaves the rows that release 0.4 would have stored. */
function removeReferrals(world: World): void {
  for (const object of world.replicas()) {
    object.disk.exec("DELETE FROM meta WHERE name = 'referred'");
    object.disk.exec(
      "UPDATE meta SET value = json_remove(value, '$.referral') WHERE name = 'left'",
    );
    object.evict();
  }
}

/** Makes all replicas ignore referrals, as release 0.4 does. Returns a function that ends this. */
function ignoreReferrals(): () => void {
  const fetch = Reflect.get(Replica.prototype, "fetch");
  const spy = vi.spyOn(Replica.prototype, "fetch");
  spy.mockImplementation(async function (this: Replica, request) {
    if (!request.url.endsWith(replicaPaths.retire)) return fetch.call(this, request);
    const bytes = new Uint8Array(await request.arrayBuffer());
    const { referral: _, ...rest } = fromBytes<{ readonly referral?: unknown }>(bytes);
    const { url, method, headers } = request;
    return fetch.call(this, new Request(url, { method, headers, body: toBytes(rest) }));
  });
  return () => spy.mockRestore();
}

const setColdStarts = (world: World, ms: number): void => {
  for (const object of world.objects.values()) object.coldStartMs = ms;
};

async function expectHealthy(world: World, namespace = "shop"): Promise<void> {
  const { text } = await world.succeed("weur", "GET", `/v1/ns/${namespace}/cluster`);
  expect(JSON.parse(text)).toMatchObject({ warnings: [], leader: expect.any(String) });
}

describe("[H7] With slow cold starts, a new isolate calls only entry replicas and members", () => {
  test("after 30 replacements", () =>
    inWorld({ vars }, async (world) => {
      await replace(world, 1, 30);
      setColdStarts(world, 950);
      const members = ["31", "32", "33"];
      const asleep: readonly (readonly [method: string, path: string, shown?: string])[] = [
        ["GET", "/keys/a"],
        ["GET", "/keys/a?consistency=any"],
        ["GET", "/keys/a?consistency=bounded&max_staleness=1s"],
        ["GET", "/replicas/32/keys/a?consistency=any"],
        ["GET", "/keys"],
        ["GET", "/export"],
        ["PUT", "/keys/b"],
        ["GET", "/cluster", '"warnings": []'],
        ["GET", "/metrics?ns=shop", 'quorumkv_missing_copies{namespace="shop"} 0'],
        ["GET", "/readyz?ns=shop"],
        ["GET", "/v1/ns/shop"],
      ];
      const waking: typeof asleep = [
        ["GET", "/watch?from=0&wait=1"],
        ["GET", "/cluster/members"],
        ["POST", "/compact"],
        ["PUT", "/v1/ns/shop"],
        ["DELETE", "/v1/ns/shop?confirm=shop"],
      ];
      for (const request of [...asleep, ...waking]) {
        const [method, path, shown = ""] = request;
        const send = async (): Promise<void> =>
          expect((await world.succeed("weur", method, path)).text).toContain(shown);
        await world.pause(minuteMs);
        expect(members, path).toEqual(expect.arrayContaining(await calledBy(world, send)));
        if (!asleep.includes(request)) continue;
        await world.pause(minuteMs);
        world.forget();
        expect(await wakes(world, send), path).toBe(false);
      }
    }));

  test("of the registry", () =>
    inWorld({ vars }, async (world) => {
      await replace(world, 1, 9, registry);
      setColdStarts(world, 950);
      for (const work of [
        () => expectHealthy(world, registry),
        () => world.succeed("weur", "GET", "/v1/ns"),
        () => world.succeed("weur", "PUT", "/v1/ns/new/keys/a", { body: "1" }),
      ]) {
        await world.pause(minuteMs);
        const called = await calledBy(world, work, registry);
        // A creation starts the main signposts early if the registry is this slow.
        expect(["10", "11", "12", "signpost-enam", "signpost-weur"]).toEqual(
          expect.arrayContaining(called),
        );
      }
      expect((await world.succeed("weur", "GET", "/v1/ns")).text).toContain("shop");
    }));
});

test("[H7] The status waits for the cold start of a member that only other members know", () =>
  inWorld({ vars, coldStartMs: 900 }, async (world) => {
    await replace(world, 1, 1);
    world.forget();
    await expectHealthy(world);
  }));

test("[H7] Nothing is left to do after the replacements", () =>
  inWorld({ vars }, async (world) => {
    await replace(world, 1, 7);
    expect(await referrals(world)).toEqual(all("8,9,10"));
    expect(world.alarms).toEqual([]);
    world.forget();
    const read = () => world.succeed("weur", "GET", "/keys/a");
    expect(await world.count(read)).toMatchObject({ requests: 6, rows: 0, alarmsSet: 0 });
  }));

test("[H7] A group that has only grown sends referrals only to signposts", () =>
  inWorld({ vars }, async (world) => {
    const receivers = new Set<string>();
    world.observeCalls(({ to, path }) => path === replicaPaths.retire && receivers.add(to));
    await world.succeed("enam", "POST", "/cluster/members", { body: '{"region":"eeur"}' });
    await world.pause(minuteMs);
    expect([...receivers].toSorted()).toEqual(
      ["eeur", "enam", "weur"].map((region) => `shop/signpost-${region}`),
    );
  }));

describe("[H7] An entry replica that was down during replacements", () => {
  test.each(fates)("gets the voters without a request after it was %s", (fate) =>
    inWorld({ vars }, async (world) => {
      await replace(world, 1, 3);
      world.strike("3", fate);
      // Replica 4 stays the leader. A new leader would send all removed replicas their notice again.
      await replace(world, 5, 8);
      world.forget();
      await expectHealthy(world);
      expect((await world.succeed("weur", "PUT", "/keys/a", { body: "2" })).status).toBe(200);
      await world.pause(minuteMs);
      const heal = async (): Promise<void> => {
        await world.pause(60 * minuteMs);
        world.heal();
        await world.pause(15 * minuteMs);
      };
      expect(await wakes(world, heal)).toBe(false);
      expect(await referrals(world)).toEqual(all("4,9,10"));
      expect(world.alarms).toEqual([]);
    }),
  );

  test("gets the voters with the notice of its own removal", () =>
    inWorld({ vars }, async (world) => {
      await world.pause(minuteMs);
      world.strike("3", "dead");
      await replace(world, 3, 3);
      await replace(world, 1, 2);
      await replace(world, 4, 9);
      world.heal();
      await world.pause(15 * minuteMs);
      expect(await referrals(world)).toEqual(all("10,11,12"));
      expect(world.alarms).toEqual([]);
    }));

  test("does not send a new isolate along the removed replicas meanwhile", () =>
    inWorld({ vars }, async (world) => {
      await replace(world, 1, 3);
      world.strike("3", "dead");
      await replace(world, 4, 15);
      await world.pause(30 * minuteMs);
      world.heal();
      // Replica 3 is nearest, so it responds first. The others respond before the replicas that it names.
      const called = await calledBy(world, () => world.succeed("weur", "GET", "/keys/a"));
      expect(called.filter((id) => Number(id) > 9 && Number(id) < 16)).toEqual([]);
    }));

  test("is given up after 90 days", () =>
    inWorld({ vars }, async (world) => {
      await replace(world, 1, 3);
      world.strike("3", "dead");
      await replace(world, 5, 5);
      // Late alarms save the simulation of all calls in between.
      const ringAfter = async (ms: number): Promise<number> => {
        for (const name of world.alarms) world.objects.get(name)!.setAlarm(Date.now() + ms);
        await world.pause(ms + 15 * minuteMs);
        return world.alarms.length;
      };
      expect(await ringAfter(89 * dayMs)).toBeGreaterThan(0);
      expect(await ringAfter(2 * dayMs)).toBe(0);
    }));
});

describe("[H7] The removed replicas of an earlier release", () => {
  test.each([
    ["GET", "/keys/a?consistency=any"],
    ["PUT", "/keys/a"],
    ["GET", "/cluster"],
  ])("get the voters after %s %s, which does not wake the group", (method, path) =>
    inWorld({ vars }, async (world) => {
      await replace(world, 1, 9);
      await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
      await world.pause(minuteMs);
      removeReferrals(world);
      expect(await referrals(world)).not.toContain("10,11,12");
      world.forget();
      expect(await wakes(world, () => world.succeed("weur", method, path))).toBe(false);
      expect(await referrals(world)).toEqual(all("10,11,12"));
      expect(world.alarms).toEqual([]);
    }),
  );

  test("get the voters after their upgrade if they have confirmed only their removal", () =>
    inWorld({ vars }, async (world) => {
      const upgrade = ignoreReferrals();
      await world.pause(minuteMs);
      world.strike("3", "dead");
      await replace(world, 3, 3);
      world.heal();
      await world.pause(15 * minuteMs);
      const status = () => world.describe(world.replica("3"));
      expect(await status()).toMatchObject({ type: "left" });
      expect(await status()).not.toHaveProperty("hasReferral");
      upgrade();
      await world.pause(15 * minuteMs);
      expect(await status()).toMatchObject({ hasReferral: true });
      expect(world.alarms).toEqual([]);
    }));
});

describe("[H7] Outdated replicas", () => {
  test("do not replace a newer referral", () =>
    inWorld({ vars }, async (world) => {
      await replace(world, 1, 3);
      world.strike("4", "dead");
      await replace(world, 4, 9);
      // Replica 4 returns, and still takes itself for a member.
      world.replica("4").disk.exec("DELETE FROM meta WHERE name = 'referred'");
      for (const { name } of world.replicas()) world.links.set(`${name} shop/4`, "request");
      world.strike("4", null);
      await world.describe(world.replica("4"));
      await world.pause(minuteMs);
      expect(await referrals(world)).toEqual(all("10,11,12"));
    }));

  test("are not found after a rebuild, even if a majority of them returns", () =>
    inWorld({ vars }, async (world) => {
      await replace(world, 1, 3);
      for (const id of ["5", "6"]) world.strike(id, "dead");
      const confirm = "I accept that acknowledged writes may be lost";
      const body = JSON.stringify({ survivor: "4", lost: ["5", "6"], confirm });
      await world.succeed("enam", "POST", "/cluster/rebuild", { body });
      await world.succeed("enam", "PUT", "/keys/a", { body: "rebuilt" });
      await world.pause(minuteMs);
      for (const id of ["5", "6"]) {
        world.cut("4", id);
        world.replica(id).disk.exec("DELETE FROM meta WHERE name = 'referred'");
        world.strike(id, null);
        await world.describe(world.replica(id));
      }
      await world.pause(minuteMs);
      expect(await referrals(world)).toEqual(all("4"));
      for (const from of replicas) {
        world.forget();
        const { text } = await world.succeed(from, "GET", "/keys/a?consistency=any");
        expect(text).toBe("rebuilt");
      }
      await world.succeed("enam", "POST", "/cluster/members", { body: '{"region":"weur"}' });
      await world.pause(minuteMs);
      expect(await referrals(world)).toEqual(all("4,107"));
    }));
});

test("[H7] A namespace does not look missing if entry replicas lose their storage, or no member responds", () =>
  inWorld({ vars }, async (world) => {
    await replace(world, 1, 6);
    for (const id of ["1", "2"]) world.wipe(id);
    await replace(world, 7, 7);
    world.forget();
    expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("1");
    await world.pause(minuteMs);
    expect(world.alarms).toEqual([]);
    for (const id of ["8", "9", "10"]) world.strike(id, "dead");
    // The put has guessed a dead replica, so its outcome is unknown.
    for (const [method, status] of [
      ["GET", 503],
      ["PUT", 500],
    ] as const) {
      world.forget();
      expect((await world.ask("enam", method, "/keys/a")).status).toBe(status);
    }
    for (const id of entries)
      expect((await world.describe(world.replica(id))).type).not.toBe("status");
    world.heal();
    await world.pause(minuteMs);
    expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("1");
  }));
