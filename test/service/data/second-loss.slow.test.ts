/** The bucket records the range of each restore and rebuild, so revisions rise even if no backup follows it. */
import { expect, test } from "vitest";
import { pause } from "../../../src/base/deadline.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, createToken, rootToken } from "../../world/access-control.ts";
import { Tenants } from "../../world/tenants.ts";

type Step = (store: Tenants, file: string) => Promise<unknown>;

const confirm = "I accept that acknowledged writes may be lost";

const nextToken = async (store: Tenants, namespace = "shop"): Promise<number> =>
  JSON.parse(await store.send("POST", `/v1/ns/${namespace}/locks/${crypto.randomUUID()}?ttl=1s`))
    .token;

const restoreBackup: Step = (store) => store.cli("backup restore -n shop");
const importFile: Step = (store, file) => store.send("POST", "/import?replace", file);

async function rebuild(store: Tenants): Promise<void> {
  for (const id of ["1", "2"]) store.world.strike(id, "dead");
  await store.world.pause(60_000);
  const body = JSON.stringify({ survivor: "3", lost: ["1", "2"], confirm });
  await store.send("POST", "/cluster/rebuild", body);
}

/** Backs up and exports `shop`, runs a step, and loses the store. */
async function loseStore(bucket: MemoryBucket, step: Step) {
  const lost = { file: "", token: 0 };
  await new Tenants({ backups: bucket.binding }).run(["shop"], async (store) => {
    await store.backUp();
    lost.file = await store.send("GET", "/export");
    await step(store, lost.file);
    lost.token = await nextToken(store);
  });
  return lost;
}

const records = ({ objects }: MemoryBucket): string[] =>
  [...objects.keys()].filter((key) => key.startsWith("_revisions/"));

test.each([
  ["a backup", restoreBackup],
  ["a file", importFile],
])("Each new store that restores %s continues above the last one", async (_, restore) => {
  const bucket = new MemoryBucket();
  const { file } = await loseStore(bucket, async () => {});
  const tokens: number[] = [];
  for (let loss = 0; loss < 2; loss++)
    await new Tenants({ backups: bucket.binding }).run([], async (store) => {
      await restore(store, file);
      tokens.push(await nextToken(store));
      expect((await store.cli("backup namespaces")).stdout).toBe("shop\n");
    });
  expect(tokens).toEqual([100_000_000_002, 200_000_000_002]);
  expect(records(bucket)).toEqual(["_revisions/shop/200000000001"]);
});

test("A restore continues above a lost rebuild, also under a new name", async () => {
  const bucket = new MemoryBucket();
  const { token } = await loseStore(bucket, rebuild);
  await new Tenants({ backups: bucket.binding }).run([], async (store) => {
    for (const target of ["copy", "shop"]) {
      await store.cli(`backup restore -n shop --to ${target}`);
      expect(await nextToken(store, target)).toBeGreaterThan(token);
    }
  });
});

test("A rebuild continues above a restore that its survivor has missed", () =>
  new Tenants({ backups: new MemoryBucket().binding }).run(["shop"], async (store) => {
    const file = await store.send("GET", "/export");
    store.world.strike("3", "dead");
    await importFile(store, file.replace(/"revision":\d+/, '"revision":300000000000005'));
    const token = await nextToken(store);
    for (const id of ["1", "2"]) store.world.strike(id, "dead");
    store.world.strike("3", null);
    await rebuild(store);
    expect(await nextToken(store)).toBeGreaterThan(token);
  }));

test("A token without admin can import above a high record of its namespace", async () => {
  const bucket = new MemoryBucket();
  await bucket.put("_revisions/shop/1000000000000001", "");
  await new Tenants({ backups: bucket.binding }).run(["shop"], async (store) => {
    const { token } = await createToken(store.world, { can: ["read", "write"] });
    await store.send("POST", "/import?replace", await store.send("GET", "/export"), token);
    expect(await nextToken(store)).toBe(1_000_100_000_000_002);
  });
});

test("A slow bucket gets the record after the response to an import", async () => {
  const bucket = new MemoryBucket();
  await new Tenants({ backups: bucket.binding }).run(["shop"], async (store) => {
    const init = { body: await store.send("GET", "/export"), ...bearer(rootToken) };
    const put = bucket.put.bind(bucket);
    bucket.put = (...args) => pause(3000).then(() => put(...args));
    // As on Cloudflare, only the work of `waitUntil` outlasts the response.
    const { response } = store.world.begin("enam", "POST", "/v1/ns/shop/import?replace", init);
    expect(await response).toMatchObject({ status: 200 });
    await store.world.pause(5000);
    expect(records(bucket)).toEqual(["_revisions/shop/100000000001"]);
  });
});

test("A record that leaves too few revisions is ignored", async () => {
  const bucket = new MemoryBucket();
  for (const name of ["8000000000000000", "1e99", "notes"])
    await bucket.put(`_revisions/shop/${name}`, "");
  expect((await loseStore(bucket, importFile)).token).toBe(100_000_000_002);
});

test.each([
  ["fails", () => Promise.reject(new Error("Network connection lost."))],
  ["hangs", () => pause(3_600_000) as Promise<never>],
])("An import and a rebuild succeed while the bucket %s", async (_, call) => {
  const bucket = new MemoryBucket();
  const { token } = await loseStore(bucket, async (store, file) => {
    bucket.list = bucket.put = call;
    const startMs = Date.now();
    await importFile(store, file);
    await rebuild(store);
    expect(Date.now() - startMs).toBeLessThan(80_000);
    await store.world.pause(15_000);
    store.world.errors.length = 0;
  });
  expect(token).toBe(100_000_000_000_001);
});
