/** The administrator of a name's next owner reaches no backup of the earlier owner. */
import { expect, test } from "vitest";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import type { World } from "../../world/world.ts";

const root = bearer(rootToken);

const adminOf = async (world: World, name = "shop") =>
  bearer((await createToken(world, { namespaces: [name], can: ["read", "write", "admin"] })).token);

const backUp = async (world: World, token: object): Promise<string> =>
  JSON.parse((await world.succeed("enam", "POST", "/backups", token)).text).id;

const listed = async (world: World, token: object) =>
  (await world.succeed("enam", "GET", "/backups", token)).text;

const restoreOf = (id: string): string => `/import?replace&restore=r&piece=1&backup=shop/${id}`;

const withBackup = (work: (world: World, id: string) => Promise<void>) =>
  withAccessControl(async (world) => work(world, await backUp(world, root)), {
    vars: { SLEEP_AFTER_MS: "1000" },
    backups: new MemoryBucket().binding,
  });

async function changeOwner(world: World, query = ""): Promise<void> {
  await world.ask("enam", "DELETE", `?confirm=shop${query}`, { isolate: 1, ...root });
  await world.pause(2000);
  await world.succeed("enam", "PUT", "/keys/a", { body: "new", isolate: 2, ...root });
}

test.each([false, true])(
  "No request shows, restores or deletes it (replicas lost before: %s)",
  (isLost) =>
    withBackup(async (world, id) => {
      if (isLost) {
        await world.pause(120_000);
        for (const replica of ["1", "2", "3"]) world.wipe(replica);
      }
      await changeOwner(world);
      const next = { isolate: 3, ...(await adminOf(world)) };
      expect(await listed(world, next)).not.toContain(id);
      for (const [method, path, status] of [
        ["GET", `/backups/${id}`, 404],
        ["POST", `/backups/${id}`, 404],
        ["GET", `/backups/${id}/0001.ndjson.gz`, 404],
        ["POST", restoreOf(id), 404],
        ["DELETE", `/backups/${id}`, 404],
        ["DELETE", "?confirm=shop&backups=true", 403],
      ] as const)
        expect((await world.ask("enam", method, path, next)).status, `${method} ${path}`).toBe(
          status,
        );
      expect(await listed(world, root)).toContain(id);
      expect((await world.succeed("enam", "GET", "/keys/a", next)).text).toBe("new");
    }),
);

test("The metrics do not count it as a backup of the next owner", () =>
  withBackup(async (world) => {
    await changeOwner(world);
    const { text } = await world.succeed("enam", "GET", "/metrics?ns=shop", await adminOf(world));
    expect(text).toMatch(/^quorumkv_last_backup_timestamp_seconds\S* 0$/m);
  }));

test("The next owner manages its own backups", () =>
  withBackup(async (world) => {
    await changeOwner(world);
    const next = await adminOf(world);
    const own = await backUp(world, next);
    expect(await listed(world, next)).toContain(own);
    await world.succeed("enam", "POST", restoreOf(own), next);
    await world.succeed("enam", "DELETE", `/backups/${own}`, next);
  }));

test("An administrator by a wildcard undoes the deletion", () =>
  withBackup(async (world, id) => {
    await changeOwner(world);
    await world.succeed("enam", "POST", restoreOf(id), await adminOf(world, "sh*"));
    expect((await world.succeed("enam", "GET", "/keys/a", root)).text).toBe("1");
  }));

test("An administrator whose token the deletion has kept restores the backups of its time", () =>
  withBackup(async (world) => {
    const kept = await adminOf(world);
    const id = await backUp(world, kept);
    await changeOwner(world, "&revoke_tokens=false");
    await world.succeed("enam", "POST", restoreOf(id), kept);
  }));

test("Only the root token rebuilds from a replica that has missed the deletion", () =>
  withBackup(async (world) => {
    for (const peer of ["1", "2"]) world.cut(peer, "3");
    await changeOwner(world);
    for (const id of ["1", "2"]) world.strike(id, "dead");
    await world.pause(15_000);
    const body = JSON.stringify({
      survivor: "3",
      lost: ["1", "2"],
      confirm: "I accept that acknowledged writes may be lost",
    });
    const rebuild = (token: object) =>
      world.ask("weur", "POST", "/cluster/rebuild", { body, ...token });
    // The check of a token with a wildcard tells the isolate of no deletion, and a binding has no check.
    for (const name of ["sh*", "shop"])
      expect((await rebuild(await adminOf(world, name))).text).toContain(
        "may have missed a deletion",
      );
    expect((await rebuild(root)).status).toBe(200);
  }));
