/** `REGIONS="auto"`: new namespaces begin near their first client. */
import { describe, expect, test } from "vitest";
import { type Region, regions } from "../../src/base/regions.ts";
import { choosePlacement, meanMs } from "../../src/edge/placement/choose.ts";
import type { Member } from "../../src/raft/types.ts";
import { NamespacesUnderTest, newName } from "../edge/namespaces/namespaces-under-test.ts";

const automatic = { REPLICAS: "3", REGIONS: "auto" };
const anywhere = ["enam", "wnam", "weur"];

/** Creates a namespace for a client, and returns the members of its group. */
async function createFrom(
  from: Region | null,
  vars: object = automatic,
  path = "",
  body: string | null = null,
): Promise<readonly Member[]> {
  const objects = new NamespacesUnderTest(vars);
  objects.from = from;
  await objects.send("PUT", `/${newName()}${path}`, body);
  return objects.initialMembers.at(-1)!;
}

const regionsOf = (members: readonly Member[]): readonly string[] =>
  members.map(({ region }) => region);

describe.each(regions)("A namespace that is created from %s", (from) => {
  const clients = new Map([[from, { writes: 1, reads: 1, nearReads: 0 }]]);

  test("needs no other replicas, and has the best leader or one that is 7 ms slower", async () => {
    const members = await createFrom(from);
    expect(members.map(({ id }) => id)).toEqual(["1", "2", "3"]);
    const step = choosePlacement(members, "1", clients);
    expect(step?.type).not.toBe("replace");
    if (step !== null) expect(step.nowMs - step.thenMs).toBeLessThan(7);
    expect(meanMs(regionsOf(members), clients)).toBeLessThanOrEqual(
      meanMs(["wnam", "enam", "weur"], clients) + 6,
    );
  });
});

test("No region is for two replicas, so whoever calls them first, they are in three regions", async () => {
  const ids = new Map<string, string>();
  for (const from of [null, ...regions]) {
    for (const { id, region } of await createFrom(from)) {
      expect(ids.get(region) ?? id).toBe(id);
      ids.set(region, id);
    }
  }
});

test("A read creates replica 1 near its client, too", async () => {
  const objects = new NamespacesUnderTest(automatic);
  const name = newName();
  objects.from = "apac-ne";
  expect((await objects.send("GET", `/${name}/keys/a`)).status).toBe(404);
  expect(objects.homes.get(`${name}/1`)).toBe("apac-ne");
});

test("The first write creates the namespace near its client, too", async () => {
  const objects = new NamespacesUnderTest(automatic);
  const name = newName();
  objects.from = "apac-ne";
  expect((await objects.send("PUT", `/${name}/keys/a`, "1")).status).toBe(201);
  expect(objects.initialMembers.map(regionsOf)).toEqual([["apac-ne", "wnam", "apac-se"]]);
  expect(objects.homes.get(`${name}/1`)).toBe("apac-ne");
  expect(objects.homes.get("_quorumkv/1")).toBe("enam");
});

test("Five replicas are in the same regions, in turn", async () => {
  const members = await createFrom("apac-ne", automatic, "", '{"replicas":5}');
  expect(regionsOf(members)).toEqual(["apac-ne", "wnam", "apac-se", "apac-ne", "wnam"]);
});

test.each([
  ["auto", ["eeur", "wnam", "weur"]],
  ["oc,apac-ne,wnam", ["oc", "apac-ne", "wnam"]],
])(
  "With one replica in the settings and REGIONS=%s, three are in three regions",
  async (REGIONS, expected) => {
    const members = await createFrom("weur", { REPLICAS: "1", REGIONS }, "", '{"replicas":3}');
    expect(regionsOf(members)).toEqual(expected);
  },
);

test.each([3, 5, 7])("No region has a majority of %i new replicas", async (replicas) => {
  for (const from of regions) {
    for (const members of [
      await createFrom(from, { ...automatic, REPLICAS: String(replicas) }),
      await createFrom(from, automatic, "", JSON.stringify({ replicas })),
    ]) {
      for (const lost of regions) {
        // Cloudflare can create an object for apac in either part of it.
        const inside = regionsOf(members).filter(
          (region) => region === lost || (region === "apac" && lost.startsWith("apac")),
        );
        expect(inside.length, `${lost} for a client in ${from}`).toBeLessThan(replicas / 2);
      }
    }
  }
});

test("Regions that overlap are accepted, in REGIONS and in a request", async () => {
  const named = ["apac", "wnam", "apac-se"];
  const body = JSON.stringify({ regions: named });
  expect(regionsOf(await createFrom("oc", { ...automatic, REGIONS: named.join() }))).toEqual(named);
  expect(regionsOf(await createFrom("oc", automatic, "", body))).toEqual(named);
});

test("Requested regions stay", async () => {
  const members = await createFrom("apac-ne", automatic, "", '{"regions":["weur","eeur","enam"]}');
  expect(regionsOf(members)).toEqual(["weur", "eeur", "enam"]);
});

test.each<[string, Region | null, object, readonly string[]]>([
  ["the region of the client is unknown", null, {}, anywhere],
  ["the regions are set", "apac-ne", { REGIONS: "wnam,enam,weur" }, ["wnam", "enam", "weur"]],
  ["no regions are set", "apac-ne", { REGIONS: undefined }, ["wnam", "enam", "weur"]],
  ["the leader has regions", "apac-ne", { LEADER_REGIONS: "weur" }, ["wnam", "enam", "weur"]],
])("A namespace does not begin near its client if %s", async (_, from, vars, expected) => {
  expect(regionsOf(await createFrom(from, { ...automatic, ...vars }))).toEqual(expected);
});

test("First writes from several regions at once found one group, and all take effect", async () => {
  const objects = new NamespacesUnderTest(automatic);
  const name = newName();
  const writes = (["apac-ne", "weur", "enam", null] as const).map((from, i) => {
    // Read when the request is sent.
    objects.from = from;
    return objects.send("PUT", `/${name}/keys/${i}`, "1");
  });
  expect((await Promise.all(writes)).map(({ status }) => status)).toEqual([201, 201, 201, 201]);
  expect(objects.initialMembers.length).toBeLessThanOrEqual(1);
  const list = await (await objects.send("GET", `/${name}/keys`)).json<{ keys: unknown[] }>();
  expect(list.keys).toHaveLength(4);
});
