/** Within its window, an idempotency key is never taken for new: not with other permissions, and not after its result was dropped. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import { findInRows } from "../../world/stored-text.ts";
import type { World } from "../../world/world.ts";
import { Deployment } from "../deployments/releases.ts";

beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

const hourMs = 3_600_000;
const small = { STORAGE_BYTES: "1000000", LOG_BYTES: "65536" };
const otherPermissions = "409 retry_with_other_permissions unknown";
const forgotten = "409 result_forgotten unknown";

const inStore = (work: (world: World) => Promise<void>, vars = {}): Promise<void> =>
  withAccessControl(work, { vars: { SLEEP_AFTER_MS: "1000", ...vars } });

const payment = (key = "balance", by = 100): string =>
  JSON.stringify({ then: [{ op: "increment", key, by }] });

/** Returns "executed", "replayed" or the error. */
async function send(
  world: World,
  token: string,
  name: string,
  body = payment(),
  [method, path] = ["POST", "/txn"],
): Promise<string> {
  const headers = { ...bearer(token).headers, "Idempotency-Key": name };
  const response = await world.ask("enam", method, path, { headers, body });
  if (response.status < 300)
    return response.headers.has("Idempotency-Replayed") ? "replayed" : "executed";
  const { code, outcome } = JSON.parse(response.text);
  return `${response.status} ${code} ${outcome}`;
}

const asRoot = async (world: World, method: string, path: string, body?: string): Promise<string> =>
  (await world.succeed("enam", method, path, { ...bearer(rootToken), ...(body && { body }) })).text;

const balanceOf = (world: World): Promise<string> => asRoot(world, "GET", "/keys/balance");

const tokenFor = async (world: World, ...prefixes: string[]): Promise<string> =>
  (await createToken(world, { can: ["read", "write"], prefixes, ttl: "7d" })).token;

const moveLeader = (world: World, replica: string): Promise<string> =>
  asRoot(world, "POST", "/cluster/leader", JSON.stringify({ replica }));

/** The records of 700 such keys exceed half of a small storage. */
const longName = (i: number): string => String(i).padEnd(255, "-");

/** Sends other payments, 50 at a time, and returns their different results. */
async function payOthers(world: World, count = 700, first = 0): Promise<string[]> {
  const results: string[] = [];
  for (let from = first; from < first + count; from += 50) {
    const names = Array.from({ length: 50 }, (_, i) => longName(from + i));
    const sent = names.map((name) => send(world, rootToken, name, payment("other")));
    results.push(...(await Promise.all(sent)));
  }
  return [...new Set(results)];
}

const storedUses = (world: World): number[] =>
  world.replicas().map((replica) => findInRows(replica, /u\/\w+\/[0-9a-f]{16}/g).size);

async function expectAgreement(world: World): Promise<void> {
  await asRoot(world, "PUT", "/keys/a", "2");
  await world.pause(15_000);
  const { replicas } = JSON.parse(await asRoot(world, "GET", "/cluster"));
  const [hash, ...others] = replicas.map(({ stateHash }: { stateHash: string }) => stateHash);
  expect(others).toEqual([hash, hash]);
}

describe("A retry with other permissions", () => {
  test("[Y2] is refused for 24 hours, while the first permissions get the response", () =>
    inStore(async (world) => {
      const first = await tokenFor(world, "balance");
      const others = [await tokenFor(world, "balance", "orders/"), rootToken];
      expect(await send(world, first, "payment")).toBe("executed");
      await world.pause(23.9 * hourMs);
      for (const token of others)
        expect(await send(world, token, "payment")).toBe(otherPermissions);
      expect(await send(world, first, "payment")).toBe("replayed");
      expect(await balanceOf(world)).toBe("100");
      await world.pause(0.2 * hourMs);
      expect(await send(world, rootToken, "payment")).toBe("executed");
      expect(await send(world, first, "payment")).toBe(otherPermissions);
    }));

  test("is refused if its JSON has another spelling", () =>
    inStore(async (world) => {
      await send(world, rootToken, "payment");
      const reordered =
        '{ "if": [], "then": [{ "by": 100, "key": "balance", "op": "increment" }] }';
      expect(await send(world, await tokenFor(world, ""), "payment", reordered)).toBe(
        otherPermissions,
      );
    }));

  test.each([
    ["PUT", "/keys/a"],
    ["DELETE", "/keys/a"],
    ["DELETE", "/keys?prefix=a"],
    ["POST", "/leases?ttl=60"],
  ])("is refused for %s %s", (...request) =>
    inStore(async (world) => {
      expect(await send(world, await tokenFor(world, ""), "once", "", request)).toBe("executed");
      expect(await send(world, rootToken, "once", "", request)).toBe(otherPermissions);
    }),
  );

  test.each([0, 5, 20])("is refused %i ms after the first attempt was sent", (delayMs) =>
    inStore(async (world) => {
      const tokens = [await tokenFor(world, "balance"), await tokenFor(world, "")];
      for (const token of tokens) await world.ask("enam", "GET", "/keys/balance", bearer(token));
      const sent = tokens.map((token, i) =>
        world.pause(i * delayMs).then(() => send(world, token, "payment")),
      );
      expect((await Promise.all(sent)).toSorted()).toEqual([otherPermissions, "executed"]);
      expect(await balanceOf(world)).toBe("100");
    }),
  );

  test("is refused after the leader has died", () =>
    inStore(async (world) => {
      const token = await tokenFor(world, "balance");
      await send(world, token, "payment");
      world.replica("1").strike("dead");
      expect(await send(world, rootToken, "payment")).toBe(otherPermissions);
      expect(await balanceOf(world)).toBe("100");
    }));

  test("is applied once more if a restore has undone the write", () =>
    inStore(async (world) => {
      const token = await tokenFor(world, "balance");
      await send(world, token, "kept");
      const exported = await asRoot(world, "GET", "/export");
      await send(world, token, "undone");
      await asRoot(world, "POST", "/import?replace", exported);
      expect(await send(world, rootToken, "kept")).toBe(otherPermissions);
      expect(await send(world, rootToken, "undone")).toBe("executed");
      expect(await send(world, token, "undone")).toBe(otherPermissions);
      expect(await balanceOf(world)).toBe("200");
    }));

  test("is a new write after a deletion of the namespace", () =>
    inStore(async (world) => {
      await send(world, await tokenFor(world, "balance"), "payment");
      await asRoot(world, "DELETE", "/v1/ns/shop?confirm=shop");
      await asRoot(world, "PUT", "/v1/ns/shop");
      expect(await send(world, rootToken, "payment")).toBe("executed");
    }));
});

test("Users who share an idempotency key keep their own writes and retries", () =>
  inStore(async (world) => {
    const users = [];
    for (const by of [1, 2, 3]) {
      const [token, body] = [await tokenFor(world, `${by}/`, "balance"), payment("balance", by)];
      users.push({ token, body });
      expect(await send(world, token, "order-1", body)).toBe("executed");
    }
    for (const { token, body } of users) {
      expect(await send(world, token, "order-1", body)).toBe("replayed");
      expect(await send(world, rootToken, "order-1", body)).toBe(otherPermissions);
    }
    await payOthers(world);
    for (const { token } of users) expect(await send(world, token, "order-1")).toBe(forgotten);
    expect(await send(world, rootToken, "order-1")).toBe("executed");
    expect(await balanceOf(world)).toBe("106");
  }, small));

test("A caller with other permissions competes for a lock under the same idempotency key", () =>
  inStore(async (world) => {
    const lock: [string, string] = ["POST", "/locks/job?ttl=60"];
    expect(await send(world, rootToken, "cron", "", lock)).toBe("executed");
    const token = await tokenFor(world, "job");
    expect(await send(world, token, "cron", "", lock)).toBe("409 lock_held not_applied");
  }));

describe("A retry whose result was dropped", () => {
  test("[Y1] is refused, also by a new member that has received a snapshot", () =>
    inStore(async (world) => {
      await send(world, rootToken, "payment");
      expect(await payOthers(world)).toEqual(["executed"]);
      expect(await send(world, rootToken, "payment")).toBe(forgotten);
      await asRoot(world, "POST", "/cluster/members", '{"region":"enam","replaces":"3"}');
      await world.pause(30_000);
      await moveLeader(world, "4");
      expect(await send(world, rootToken, "payment")).toBe(forgotten);
      expect(await send(world, await tokenFor(world, ""), "payment")).toBe(otherPermissions);
      expect(await balanceOf(world)).toBe("100");
      await expectAgreement(world);
    }, small));

  test("[Y3] is refused if the writes directly before it drop the result", () =>
    inStore(async (world) => {
      const retry = (i: number) => send(world, rootToken, longName(i), payment("other"));
      await payOthers(world);
      let oldest = 0;
      while ((await retry(oldest)) === forgotten) oldest += 10;
      const others = payOthers(world, 50, 700);
      expect([await retry(oldest), await others]).toEqual([forgotten, ["executed"]]);
      expect(await asRoot(world, "GET", "/keys/other")).toBe("75000");
    }, small));

  test("is a new write after IDEMPOTENCY_WINDOW", () =>
    inStore(
      async (world) => {
        await send(world, rootToken, "payment");
        await payOthers(world);
        await world.pause(0.9 * hourMs);
        expect(await send(world, rootToken, "payment")).toBe(forgotten);
        await world.pause(0.1 * hourMs);
        expect(await send(world, rootToken, "payment")).toBe("executed");
      },
      { ...small, IDEMPOTENCY_WINDOW: "1h" },
    ));
});

test("A storage that is full of keys refuses only new ones, until the window is shortened", () =>
  inStore(async (world) => {
    await asRoot(world, "PUT", "/keys/other", "0");
    await send(world, rootToken, "payment", payment("new", 1));
    await asRoot(world, "DELETE", "/keys/new");
    for (let i = 0; i < 11; i++) await asRoot(world, "PUT", `/keys/big${i}`, "x".repeat(50_000));
    let count = 0;
    while ((await payOthers(world, 50, count)).join() === "executed" && count < 6000) count += 50;
    await world.pause(120_000);
    expect(await send(world, rootToken, "next")).toBe("507 storage_full not_applied");
    expect(await send(world, rootToken, "next", payment("other"))).toBe(
      "507 storage_full not_applied",
    );
    expect(await send(world, rootToken, "payment", payment("new", 1))).toBe(forgotten);
    await asRoot(world, "DELETE", "/keys/a");
    world.deploy({ IDEMPOTENCY_WINDOW: "1m" });
    await send(world, rootToken, "probe");
    await world.pause(10_000);
    expect(await send(world, rootToken, "next")).toBe("executed");
  }, small));

test("An idle namespace erases the uses of its keys", () =>
  inStore(async (world) => {
    await payOthers(world, 300);
    await world.pause(2 * hourMs);
    expect(Math.min(...storedUses(world))).toBeGreaterThan(0);
    await world.pause(52 * hourMs);
    expect(storedUses(world)).toEqual([0, 0, 0]);
  }));

describe("With the previous release", () => {
  const inDeployment = (work: (store: Deployment, token: string) => Promise<void>) =>
    new Deployment("present", small).run(
      async (store) => {
        const token = await tokenFor(store.world, "balance");
        await send(store.world, token, "payment");
        await work(store, token);
      },
      (options, run) => withAccessControl(run, options),
    );

  test("its Worker refuses the retry too, and its follower takes a snapshot and agrees", () =>
    inDeployment(async (store, token) => {
      const { world } = store;
      store.deploy(previousRelease, (name) => (name === "shop/4" ? previousRelease : "present"));
      await payOthers(world);
      expect(await send(world, token, "payment")).toBe(forgotten);
      await asRoot(world, "POST", "/cluster/members", '{"region":"enam","replaces":"3"}');
      await world.pause(30_000);
      await expectAgreement(world);
    }));

  test("its leader logs the keys of new Workers, which the next leader knows", () =>
    inDeployment(async (store, token) => {
      const { world } = store;
      store.deploy("present", (name) => (name === "shop/1" ? previousRelease : "present"));
      await moveLeader(world, "1");
      expect(await send(world, token, "payment")).toBe("replayed");
      expect(await send(world, token, "second")).toBe("executed");
      await moveLeader(world, "2");
      expect(await send(world, rootToken, "second")).toBe(otherPermissions);
      await expectAgreement(world);
    }));

  test("a rollback keeps the keys, and erases the expired uses", () =>
    inDeployment(async (store, token) => {
      const { world } = store;
      await payOthers(world, 100);
      await asRoot(world, "POST", "/compact");
      store.deploy(previousRelease);
      expect(await send(world, token, "payment")).toBe("replayed");
      expect(Math.min(...storedUses(world))).toBeGreaterThan(0);
      await world.pause(60 * hourMs);
      await expectAgreement(world);
      expect(storedUses(world)).toEqual([0, 0, 0]);
    }));

  test("a Worker of release 0.13 does not report a forgotten write as not applied", () =>
    inDeployment(async (store, token) => {
      store.deploy("0.13", () => "present");
      await payOthers(store.world);
      expect(await send(store.world, token, "payment")).toBe("409 retry_after_restore unknown");
    }));
});
