/** A holder notices a restore only at its next renewal, so nobody else gets a restored lock for a whole TTL. */
import { describe, expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const ttlMs = 40_000;

async function restoreOwnExport(world: World): Promise<void> {
  const body = (await world.succeed("enam", "GET", "/export")).text;
  await world.succeed("enam", "POST", "/import?replace", { body });
}

async function acquire(world: World, id?: string, wait = "0s") {
  const headers = id === undefined ? {} : { "KV-Lock-Id": id };
  const path = `/locks/job?ttl=${ttlMs}ms&wait=${wait}`;
  const { status, text, ms } = await world.ask("enam", "POST", path, { headers });
  return { ...(JSON.parse(text) as { token: number; lease: string }), status, ms };
}

describe.each([
  ["with", "first"],
  ["without", undefined],
])("A restored lock %s a KV-Lock-Id", (_, id) => {
  test("goes to exactly one client after its TTL, and its former holder cannot disturb that one", () =>
    inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
      const former = await acquire(world, id);
      await restoreOwnExport(world);
      await world.pause(ttlMs - 2000);
      expect((await acquire(world, "early")).status).toBe(409);
      await world.pause(3000);
      const all = await Promise.all(["x", "y", undefined].map((each) => acquire(world, each)));
      const [holder, ...others] = all.toSorted((a, b) => a.status - b.status);
      expect([holder!.status, ...others.map(({ status }) => status)]).toEqual([200, 409, 409]);
      expect(holder!.token).toBeGreaterThan(former.token);
      for (const method of ["PUT", "DELETE"])
        expect((await world.ask("enam", method, `/locks/job?token=${former.token}`)).status).toBe(
          412,
        );
      expect((await world.ask("enam", "PUT", `/leases/${former.lease}`)).status).toBe(404);
      expect((await acquire(world)).status).toBe(409);
      await world.succeed("enam", "PUT", `/locks/job?token=${holder!.token}`);
    }));

  test("makes a client that was already waiting wait for its TTL", () =>
    inWorld({}, async (world) => {
      await acquire(world, id);
      const waiting = acquire(world, "next", "60s");
      await world.pause(1000);
      await restoreOwnExport(world);
      const { status, ms } = await waiting;
      expect(status).toBe(200);
      expect(ms).toBeGreaterThan(ttlMs + 1000);
      // The first waiter makes an attempt every 5 s.
      expect(ms).toBeLessThan(ttlMs + 7000);
    }));

  test.each(["present", "deleted"])("leaves the other keys of its lease if its key is %s", (key) =>
    inWorld({}, async (world) => {
      const { lease } = await acquire(world, id);
      await world.succeed("enam", "PUT", `/keys/progress?lease=${lease}`, { body: "1" });
      if (key === "deleted") await world.succeed("enam", "DELETE", "/keys/job");
      await restoreOwnExport(world);
      expect((await acquire(world, "next")).status).toBe(409);
      await world.succeed("enam", "GET", "/keys/progress");
    }),
  );

  test("is free once an operator has revoked its lease", () =>
    inWorld({}, async (world) => {
      await acquire(world, id);
      await restoreOwnExport(world);
      const { headers } = await world.fetch("enam", "HEAD", "/v1/ns/shop/keys/job", {});
      await world.succeed("enam", "DELETE", `/leases/${headers.get("KV-Lease")}`);
      expect((await acquire(world, "next")).status).toBe(200);
    }));
});

test("The holder of a restored lock knows of its loss before a standby gets the lock", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    const url = "https://kv.example";
    const fetch = (to: string, init: RequestInit) =>
      world.fetch("enam", init.method!, to.replace(url, ""), init);
    const lock = () =>
      new QuorumKV({ url, namespace: "shop", fetch }).lock("job", { ttl: "60s", wait: "2m" });
    const holder = await lock();
    const standby = lock();
    await restoreOwnExport(world);
    const next = await standby;
    expect(holder.signal.aborted).toBe(true);
    await next.release();
  }));

describe("[U3] A held lock that the export lacks", () => {
  /** Exports the keys, and returns a function that restores them. */
  async function save(world: World): Promise<() => Promise<unknown>> {
    const body = (await world.succeed("enam", "GET", "/export")).text;
    return () => world.succeed("enam", "POST", "/import?replace", { body });
  }

  test("stays held until its former holder releases it", () =>
    inWorld({}, async (world) => {
      const restore = await save(world);
      const { token, lease } = await acquire(world);
      await world.succeed("enam", "PUT", `/keys/attached?lease=${lease}`, { body: "1" });
      await restore();
      expect((await acquire(world)).status).toBe(409);
      expect((await world.ask("enam", "GET", "/keys/attached")).status).toBe(404);
      for (const method of ["PUT", "DELETE"])
        expect((await world.ask("enam", method, `/locks/job?token=${token}`)).status).toBe(412);
      expect((await acquire(world)).token).toBeGreaterThan(token);
    }));

  test("stays held through further restores, which do not prolong it", () =>
    inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
      const restore = await save(world);
      await acquire(world);
      for (const _ of [1, 2, 3]) {
        await restore();
        expect((await acquire(world)).status).toBe(409);
        await world.pause(ttlMs / 3);
      }
      expect((await acquire(world)).status).toBe(200);
    }));

  test("stays held through a further restore after its holder has attached a key", () =>
    inWorld({}, async (world) => {
      const restore = await save(world);
      const { lease } = await acquire(world);
      await restore();
      await world.succeed("enam", "PUT", `/keys/attached?lease=${lease}`, { body: "1" });
      await restore();
      expect((await acquire(world)).status).toBe(409);
    }));

  test("outlasts the shorter lock of an earlier holder in the export", () =>
    inWorld({}, async (world) => {
      const { token } = JSON.parse((await world.succeed("enam", "POST", "/locks/job?ttl=3s")).text);
      const restore = await save(world);
      await world.succeed("enam", "DELETE", `/locks/job?token=${token}`);
      await acquire(world);
      await restore();
      await world.pause(5000);
      expect((await acquire(world)).status).toBe(409);
    }));

  test("does not replace the exported value of its key", () =>
    inWorld({}, async (world) => {
      await world.succeed("enam", "PUT", "/keys/job", { body: "data" });
      const restore = await save(world);
      await world.succeed("enam", "DELETE", "/keys/job");
      await acquire(world);
      await restore();
      expect((await world.succeed("enam", "GET", "/keys/job")).text).toBe("data");
      await world.succeed("enam", "DELETE", "/keys/job");
      expect((await acquire(world)).status).toBe(409);
    }));

  test.each(["deleted", "overwritten"])("stays held if its key was %s, and changes no key", (how) =>
    inWorld({}, async (world) => {
      await world.succeed("enam", "PUT", "/keys/a", { body: "x".repeat(1_100_000) });
      const headers = { "Content-Type": "text/csv", "KV-Metadata": '{"a":1}' };
      await world.succeed("enam", "PUT", "/keys/b?ttl=1h", { body: "data", headers });
      const restore = await save(world);
      const items = async () =>
        (await world.succeed("enam", "GET", "/export")).text
          .split("\n")
          .slice(1, -2)
          .map((line) => Object.assign(JSON.parse(line), { revision: 0, create_revision: 0 }));
      const saved = await items();
      const { token } = await acquire(world);
      const named = { headers: { "If-Match": `"${token}"` } };
      await world.succeed("enam", how === "deleted" ? "DELETE" : "PUT", "/keys/job", named);
      await restore();
      await restore();
      expect((await acquire(world)).status).toBe(409);
      await world.ask("enam", "DELETE", `/locks/job?token=${token}`);
      expect((await acquire(world)).status).toBe(200);
      expect(saved).toHaveLength(2);
      expect((await items()).slice(0, 2)).toEqual(saved);
    }),
  );

  test("stays held if an earlier restore has brought several keys of its lease", () =>
    inWorld({}, async (world) => {
      const restore = await save(world);
      const { lease } = await acquire(world);
      await world.succeed("enam", "PUT", `/keys/attached?lease=${lease}`, { body: "1" });
      await restoreOwnExport(world);
      await restore();
      expect((await acquire(world)).status).toBe(409);
      expect((await world.ask("enam", "GET", "/keys/attached")).status).toBe(404);
    }));

  test("stays held if the values of the locks exceed the limit of uncommitted entries", () =>
    inWorld({}, async (world) => {
      const restore = await save(world);
      const body = "x".repeat(1024 * 1024);
      const paths = Array.from({ length: 8 }, (_, i) => `/locks/${i}?ttl=1h`);
      for (const path of paths) await world.succeed("enam", "POST", path, { body });
      await restore();
      for (const path of paths) expect((await world.ask("enam", "POST", path)).status).toBe(409);
    }));

  test("keeps a long value", () =>
    inWorld({}, async (world) => {
      const restore = await save(world);
      const body = "x".repeat(1024 * 1024);
      for (const key of ["x", "y"])
        await world.succeed("enam", "POST", `/locks/${key}?ttl=1h`, { body });
      await restore();
      for (const key of ["x", "y"])
        expect((await world.succeed("enam", "GET", `/keys/${key}`)).text.length).toBe(body.length);
    }));
});

test.each(["has", "lacks"])("[U1] A write to a lock is refused after a restore that %s it", (how) =>
  inWorld({}, async (world) => {
    const { text: empty } = await world.succeed("enam", "GET", "/export");
    const { lease } = await acquire(world);
    const put = (key: string) =>
      world.ask("enam", "PUT", `/keys/${key}?lease=${lease}`, { body: "1" });
    await put("attached");
    if (how === "has") await restoreOwnExport(world);
    else await world.succeed("enam", "POST", "/import?replace", { body: empty });
    expect(JSON.parse((await put("job")).text).code).toBe("key_locked");
    expect((await put("attached")).status).toBe(how === "has" ? 200 : 201);
  }),
);

test.each(["", "?ttl=1h", "?lease=ID"])(
  "A request for a lock leaves the restored value of job%s",
  (query) =>
    inWorld({}, async (world) => {
      const { lease } = JSON.parse((await world.succeed("enam", "POST", "/leases?ttl=1h")).text);
      await world.succeed("enam", "PUT", `/keys/job${query.replace("ID", lease)}`, {
        body: "data",
      });
      await restoreOwnExport(world);
      await acquire(world);
      expect((await world.succeed("enam", "GET", "/keys/job")).text).toBe("data");
    }),
);
