/** Groups that edges create and delete explicitly, through the replicas' own paths. */
import { reset } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { uploadPartBytes } from "../../src/kv/command.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { replicaPaths } from "../../src/protocol/replica-call.ts";
import { eventually } from "../support/eventually.ts";
import { GroupUnderTest, keepLeader, putRequest } from "./group-under-test.ts";
import { get } from "../support/replica/driver-harness.ts";

afterEach(() => reset());

const membersOf = (...regions: string[]) =>
  regions.map((region, i) => ({ id: String(i + 1), region }));

let requests = 0;
const command = (type: string, floor = 0) => ({ type, requestId: `n${requests++}`, floor });
const deletion = (floor = 0) => command("deleteNamespace", floor) as never;
const creation = (floor = 0) => command("createNamespace", floor) as never;

/** Sends a batch that must not create the namespace. */
async function askExisting(group: GroupUnderTest, id: string, batch: object[], isMissing = false) {
  const body = {
    version: 2,
    requests: batch,
    isFirstAttempt: true,
    mustExist: true,
    edgeBootstraps: true,
    isMissing,
  };
  const response = await group.fetch(id, "POST", replicaPaths.client, toBytes(body));
  return fromBytes<{ results: { type: string }[]; servedBy: object; sequence: number }>(
    await response.arrayBuffer(),
  );
}

describe("A group", () => {
  test("is founded once, with the requested members", async () => {
    const group = new GroupUnderTest();
    const members = membersOf("weur", "enam", "apac", "weur", "oc");
    // Each of them may lead.
    group.ids.push("4", "5");
    expect(await group.bootstrap(members)).toEqual({ type: "founded" });
    for (const again of [members, membersOf("weur")])
      expect(
        await group.manage("1", replicaPaths.bootstrap, { members: again, storages: [] }),
      ).toEqual({ type: "exists" });
    await group.put("a", "x");
    const { members: present, deleted } = (await group.status("1"))!;
    expect(present.map(({ id, region }) => ({ id, region }))).toEqual(members);
    expect(deleted).toBe(false);
    await eventually("a new member joins", async () => (await group.status("5")) !== null);
  });

  test.each<[string, unknown, string]>([
    ["no list", undefined, "members must be a list"],
    ["no members", [], "odd number"],
    ["an even number", membersOf("weur", "weur"), "odd number"],
    ["too many", membersOf(..."123456789".split("").fill("weur")), "up to 7"],
    ["an unknown region", membersOf("mars"), "region must be wnam or enam or"],
    ["a wrong id", [{ id: "2", region: "weur" }], 'with the ids "1", "2" and so on'],
  ])("cannot have %s as members", async (_, members, problem) => {
    const group = new GroupUnderTest();
    const body = toBytes({ version: 1, members, storages: [] });
    const response = await group.fetch("1", "POST", replicaPaths.bootstrap, body);
    expect([response.status, await response.text()]).toEqual([
      400,
      expect.stringContaining(problem),
    ]);
    expect(await group.status("1")).toBeNull();
  });
});

describe("A batch that must not create the namespace", () => {
  test("gets a result for reads and writes without effect, and creates none", async () => {
    const group = new GroupUnderTest();
    const batch = [get(), putRequest("a", "x"), { ...command("delete"), key: "a" }, deletion()];
    const { results, servedBy } = await askExisting(group, "1", batch, true);
    expect(results).toMatchObject([
      { type: "absent" },
      { type: "missing" },
      { type: "deleted", deleted: false },
      { type: "namespaceDeleted", deleted: false },
    ]);
    expect(servedBy).toMatchObject({ role: "none" });
    expect(await group.status("1")).toBeNull();
  });

  test("has no effect on a deleted namespace, until that is created again", async () => {
    keepLeader();
    const group = new GroupUnderTest();
    await group.put("a", "x");
    await group.serve(deletion());
    const { id, deleted, revision } = await group.settled();
    expect([deleted, revision]).toEqual([true, 2]);
    const { sequence } = await askExisting(group, id, [get()]);
    const batch = () => [
      get(),
      putRequest("a", "y", sequence),
      { ...command("delete", sequence), key: "a" },
    ];
    const refused = await askExisting(group, id, batch());
    expect(refused.results).toMatchObject([
      { type: "absent" },
      { type: "missing" },
      { type: "deleted", deleted: false },
    ]);
    expect(refused.servedBy).toMatchObject({ role: "none", deletedAt: 2 });
    const [created] = (await askExisting(group, id, [creation(sequence)])).results;
    expect(created).toEqual({ type: "namespaceCreated", created: true, revision: 3 });
    const { results, servedBy } = await askExisting(group, id, batch());
    expect(results.map(({ type }) => type)).toEqual(["absent", "put", "deleted"]);
    expect(servedBy).toMatchObject({ role: "leader", deletedAt: 2 });
  });
});

test("A deletion frees the storage of all replicas, the log included", async () => {
  keepLeader();
  const group = new GroupUnderTest();
  const bytesOf = async () =>
    Promise.all(group.ids.map(async (id) => (await group.status(id))!.storageBytes!));
  await group.put("first", "x");
  await group.settled();
  const before = await bytesOf();
  for (let n = 0; n < 3; n++) {
    await group.serve(
      ...Array.from({ length: 20 }, (_, i) => putRequest(`${n}/${i}`, "x".repeat(20_000))),
      {
        ...command("stage"),
        upload: `u${n}`,
        part: 0,
        data: new Uint8Array(uploadPartBytes),
      } as never,
    );
  }
  await group.settled();
  for (const bytes of await bytesOf()) expect(bytes).toBeGreaterThan(3_000_000);
  // A client that has gone away leaves it open.
  await group.serve({ type: "openView" });
  await group.serve(deletion());
  await group.settled();
  expect(Math.max(...(await bytesOf()))).toBeLessThan(Math.max(...before) + 20_000);
  const { sequence } = await group.ask("1", [get()]);
  await group.serve(putRequest("a", "x", sequence));
  expect(await group.settled()).toMatchObject({ deleted: false });
});
