/** The registry is rebuilt from a replica that has missed a revocation and a deletion. The bucket has both. */
import { expect, test, vi } from "vitest";
import { pause } from "../../../src/base/deadline.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, createToken, rootToken } from "../../world/access-control.ts";
import type { FailureMode } from "../../world/object.ts";
import { Tenants } from "../../world/tenants.ts";

const confirm = "I accept that acknowledged writes may be lost";

interface Disaster {
  readonly store: Tenants;
  readonly bucket: MemoryBucket;
  readonly rebuild: () => Promise<string>;
  /** Returns the statuses for a valid token, the revoked one and that of the deleted namespace. 400 means accepted. */
  readonly statuses: () => Promise<number[]>;
}

function loseQuorum(fault: FailureMode, work: (disaster: Disaster) => Promise<void>) {
  const bucket = new MemoryBucket();
  return new Tenants({ backups: bucket.binding }).run(["shop", "gone"], async (store) => {
    const { world } = store;
    const [valid, revoked] = [await createToken(world), await createToken(world)];
    const former = await createToken(world, { namespaces: ["gone"] });
    // The invalid parameter keeps an accepted request from the namespace, which has no quorum.
    const statusOf = async ({ token }: { token: string }, name: string) =>
      (await world.ask("weur", "PUT", `/v1/ns/${name}/keys/a?ttl=no`, bearer(token))).status;
    const statuses = () =>
      Promise.all([statusOf(valid, "shop"), statusOf(revoked, "shop"), statusOf(former, "gone")]);
    expect(await statuses()).toEqual([400, 400, 400]);
    await world.pause(60_000);
    world.strikeRegion("weur", "dead");
    await store.send("DELETE", `/v1/tokens/${revoked.id}`);
    await store.send("DELETE", "/v1/ns/gone?confirm=gone");
    await world.pause(15_000);
    world.strikeRegion("enam", fault);
    world.strikeRegion("wnam", fault);
    world.strikeRegion("weur", null);
    await world.pause(30_000);
    const body = JSON.stringify({ survivor: "3", lost: ["1", "2"], confirm });
    // As on Cloudflare, only the work of `waitUntil` outlasts the response.
    const rebuild = async () => {
      const [path, init] = ["/v1/ns/_quorumkv/cluster/rebuild", { body, ...bearer(rootToken) }];
      const response = await world.begin("enam", "POST", path, init).response;
      expect(response).toMatchObject({ status: 200 });
      return response!.text;
    };
    await work({ store, bucket, rebuild, statuses });
    world.errors.length = 0;
  });
}

test("Revoked tokens stay revoked", () =>
  loseQuorum("dead", async ({ rebuild, statuses }) => {
    await rebuild();
    expect(await statuses()).toEqual([400, 401, 401]);
  }));

test("Revoked tokens do not work while the rebuild still waits for silent replicas", () =>
  loseQuorum("silent", async ({ store, rebuild, statuses }) => {
    const ended = vi.fn();
    const rebuilding = rebuild().then(ended, ended);
    await store.world.pause(4000);
    expect(await statuses()).toEqual([400, 401, 401]);
    expect(ended).not.toHaveBeenCalled();
    await rebuilding;
  }));

test("A failing bucket does not fail the rebuild, and the next cron run revokes the tokens", () =>
  loseQuorum("dead", async ({ store, bucket, rebuild, statuses }) => {
    bucket.before = () => {
      throw new Error("Network connection lost.");
    };
    await rebuild();
    await store.world.pause(15_000);
    expect(await statuses()).toEqual([400, 400, 400]);
    bucket.before = () => {};
    await expect(store.backUp()).rejects.toThrow(/no backup of (gone, shop|shop, gone)/);
    await store.world.pause(15_000);
    expect(await statuses()).toEqual([400, 401, 401]);
  }));

test("The rebuild does not wait for a slow bucket, and the tokens are revoked once it responds", () =>
  loseQuorum("dead", async ({ store, bucket, rebuild, statuses }) => {
    const list = bucket.list.bind(bucket);
    bucket.list = (options) => pause(20_000).then(() => list(options));
    const startMs = Date.now();
    await rebuild();
    expect(Date.now() - startMs).toBeLessThan(10_000);
    await store.world.pause(30_000);
    expect(await statuses()).toEqual([400, 401, 401]);
  }));

test("A rebuild reports its success although the lost replicas stay silent", () =>
  loseQuorum("silent", async ({ rebuild }) => {
    expect(JSON.parse(await rebuild())).toMatchObject({ leader: "3" });
  }));
