/** A restore continues above the revisions of its source, also in a namespace that has never had them. */
import { expect, test } from "vitest";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { writeMs } from "../../world/durations.ts";
import { bearer, rootToken } from "../../world/access-control.ts";
import { Tenants } from "../../world/tenants.ts";

const exportAt = (revision: unknown): string =>
  [
    { format: "quorumkv-export", version: 1, namespace: "old", revision },
    { key: "a", value: "restored" },
    { done: true, count: 1, revision },
  ]
    .map((line) => `${JSON.stringify(line)}\n`)
    .join("");

const restore = async (store: Tenants, revision: number): Promise<number> =>
  JSON.parse(await store.send("POST", "/import?replace", exportAt(revision))).revision;

const nextToken = async (store: Tenants, namespace = "shop"): Promise<number> =>
  JSON.parse(await store.send("POST", `/v1/ns/${namespace}/locks/job?ttl=1s`)).token;

test.each([
  [-1, 100_000_000_001],
  [99_999_999_999, 100_000_000_001],
  [100_000_000_000, 200_000_000_001],
  [300_000_000_005, 400_000_000_001],
  [200_100_000_000_005, 200_200_000_000_001],
])("An export of revision %i continues at %i in a new store", (exported, restored) =>
  new Tenants().run([], async (store) => {
    expect(await restore(store, exported)).toBe(restored);
    expect(await nextToken(store)).toBe(restored + 1);
  }),
);

test("The export of a rebuilt namespace takes few round trips, and leaves the history", () =>
  new Tenants().run(["shop"], async (store) => {
    await store.send("PUT", "/history?keep=1h");
    const beganMs = Date.now();
    expect(await restore(store, 100_000_000_000_005)).toBe(100_100_000_000_001);
    expect(Date.now() - beganMs).toBeLessThan(7 * writeMs("enam", "enam", "wnam"));
    expect(await store.send("GET", "/keys/a?revision=1")).toBe("shop");
  }));

test("A later rebuild continues above the restored revisions", () =>
  new Tenants().run([], async (store) => {
    await restore(store, 100_000_000_000_005);
    for (const id of ["2", "3"]) store.world.strike(id, "dead");
    await store.world.pause(60_000);
    const confirm = "I accept that acknowledged writes may be lost";
    const body = JSON.stringify({ survivor: "1", lost: ["2", "3"], confirm });
    await store.send("POST", "/cluster/rebuild", body);
    expect(await nextToken(store)).toBe(200_000_000_000_001);
  }));

test.each([
  [8e15, "revisions_exhausted"],
  [Number.MAX_SAFE_INTEGER, "revisions_exhausted"],
  [1e30, "bad_body"],
  [1.5, "bad_body"],
  ["7", "bad_body"],
])("An export of revision %j is refused with %s, and uses up no revisions", (revision, code) =>
  new Tenants().run(["shop"], async (store) => {
    const request = { body: exportAt(revision), ...bearer(rootToken) };
    const path = "/import?replace&restore=a&piece=1";
    const { text } = await store.world.ask("enam", "POST", path, request);
    expect(JSON.parse(text)).toMatchObject({ code });
    expect(await restore(store, 0)).toBe(100_000_000_001);
  }),
);

test("A restore that has to wait for another one skips no revisions", () =>
  new Tenants().run(["shop"], async (store) => {
    const [first, ...rest] = exportAt(0).split("\n");
    await store.send("POST", "/import?replace&restore=a&piece=1", first);
    await expect(restore(store, 300_000_000_005)).rejects.toThrow("restore_in_progress");
    await store.send("POST", "/import?replace&restore=a&piece=2", rest.join("\n"));
    expect(await nextToken(store)).toBe(100_000_000_002);
  }));

test("import --replace continues above its file, and an import that adds keys does not", () =>
  new Tenants().run([], async (store) => {
    const stdin = [exportAt(300_000_000_005)];
    await store.cli("import -n shop --replace --yes", { stdin });
    await store.cli("import -n other", { stdin });
    expect([await nextToken(store), await nextToken(store, "other")]).toEqual([400_000_000_002, 2]);
  }));

test("An older backup continues above the newer ones, in a new store and with --to", async () => {
  const backups = new MemoryBucket().binding;
  let id = "";
  await new Tenants({ backups }).run(["shop"], async (store) => {
    ({ id } = JSON.parse(await store.send("POST", "/backups")));
    await restore(store, 0);
    await store.backUp();
    expect(await nextToken(store)).toBe(100_000_000_002);
  });
  await new Tenants({ backups }).run([], async (store) => {
    for (const target of ["copy", "shop"]) {
      await store.cli(`backup restore ${id} -n shop --to ${target}`);
      expect(await nextToken(store, target)).toBe(200_000_000_002);
    }
  });
});

test("The temporary namespace of a verification accepts any revision", () =>
  new Tenants().run([], async (store) => {
    const path = "/v1/ns/verify-00000000-0000-0000-0000-000000000000/import?replace";
    expect(JSON.parse(await store.send("POST", path, exportAt(9e15))).imported).toBe(1);
  }));
