import { describe, expect, test } from "vitest";
import { createBackup } from "../../../src/admin/backups.ts";
import { deleteNamespace } from "../../../src/admin/delete.ts";
import type { Connector } from "../../../src/admin/operation.ts";
import { restoreBackup } from "../../../src/admin/replace.ts";
import { Connection } from "../../../src/client/connection.ts";
import { QuorumKV } from "../../../src/client/index.ts";
import { Namespaces } from "../../../src/client/namespaces.ts";
import { loadRecordedCode } from "../../fixtures/recorded-code.ts";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, rootToken } from "../../world/access-control.ts";
import {
  DelayingLink,
  type Fate,
  fates,
  sequels,
  tryLateCopies,
  writeOperations,
} from "../../world/late-copies.ts";
import { Tenants } from "../../world/tenants.ts";
import type { WorldOptions } from "../../world/world.ts";

const inStore = (work: (store: Tenants) => Promise<void>, options: Partial<WorldOptions> = {}) =>
  new Tenants({ backups: new MemoryBucket().binding, ...options }).run(["shop"], work);

/** Returns the clients behind a link on which the first attempts have these fates. */
function behind({ world }: Tenants, ...given: Fate[]) {
  const link = new DelayingLink(world, given);
  const options = { url: link.url, fetch: link.fetch, token: rootToken, warn() {} };
  const connector: Connector = { connect: (name) => new Connection(options, name) };
  const kv = new QuorumKV({ ...options, namespace: "shop" });
  return { link, connector, kv, namespaces: new Namespaces(options) };
}

const read = ({ world }: Tenants, path: string, token = rootToken) =>
  world.ask("enam", "GET", path, bearer(token));

test.each(writeOperations)("[O8] Late copies of $id change nothing", (operation) =>
  inStore(async ({ world }) => {
    const { headers } = bearer(rootToken);
    for (const [i, sequel] of sequels.entries()) {
      const trial = { operation, fates: fates[i]!, sequel, delayMs: 0, headers };
      const states = await tryLateCopies(world, trial);
      expect(states?.after, `after the namespace ${sequel}`).toBe(states?.before);
      if (states === null) return;
    }
  }),
);

test.each(fates.map((each) => [each]))(
  "[O8] A late acquisition does not get a released lock, after the fates %j",
  (given) =>
    inStore(async ({ world }) => {
      const operation = writeOperations.find(({ id }) => id === "lock")!;
      const { headers } = bearer(rootToken);
      const trial = { operation, fates: given, sequel: "is changed", delayMs: 0, headers } as const;
      const { before, after } = (await tryLateCopies(world, trial))!;
      expect(before).not.toContain("cart/1");
      expect(after).toBe(before);
    }),
);

describe("A late deletion", () => {
  test.each(["shop", "unused"])("of %s spares the tokens and backups of the next owner", (name) =>
    inStore(async (store) => {
      const { link, namespaces } = behind(store, "held", "held");
      await namespaces.delete(name, { backups: true, revokeTokens: true });
      await store.world.pause(1000);
      const scope = { namespaces: [name], prefixes: [""], can: ["read"], ttl: "1h" };
      const { token } = JSON.parse(await store.send("POST", "/v1/tokens", JSON.stringify(scope)));
      await store.send("PUT", `/v1/ns/${name}/keys/order`, "paid");
      const { id } = JSON.parse(await store.send("POST", `/v1/ns/${name}/backups`));
      await link.deliver();
      await store.world.pause(120_000);
      expect((await read(store, `/v1/ns/${name}/keys/order`, token)).text).toBe("paid");
      expect(await store.send("GET", `/v1/ns/${name}/backups`)).toContain(id);
      expect(await store.send("GET", "/v1/ns")).toContain(name);
    }),
  );

  test("spares the backups of a next owner that is deleted too", () =>
    inStore(async (store) => {
      const { link, namespaces } = behind(store, "held", "held");
      await namespaces.delete("shop", { backups: true });
      await store.send("PUT", "/keys/order", "paid");
      const { id } = JSON.parse(await store.send("POST", "/backups"));
      await store.send("DELETE", "/v1/ns/shop?confirm=shop");
      await link.deliver();
      expect(await store.send("GET", "/backups")).toContain(id);
    }));
});

describe("The retry of a deletion", () => {
  test("leaves the regions of an unused name to its first owner", () =>
    inStore(async (store) => {
      const { namespaces } = behind(store, "held");
      await namespaces.delete("unused");
      const regions = ["apac", "eeur", "oc"] as const;
      expect(await namespaces.create("unused", { regions })).toMatchObject({ regions });
    }));

  test("succeeds right after the deletion by another client", () =>
    inStore(async (store) => {
      await store.send("DELETE", "/v1/ns/shop?confirm=shop");
      expect(await behind(store, "held").namespaces.delete("shop")).toEqual({ deleted: null });
    }));

  test("gets the result of its first attempt", () =>
    inStore(async (store) => {
      expect(await behind(store, "lost").namespaces.delete("shop")).toEqual({ deleted: true });
    }));
});

test("A deletion that has removed the data does not report that it had no effect", () =>
  inStore(async (store) => {
    const { world } = store;
    world.observeCalls(({ request }) => {
      if (!JSON.stringify(request).includes('"deleteNamespace"')) return;
      world.observeCalls(null);
      for (const each of world.replicas("_quorumkv")) each.strike("dead");
    });
    const deleting = deleteNamespace(behind(store).connector, "shop");
    await expect(deleting).rejects.toMatchObject({ effect: { outcome: "unknown" } });
    world.heal();
  }));

describe("A restore", () => {
  test("does not lengthen the history again by a late copy", () =>
    inStore(async (store) => {
      await store.send("PUT", "/history?keep=7d");
      const backup = await createBackup(behind(store).connector, "shop");
      const { link, connector } = behind(store, "held");
      await restoreBackup(connector, backup, "shop", {});
      await store.send("DELETE", "/history");
      await link.deliver();
      expect(JSON.parse(await store.send("GET", "/history")).keep).toBeNull();
    }));

  test("is not disturbed by a late copy of an earlier piece", () =>
    inStore(async (store) => {
      const { link, connector } = behind(store, "held");
      const lines = (await store.send("GET", "/export")).trim().split("\n");
      await store.send("PUT", "/keys/a", "wrong");
      for (const [i, line] of lines.entries()) {
        const query = { replace: true, restore: "r", piece: i + 1 };
        const request = { method: "POST", path: "/import", query, body: `${line}\n` } as const;
        await connector.connect("shop").send({ ...request, isWrite: true });
        if (i === 1) await link.deliver();
      }
      expect(await store.send("GET", "/keys/a")).toBe("shop");
    }));

  test("that has waited for another one is not repeated by a late copy", () =>
    inStore(async (store) => {
      const backup = await createBackup(behind(store).connector, "shop");
      const [header] = (await store.send("GET", "/export")).split("\n");
      const link = new DelayingLink(store.world, ["held", "held"]);
      let hasRival = false;
      const connect: Connector["connect"] = (name, retryMs, onResponse) => {
        async function fetch(url: string, init?: RequestInit): Promise<Response> {
          if (!url.includes("/import")) return store.fetch(url.slice(link.url.length), init);
          if (!hasRival) {
            hasRival = true;
            await store.send("POST", "/v1/ns/copy/import?replace=true&restore=r&piece=1", header);
          }
          const response = await link.fetch(url, init);
          onResponse?.(response);
          return response;
        }
        return new Connection({ url: link.url, fetch, token: rootToken, retryMs, warn() {} }, name);
      };
      await restoreBackup({ connect }, backup, "copy", { safety: true });
      await store.send("PUT", "/v1/ns/copy/keys/a", "later");
      await link.deliver();
      expect(await store.send("GET", "/v1/ns/copy/keys/a")).toBe("later");
    }));

  test("has an unknown outcome if the store has forgotten its first attempt", () =>
    inStore(async (store) => {
      const body = await store.send("GET", "/export");
      const headers = { ...bearer(rootToken).headers, "KV-Request-Id": "first" };
      const send = (query: string) =>
        store.world.ask("enam", "POST", `/import?replace=true${query}`, { headers, body });
      expect((await send("")).status).toBe(200);
      await store.send("DELETE", "/v1/ns/shop?confirm=shop");
      await store.send("PUT", "/keys/a", "later");
      const { text } = await send("&retry_floor=0");
      expect(JSON.parse(text)).toMatchObject({ code: "outcome_unknown", outcome: "unknown" });
      expect(text).not.toContain("unchanged");
    }));

  test.each([0, 50, 100, 200, 300])(
    "succeeds beside an attempt that was given up after %i ms",
    (ms) =>
      inStore(async (store) => {
        const backup = await createBackup(behind(store).connector, "shop");
        await store.send("PUT", "/keys/a", "wrong");
        let isFirst = true;
        async function fetch(url: string, init?: RequestInit): Promise<Response> {
          if (!isFirst) return store.fetch(url, init);
          isFirst = false;
          void store.fetch(url, { ...init, signal: null });
          await store.world.pause(ms);
          throw new TypeError("the connection was lost");
        }
        const options = { url: "http://store.test", fetch, token: rootToken };
        await restoreBackup(
          { connect: (name) => new Connection(options, name) },
          backup,
          "shop",
          {},
        );
        expect(await store.send("GET", "/keys/a")).toBe("shop");
      }),
  );
});

test("A lock is acquired although the responses to two attempts are lost", () =>
  inStore(async (store) => {
    const lock = await behind(store, "lost", "lost").kv.lock("job", { ttl: "1h", wait: 0 });
    await lock.release();
    expect((await read(store, "/keys/job")).status).toBe(404);
  }));

test.each<Fate>(["held", "lost"])(
  "A store of the previous release serves calls whose first attempt is %s",
  async (fate) => {
    const { default: worker, Replica } = await loadRecordedCode(previousRelease);
    await inStore(
      async (store) => {
        const backup = await createBackup(behind(store).connector, "shop");
        await (await behind(store, fate).kv.lock("job")).release();
        await behind(store, fate).namespaces.configure("shop", { history: "1h" });
        await deleteNamespace(behind(store, fate).connector, "shop");
        await restoreBackup(behind(store, fate).connector, backup, "shop", {});
        expect(await store.send("GET", "/keys/a")).toBe("shop");
      },
      { worker: { fetch: worker.fetch, objectClass: Replica } as never },
    );
  },
);
