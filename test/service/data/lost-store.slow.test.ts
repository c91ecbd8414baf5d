/** The recovery of docs/guides/backups.md after the loss of a whole store: only its bucket and its secrets are left. */
import { expect, test } from "vitest";
import { pause } from "../../../src/base/deadline.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, createToken } from "../../world/access-control.ts";
import { importRelease } from "../../world/releases.ts";
import { Tenants } from "../../world/tenants.ts";
import type { OtherWorker } from "../../world/world.ts";

type Work = (store: Tenants, bucket: MemoryBucket) => Promise<void>;

/** Runs `before` in a store with backups of `shop` and `gone`, and `after` in its successor. */
async function loseStore(before: Work, after: Work, worker?: OtherWorker): Promise<void> {
  const bucket = new MemoryBucket();
  let lostMs = 0;
  await new Tenants({ backups: bucket.binding }).run(["shop", "gone"], async (store) => {
    await store.backUp();
    await before(store, bucket);
    await store.world.pause(10_000);
    lostMs = Date.now();
  });
  await new Tenants({ backups: bucket.binding, ...(worker && { worker }) }).run(
    [],
    async (store) => {
      await store.world.pause(Math.max(0, lostMs - Date.now()));
      await after(store, bucket);
    },
  );
}

/** Returns the restored namespaces. */
async function recover(store: Tenants): Promise<string[]> {
  const names = (await store.cli("backup namespaces")).stdout.trim().split("\n");
  for (const name of names)
    expect(await store.cli(`backup restore -n ${name}`)).toMatchObject({ code: 0 });
  return names;
}

const deleteGone = (store: Tenants) => store.send("DELETE", "/v1/ns/gone?confirm=gone");

const statusFor = async ({ world }: Tenants, token: string, name: string): Promise<number> =>
  (await world.ask("enam", "GET", `/v1/ns/${name}/keys/a`, bearer(token))).status;

/** Revokes a token of `shop` and deletes `gone`. Returns the statuses that a valid and both revoked tokens get. */
async function remove(store: Tenants): Promise<(store: Tenants) => Promise<number[]>> {
  const [valid, revoked] = [await createToken(store.world), await createToken(store.world)];
  const former = await createToken(store.world, { namespaces: ["gone"] });
  await store.send("DELETE", `/v1/tokens/${revoked.id}`);
  await deleteGone(store);
  return async (next) => [
    await statusFor(next, valid.token, "shop"),
    await statusFor(next, revoked.token, "shop"),
    await statusFor(next, former.token, "gone"),
  ];
}

let statuses: Awaited<ReturnType<typeof remove>>;

/** Lets the new store check its first tokens before the old bucket's objects are copied to its own. */
const fillLate: Work = async (store, { objects }) => {
  const copied = new Map(objects);
  objects.clear();
  expect(await statuses(store)).toEqual([404, 404, 404]);
  for (const [key, object] of copied) objects.set(key, object);
};

const expectRemoved: Work = async (store) => {
  expect(await recover(store)).toEqual(["shop"]);
  expect(await statuses(store)).toEqual([200, 401, 401]);
};

test("Deleted namespaces stay deleted, and revoked tokens stay revoked", () =>
  loseStore(async (store) => void (statuses = await remove(store)), expectRemoved));

test.each([false, true])(
  "Revoked tokens do not work before a restore, after a write: %s",
  (hasWrite) =>
    loseStore(
      async (store) => void (statuses = await remove(store)),
      async (store, bucket) => {
        if (hasWrite) await store.send("PUT", "/v1/ns/other/keys/a", "1");
        for (const each of await Promise.all([statuses(store), statuses(store)]))
          expect(each).toEqual([404, 401, 401]);
        bucket.calls.length = 0;
        await store.world.pause(60_000);
        expect([await statuses(store), bucket.calls]).toEqual([[404, 401, 401], []]);
      },
    ),
);

test("A failing bucket delays only the first check of a token, and the first restore revokes the tokens", () =>
  loseStore(
    async (store) => void (statuses = await remove(store)),
    async (store, bucket) => {
      bucket.before = () => {
        throw new Error("Network connection lost.");
      };
      expect((await statuses(store))[0]).toBe(404);
      await store.world.pause(10_000);
      bucket.calls.length = 0;
      expect([(await statuses(store))[0], bucket.calls]).toEqual([404, []]);
      store.world.errors.length = 0;
      bucket.before = () => {};
      await recover(store);
      await store.world.pause(10_000);
      expect(await statuses(store)).toEqual([200, 401, 401]);
    },
  ));

/** Lets each later list of the bucket take this long. */
function slowDown(bucket: MemoryBucket, ms: number): void {
  const list = bucket.list.bind(bucket);
  bucket.list = async (options) => {
    await pause(ms);
    return list(options);
  };
}

test("A slow bucket delays the first check of a token by a second, and the tokens are revoked once it responds", () =>
  loseStore(
    async (store) => void (statuses = await remove(store)),
    async (store, bucket) => {
      await store.send("PUT", "/v1/ns/shop/keys/a", "1");
      slowDown(bucket, 20_000);
      const startMs = Date.now();
      expect((await statuses(store))[0]).toBe(200);
      expect(Date.now() - startMs).toBeLessThan(2500);
      await store.world.pause(40_000);
      expect(await statuses(store)).toEqual([200, 401, 401]);
    },
  ));

test("A bucket without revocations costs the first check of a token no further call of the registry", async () => {
  const durations: number[] = [];
  for (const options of [{}, { backups: new MemoryBucket().binding }]) {
    await new Tenants(options).run(["shop"], async (store) => {
      const { token } = await createToken(store.world);
      const startMs = Date.now();
      await store.world.ask("apac", "GET", "/v1/ns/shop/keys/a", bearer(token));
      durations.push(Date.now() - startMs);
    });
  }
  expect(durations[1]).toBeLessThan(durations[0]! + 100);
});

test("A failing bucket stops no revocation and no deletion, and the next cron run records them", () =>
  loseStore(async (store, bucket) => {
    bucket.before = () => {
      throw new Error("Network connection lost.");
    };
    statuses = await remove(store);
    await store.world.pause(60_000);
    expect(await statuses(store)).toEqual([200, 401, 401]);
    store.world.errors.length = 0;
    bucket.before = () => {};
    await store.backUp();
  }, expectRemoved));

test("The cron trigger revokes the tokens in a store that is restored from files", () =>
  loseStore(
    async (store) => void (statuses = await remove(store)),
    async (store, bucket) => {
      await fillLate(store, bucket);
      await store.send("PUT", "/v1/ns/shop/keys/a", "1");
      await store.backUp();
      await store.world.pause(10_000);
      expect(await statuses(store)).toEqual([200, 401, 401]);
    },
  ));

test("The import of a backup's files revokes the tokens", () => {
  let file = "";
  return loseStore(
    async (store) => {
      statuses = await remove(store);
      file = (await store.cli("backup download -n shop")).stdout;
    },
    async (store, bucket) => {
      await fillLate(store, bucket);
      await store.send("POST", "/v1/ns/shop/import?replace", file);
      await store.world.pause(10_000);
      expect(await statuses(store)).toEqual([200, 401, 401]);
    },
  );
});

test("A restore needs no other bucket than that of its backup, unless the store was lost", async () => {
  const [bucket, failing] = [new MemoryBucket(), new MemoryBucket()];
  failing.before = () => {
    throw new Error("Network connection lost.");
  };
  await new Tenants({ backups: bucket.binding }).run(["shop"], async (store) => {
    const { id } = JSON.parse(await store.send("POST", "/v1/ns/shop/backups"));
    store.adapt = (env) => Object.assign(env, { BACKUPS_EU: failing.binding });
    await store.send("POST", `/v1/ns/shop/import?replace&restore=r&piece=1&backup=shop/${id}`);
    expect(failing.calls).toEqual([]);
  });
});

test.each([true, false])("A name has a new owner, who has a backup: %s", async (hasBackup) => {
  let next = "";
  await loseStore(
    async (store) => {
      statuses = await remove(store);
      await store.send("PUT", "/v1/ns/gone/keys/a", "next");
      next = (await createToken(store.world, { namespaces: ["gone"] })).token;
      if (hasBackup) await store.backUp();
    },
    async (store) => {
      expect(await recover(store)).toEqual(hasBackup ? ["gone", "shop"] : ["shop"]);
      expect(await statuses(store)).toEqual([200, 401, 401]);
      if (hasBackup)
        expect(await store.send("GET", "/v1/ns/gone/keys/a", undefined, next)).toBe("next");
    },
  );
});

test("A deletion that keeps the tokens keeps them after the loss, and its backup can be restored by name", async () => {
  let token = "";
  await loseStore(
    async (store) => {
      ({ token } = await createToken(store.world, { namespaces: ["gone"] }));
      await store.send("DELETE", "/v1/ns/gone?confirm=gone&revoke_tokens=false");
    },
    async (store) => {
      const { stdout, stderr } = await store.cli("backup namespaces");
      expect([stdout, stderr]).toEqual(["shop\n", expect.stringContaining("namespace gone")]);
      expect((await store.cli("backup namespaces --include-deleted")).stdout).toBe("gone\nshop\n");
      await store.cli("backup restore -n gone");
      expect(await statusFor(store, token, "gone")).toBe(200);
    },
  );
});

test("The deletion of a name that the new store does not know hides no backup", () =>
  loseStore(
    async () => {},
    async (store) => {
      await expect(deleteGone(store)).rejects.toThrow();
      await store.world.pause(10_000);
      expect(await recover(store)).toEqual(["gone", "shop"]);
    },
  ));

test("Release 0.14 ignores the records in the bucket", async () =>
  loseStore(
    async (store) => void (await remove(store)),
    async (store) => {
      expect((await store.cli("backup namespaces")).stdout).toBe("gone\nshop\n");
      expect(await store.cli("backup restore -n shop")).toMatchObject({ code: 0 });
    },
    await importRelease("0.14"),
  ));

test("The cron trigger writes no record twice, and removes that of an expired token", async () => {
  const bucket = new MemoryBucket();
  await new Tenants({ backups: bucket.binding }).run(["shop", "gone"], async (store) => {
    await store.backUp();
    await remove(store);
    await store.world.pause(10_000);
    await store.backUp();
    await store.world.pause(3 * 3_600_000);
    await store.backUp();
    const kinds = (names: string[]) =>
      names.flatMap((name) => /_quorumkv\/(\w+)/.exec(name)?.[1] ?? []);
    const puts = bucket.calls.filter((call) => call.startsWith("put "));
    expect(kinds(puts)).toEqual(["token", "owner", "deleted"]);
    expect(kinds([...bucket.objects.keys()])).toEqual(["owner", "deleted"]);
  });
});

test("The cron trigger keeps only the latest records of a name that is deleted repeatedly", async () => {
  const bucket = new MemoryBucket();
  await new Tenants({ backups: bucket.binding }).run(["shop"], async (store) => {
    const records = () => [...bucket.objects.keys()].filter((key) => key.includes("/gone/"));
    for (let i = 0; i < 3; i++) {
      await store.send("PUT", "/v1/ns/gone/keys/a", "1");
      await deleteGone(store);
      await store.world.pause(10_000);
    }
    const latest = records().slice(-2);
    await store.backUp();
    expect(records()).toEqual(latest);
  });
});
