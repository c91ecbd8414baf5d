/** Backups during the loss of a region, and after a rebuild. */
import { expect, test } from "vitest";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { replicas } from "../../world/in-world.ts";
import { Tenants } from "../../world/tenants.ts";

const newStore = (): Tenants =>
  new Tenants({ backups: new MemoryBucket().binding, vars: { BACKUP_KEEP: "1d" } });

/** Backs up `shop`, and rebuilds it. Returns the id of the backup. */
async function backUpAndRebuild(store: Tenants): Promise<string> {
  await store.backUp();
  for (const id of ["2", "3"]) store.world.strike(id, "dead");
  await store.world.pause(60_000);
  const confirm = "I accept that acknowledged writes may be lost";
  const body = JSON.stringify({ survivor: "1", lost: ["2", "3"], confirm });
  await store.send("POST", "/cluster/rebuild", body);
  return JSON.parse(await store.send("GET", "/backups")).backups[0].id;
}

test.each(replicas)("backup verify works while %s is down", (region) =>
  newStore().run(["shop"], async (store) => {
    await store.backUp();
    store.world.strikeRegion(region, "dead");
    await store.world.pause(60_000);
    for (const command of ["backup verify -n shop", "backup verify --all"]) {
      const { code, stderr } = await store.cli(command);
      expect(code, stderr).toBe(0);
      expect(stderr).not.toContain("could not delete");
    }
  }),
);

test("The schedule keeps the last backup before a rebuild, and the list says why", () =>
  newStore().run(["shop"], async (store) => {
    const id = await backUpAndRebuild(store);
    await store.backUp();
    const { backups } = JSON.parse(await store.send("GET", "/backups"));
    expect(backups).toMatchObject([{ id, before_rebuild: true }, { count: 1 }]);
    const [, first, second] = (await store.cli("backup list -n shop")).stdout.split("\n");
    expect(first).toContain("kept: last backup before a rebuild");
    expect(second).not.toContain("kept");
    expect((await store.cli("backup restore -n shop --yes")).code).toBe(0);
  }));

test("backup restore names the earlier backup if most keys are gone since a rebuild", () =>
  newStore().run(["shop"], async (store) => {
    const id = await backUpAndRebuild(store);
    await store.send("DELETE", "/keys/a");
    await store.backUp();
    const { stderr } = await store.cli("backup restore -n shop");
    expect(stderr).toContain(`an earlier one 1 key: ${id}`);
    expect((await store.cli("backup verify -n shop")).code).toBe(0);
    await store.cli(`backup restore ${id} -n shop`);
    expect(await store.send("GET", "/keys/a")).toBe("shop");
  }));
