/** The manual's commands for namespaces that a rebuild has left unlisted, and for a blocked name. */
import { expect, test } from "vitest";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, createToken, rootToken } from "../../world/access-control.ts";
import { Tenants } from "../../world/tenants.ts";
import { revocationMs } from "../../world/traffic-tokens.ts";

const revoking = "ns delete shop --confirm shop --revoke-tokens";

const inStore = (work: (store: Tenants) => Promise<void>) =>
  new Tenants({ backups: new MemoryBucket().binding }).run(["shop"], work);

async function run(store: Tenants, line: string): Promise<string> {
  const { code, stdout, stderr } = await store.cli(line);
  expect(code, stderr).toBe(0);
  return stdout;
}

const backupsOf = async (store: Tenants, name: string): Promise<{ id: string }[]> =>
  JSON.parse(await store.send("GET", `/v1/ns/${name}/backups`)).backups;

async function statusFor({ world }: Tenants, token: string): Promise<number> {
  await world.pause(revocationMs);
  return (await world.ask("enam", "GET", "/backups", bearer(token))).status;
}

/** Rebuilds a namespace from a replica that was down during the command `missed`. */
async function rebuildWithout(store: Tenants, name: string, missed: string): Promise<void> {
  const { world } = store;
  world.replica("3", name).strike("dead");
  await run(store, missed);
  for (const id of ["1", "2"]) world.replica(id, name).strike("dead");
  await world.pause(2000);
  world.replica("3", name).strike(null);
  const confirm = "I accept that acknowledged writes may be lost";
  const body = JSON.stringify({ survivor: "3", lost: ["1", "2"], confirm });
  await store.send("POST", `/v1/ns/${name}/cluster/rebuild`, body);
}

test.each([
  ["the registry has lost its creation", systemNamespace, "fresh", "ns create fresh"],
  ["a rebuild has undone its deletion", "shop", "shop", "ns delete shop --confirm shop"],
])("ns create gives a namespace its backups again after %s", (_, rebuilt, name, missed) =>
  inStore(async (store) => {
    await rebuildWithout(store, rebuilt, missed);
    await store.send("PUT", `/v1/ns/${name}/keys/b`, "kept");
    expect(await run(store, "ns list")).not.toContain(name);
    await run(store, `ns create ${name}`);
    await store.backUp();
    expect(await backupsOf(store, name)).toHaveLength(1);
    expect(await store.send("GET", `/v1/ns/${name}/keys/b`)).toBe("kept");
  }),
);

test("A second ns delete revokes the tokens that a rebuilt registry accepts again", () =>
  inStore(async (store) => {
    const { token } = await createToken(store.world);
    await rebuildWithout(store, systemNamespace, revoking);
    expect(await statusFor(store, token)).toBe(200);
    await store.cli(revoking);
    expect(await statusFor(store, token)).toBe(401);
  }));

test("The backups and tokens of a blocked name can be removed one by one", () =>
  inStore(async (store) => {
    const { world } = store;
    const { id, token } = await createToken(world);
    await store.backUp();
    await world.pause(60_000);
    for (const replica of ["2", "3"]) world.wipe(replica);
    await world.ask("enam", "GET", "/keys/a", bearer(rootToken));
    world.wipe("1");
    await world.pause(120_000);
    world.forget();
    const all = "?confirm=shop&backups=true&revoke_tokens=true";
    expect((await world.ask("enam", "DELETE", all, bearer(rootToken))).text).toContain("no_leader");
    expect(await statusFor(store, token)).toBe(200);
    await expect(store.backUp()).rejects.toThrow("no backup of shop");

    await run(store, "backup restore -n shop --to moved --confirm moved");
    expect(await store.send("GET", "/v1/ns/moved/keys/a")).toBe("shop");
    const [backup] = await backupsOf(store, "shop");
    expect(await run(store, "backup list -n shop")).toContain(backup!.id);
    await run(store, `backup delete -n shop ${backup!.id}`);
    await run(store, `token revoke ${id}`);
    expect([await backupsOf(store, "shop"), await statusFor(store, token)]).toEqual([[], 401]);
  }));
