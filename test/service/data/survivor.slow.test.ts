/** A rebuild keeps the best copy of the keys, and a salvage admits what its replica has missed. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { Salvager } from "../../../src/replica/salvager.ts";
import { runInWorld } from "../../cli/cli-in-world.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import { inWorld, replicas } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

afterEach(() => void vi.restoreAllMocks());

const [minute, day] = [60_000, 86_400_000];
const confirm = "I accept that acknowledged writes may be lost";
const everything = [{ from: "", to: null }];
const ids = ["1", "2", "3"];
const options = { vars: { SLEEP_AFTER_MS: "1000" } };
const root = bearer(rootToken);

const harmless = "INSERT OR REPLACE INTO meta VALUES ('audit', '{')";
const noKeys = "INSERT OR REPLACE INTO meta VALUES ('places', '{')";
const withoutValue = (text: string): string =>
  `DELETE FROM long_values WHERE instr(data, CAST('${text}' AS BLOB))`;

const put = (world: World, key: string, body: string) =>
  world.succeed("enam", "PUT", `/keys/${key}`, { body, ...root });
const get = async (world: World, key: string) =>
  (await world.ask("enam", "GET", `/keys/${key}`, root)).text;

/** Damages replicas in a way that they notice when they start, and ends all other faults. */
async function damage(world: World, byId: Record<string, string>, namespace?: string) {
  for (const [id, statement] of Object.entries(byId))
    for (const each of [harmless, statement]) world.replica(id, namespace).damage(each);
  world.heal();
  world.mend();
  world.forget();
  await world.pause(minute);
}

const allHarmless = { 1: harmless, 2: harmless, 3: harmless };

async function rebuild(
  world: World,
  survivor: string,
  fields = {},
  { namespace = "shop", token = rootToken } = {},
) {
  const lost = ids.filter((id) => id !== survivor);
  const body = JSON.stringify({ survivor, lost, confirm, ...fields });
  const path = `/v1/ns/${namespace}/cluster/rebuild`;
  return JSON.parse((await world.ask("enam", "POST", path, { body, ...bearer(token) })).text);
}

const salvage = (world: World, id: string, token = rootToken) =>
  world.ask("enam", "GET", `/export?salvage=${id}`, bearer(token));

const skippedBy = async (world: World, id: string) =>
  JSON.parse((await salvage(world, id)).text.trim().split("\n").at(-1)!).skipped;

/** All replicas have the long values `x` and `y` in their checkpoints. */
const withKeys = (work: (world: World) => Promise<void>) =>
  withAccessControl(async (world) => {
    for (const key of ["x", "y"]) await put(world, key, key.repeat(50_000));
    await world.pause(2 * day);
    await work(world);
  }, options);

/** Replica 3 has missed that `a` is "new". */
const withStaleReplica = (work: (world: World) => Promise<void>) =>
  withKeys(async (world) => {
    world.strike("3", "dead");
    await put(world, "a", "new");
    await world.pause(minute);
    await work(world);
  });

describe("[J8] A rebuild names the better survivor", () => {
  test("instead of a deposed leader with a higher revision", () =>
    withKeys(async (world) => {
      for (const id of ["2", "3"]) for (const end of ["1", "enam"]) world.cut(end, id);
      world.cut("wnam", "1");
      await Promise.all(ids.map((key) => world.ask("enam", "PUT", `/keys/${key}`, root)));
      await world.pause(10_000);
      await world.succeed("wnam", "PUT", "/keys/a", { body: "new", ...root });
      await damage(world, allHarmless);
      expect([await skippedBy(world, "1"), await skippedBy(world, "2")]).toEqual([everything, []]);
      expect((await rebuild(world, "1")).detail).toContain("replica 2 has more of the log than 1");
      expect(await rebuild(world, "2")).toMatchObject({ skipped: [] });
      expect(await get(world, "a")).toBe("new");
    }));

  test("instead of an intact replica that has missed a write", () =>
    withStaleReplica(async (world) => {
      await damage(world, { 1: withoutValue("xxx"), 2: harmless });
      expect((await rebuild(world, "3")).detail).toContain("replica 2 has more of the log than 3");
      expect((await rebuild(world, "1")).detail).toContain("replica 2 can read more keys than 1");
      expect(await rebuild(world, "2")).toMatchObject({ skipped: [] });
    }));

  test("of the registry, so that a token stays revoked", () =>
    withKeys(async (world) => {
      const { token, id } = await createToken(world, { ttl: "30d" });
      const namespace = systemNamespace;
      world.replica("1", namespace).strike("dead");
      await world.pause(10_000);
      await world.succeed("enam", "DELETE", `/v1/tokens/${id}`, root);
      await damage(world, allHarmless, namespace);
      expect((await rebuild(world, "1", {}, { namespace })).detail).toContain("replica 2 has more");
      expect(await rebuild(world, "2", {}, { namespace })).toMatchObject({ skipped: [] });
      expect((await world.ask("enam", "GET", "/keys/a", bearer(token))).status).toBe(401);
    }));

  test.each([{}, { discard: true }])("instead of one without keys, for %j", (fields) =>
    withKeys(async (world) => {
      await damage(world, { ...allHarmless, 1: noKeys });
      expect((await rebuild(world, "1", fields)).detail).toContain("replica 2 can read more keys");
    }),
  );

  test.each([noKeys, harmless])("instead of discarding an intact replica after %s", (statement) =>
    withStaleReplica(async (world) => {
      await damage(world, { 1: statement, 2: statement });
      expect((await rebuild(world, "1", { discard: true })).detail).toContain(
        "3 is intact, unlike 1",
      );
      expect(await rebuild(world, "3", { force: true })).toMatchObject({ skipped: everything });
      expect(await get(world, "a")).toBe("1");
    }),
  );

  test("among members that the survivor has never heard of", () =>
    withStaleReplica(async (world) => {
      for (const replaces of ["2", "1"]) {
        const body = JSON.stringify({ replaces });
        await world.succeed("enam", "POST", "/cluster/members", { body, ...root });
        await world.pause(minute);
      }
      await damage(world, { 4: harmless, 5: harmless });
      expect((await rebuild(world, "3")).detail).toMatch(/replica [45] has more of the log/);
    }));
});

test("[J8] The comparison of large replicas continues over several requests", () =>
  withKeys(async (world) => {
    for (let i = 0; i < 6; i++) await put(world, `m${i}`, "m".repeat(1_000_000));
    await world.pause(2 * day);
    await damage(world, { ...allHarmless, 1: withoutValue("yyy") });
    const body = JSON.stringify({ survivor: "1", lost: ["2", "3"], confirm });
    const once = async () =>
      (await world.ask("enam", "POST", "/cluster/rebuild?timeout=2s", { body, ...root })).text;
    expect(await once()).toContain("are reading their keys");
    expect(await once()).toContain("replica 2 can read more keys");
  }));

describe("[J8] A rebuild needs force", () => {
  test("if each replica can read a key that another one cannot", () =>
    withKeys(async (world) => {
      await damage(world, { 1: withoutValue("xxx"), 2: withoutValue("yyy"), 3: noKeys });
      for (const id of ids)
        expect((await rebuild(world, id)).detail).toContain("then rebuild from 1 with force");
      expect(await rebuild(world, "2", { force: true })).toMatchObject({
        skipped: [{ from: "y", to: "y\0" }],
      });
    }));

  test("if the newest replicas lack a key of an intact one", () =>
    withStaleReplica(async (world) => {
      await damage(world, { 1: withoutValue("xxx"), 2: withoutValue("xxx") });
      for (const id of ids)
        expect((await rebuild(world, id)).detail).toContain("from 1 with force");
      const { stdout } = await runInWorld(world, `export --consistency any`, {
        env: { QUORUMKV_TOKEN: rootToken },
      });
      expect(stdout.includes("xxx"), "the export that the refusal names").toBe(true);
      expect(await rebuild(world, "3", { force: true })).toMatchObject({ skipped: everything });
    }));

  test("if only a replica with an older log has keys", () =>
    withStaleReplica(async (world) => {
      await damage(world, { 1: noKeys, 2: noKeys });
      for (const id of ids)
        expect((await rebuild(world, id)).detail).toMatch(/even a deletion.*from 3 with force/);
    }));

  test("if the replicas cannot tell what they can read", () =>
    withKeys(async (world) => {
      await damage(world, allHarmless);
      vi.spyOn(Salvager.prototype, "summarize").mockImplementation(() => {
        throw new Error("a bug");
      });
      expect((await rebuild(world, "1")).detail).toContain(
        "1 did not report its keys: send the request again",
      );
      expect(await rebuild(world, "1", { force: true })).toMatchObject({ skipped: [] });
    }));
});

test.each([
  ["are unreachable", null],
  ["have lost their logs", "DROP TABLE log"],
  ["have lost that entry", "DELETE FROM log WHERE instr(entries, CAST('new' AS BLOB))"],
])("[J8] All keys are in doubt if the replicas with the last write %s", (_, statement) =>
  withStaleReplica(async (world) => {
    await damage(world, { 1: statement ?? harmless, 2: statement ?? harmless, 3: harmless });
    if (statement === null) for (const id of ["1", "2"]) world.strike(id, "dead");
    expect(await skippedBy(world, "3")).toEqual(everything);
    const force = statement !== null;
    if (force) {
      expect((await salvage(world, "1")).text, "the checkpoint has the write").toContain('"new"');
      expect((await rebuild(world, "3")).detail).toContain("with force");
    }
    expect(await rebuild(world, "3", { force })).toMatchObject({ skipped: everything });
  }),
);

describe("[J8] The next owner of a name", () => {
  const can = ["read", "write"];

  test("gets no key from a replica that has missed the deletion", () =>
    withStaleReplica(async (world) => {
      await world.succeed("enam", "DELETE", "?confirm=shop", root);
      await world.pause(2 * minute);
      await put(world, "a", "of the next owner");
      const { token } = await createToken(world, { can });
      await damage(world, allHarmless);
      expect((await salvage(world, "3", token)).status).toBe(403);
      expect((await salvage(world, "1", token)).text).toContain("of the next owner");
      expect((await rebuild(world, "3", { force: true }, { token })).code).toBe("forbidden");
      for (const id of ["1", "2"]) world.strike(id, "dead");
      expect((await salvage(world, "3", token)).status).toBe(403);
      expect((await rebuild(world, "3", {}, { token })).code).toBe("forbidden");
    }));

  test("gets no old key from its operator either, if an intact replica shows the deletion", () =>
    withStaleReplica(async (world) => {
      await world.succeed("enam", "DELETE", "?confirm=shop", root);
      await world.pause(2 * minute);
      await put(world, "a", "of the next owner");
      await damage(world, { 2: harmless, 3: harmless });
      expect((await salvage(world, "3")).text).toContain("has missed the deletion");
      expect((await salvage(world, "2")).text).toContain("of the next owner");
    }));

  test("gets no key from a replica that cannot read an entry, which may be a deletion", () =>
    withKeys(async (world) => {
      await put(world, "a", "new");
      const { token } = await createToken(world, { can });
      const wrong = "UPDATE log SET entries = x'00' WHERE instr(entries, CAST('new' AS BLOB))";
      await damage(world, { 1: wrong, 2: wrong, 3: wrong });
      expect((await rebuild(world, "1", {}, { token })).code).toBe("forbidden");
      expect((await salvage(world, "1", token)).status).toBe(403);
      expect(await skippedBy(world, "1")).toEqual(everything);
    }));
});

test.each(["*", "shop"])(
  "[J8] An administrator of %s recovers the last replica, but cannot force",
  (name) =>
    withKeys(async (world) => {
      const { token } = await createToken(world, { namespaces: [name], can: ["read", "admin"] });
      await damage(world, allHarmless);
      for (const id of ["1", "2"]) world.strike(id, "dead");
      const { status, text } = await salvage(world, "3", token);
      expect([status, text.includes("xxx")]).toEqual([200, true]);
      expect((await rebuild(world, "3", { force: true }, { token })).code).toBe("forbidden");
      expect(await rebuild(world, "3", {}, { token })).toMatchObject({ skipped: everything });
      expect(await get(world, "a")).toBe("1");
    }),
);

test.each([
  ["has missed", "3", { force: true }],
  ["cannot read", "1", { force: true, discard: true }],
])("[J7] Revisions rise after a restore that the survivor %s", (_, survivor, fields) =>
  withStaleReplica(async (world) => {
    const { text } = await world.succeed("enam", "GET", "/export", root);
    const body = text.replaceAll(/"revision":\d+/g, `"revision":${1e14 + 5}`);
    const restored = await world.succeed("enam", "POST", "/import?replace", { body, ...root });
    await world.pause(minute);
    await damage(world, { 1: noKeys, 2: noKeys });
    const { revision } = await rebuild(world, survivor, fields);
    expect(revision).toBeGreaterThan(JSON.parse(restored.text).revision);
  }),
);

test("[J7] A lock whose token the rebuild has replaced can be acquired after its TTL, but only once", () =>
  withKeys(async (world) => {
    const lock = (method: string, query: string) =>
      world.ask("enam", method, `/locks/l?${query}`, root);
    const { token } = JSON.parse((await lock("POST", "ttl=1h")).text);
    await damage(world, allHarmless);
    await rebuild(world, "1");
    expect((await lock("PUT", `token=${token}`)).status).toBe(412);
    expect((await lock("POST", "ttl=1h")).status).toBe(409);
    await world.pause(61 * minute);
    expect(JSON.parse((await lock("POST", "ttl=1h")).text).token).toBeGreaterThan(token);
    expect((await lock("POST", "ttl=1h")).status).toBe(409);
  }));

describe("[J7] A rebuilt namespace has its regions again", () => {
  async function follow(world: World, survivor: string, lost: string) {
    expect((await runInWorld(world, `export --salvage ${survivor}`)).code).toBe(0);
    const args = ["--survivor", survivor, "--lost", lost, "--confirm", confirm];
    const { code, stderr } = await runInWorld(world, ["cluster", "rebuild", ...args]);
    expect(code, stderr).toBe(0);
    for (const region of replicas.slice(1))
      await runInWorld(world, `cluster add --region ${region}`);
    await world.pause(day);
    world.forget();
    const { regions, placement_off } = JSON.parse((await world.succeed("enam", "GET", "")).text);
    expect({ regions, placement_off }).toEqual({ regions: replicas });
    await world.succeed("enam", "PUT", "", { body: JSON.stringify({ regions }) });
    expect((await world.succeed("weur", "GET", "/keys/a")).text).toBe("1");
  }

  test("with a first member as the survivor", () =>
    inWorld(options, async (world) => {
      await damage(world, allHarmless);
      await follow(world, "1", "2,3");
    }));

  test.each([
    ["nothing", []],
    ["the members", ["DELETE FROM membership"]],
    ["the referral too", ["DELETE FROM membership", "DELETE FROM meta WHERE name = 'referred'"]],
  ])("if the successors of all first members have lost %s", (_, statements) =>
    inWorld(options, async (world) => {
      for (const id of ids) await runInWorld(world, `cluster add --replaces ${id}`);
      await world.pause(60 * minute);
      for (const id of ["4", "5", "6"])
        for (const each of [harmless, ...statements]) world.replica(id).damage(each);
      await damage(world, {});
      await follow(world, "4", "5,6");
    }),
  );
});
