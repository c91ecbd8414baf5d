/** `POST …/compact`, from the request to the rows of each replica. */
import { describe, expect, test } from "vitest";
import { replicas } from "../../world/in-world.ts";
import { findInRows } from "../../world/stored-text.ts";
import { World } from "../../world/world.ts";

const secret = "Ada-Lovelace-1815";

interface Compaction {
  readonly index: number;
  readonly done: boolean;
  readonly replicas: readonly { readonly stage: string; readonly storageBytes: number | null }[];
}

/** Runs a test with a namespace whose key `secret` has the secret, beside the key `kept`. */
function withSecret(sleepMs: string, work: (world: World) => Promise<void>): Promise<void> {
  const world = new World({ regions: replicas, vars: { SLEEP_AFTER_MS: sleepMs } });
  return world.run(async () => {
    await world.succeed("weur", "PUT", "/keys/kept", { body: "1" });
    await world.succeed("weur", "PUT", "/keys/secret", { body: secret });
    await world.pause(30_000);
    expect(holders(world)).toEqual(["shop/1", "shop/2", "shop/3"]);
    await work(world);
    expect(world.errors).toEqual([]);
  });
}

/** The replicas that have the secret in a row. */
const holders = (world: World): string[] =>
  world
    .replicas()
    .filter((replica) => findInRows(replica, new RegExp(secret, "g")).size > 0)
    .map(({ name }) => name)
    .toSorted();

async function request(world: World, query = ""): Promise<Compaction> {
  return JSON.parse((await world.succeed("weur", "POST", `/compact${query}`)).text) as Compaction;
}

/** Polls a compaction until it is done, at most 20 times. Returns the stages. */
async function poll(world: World, first: Compaction): Promise<string> {
  let compaction = first;
  for (let count = 0; count < 20 && !compaction.done; count++) {
    await world.pause(500);
    compaction = await request(world, `?index=${first.index}`);
  }
  return compaction.replicas.map(({ stage }) => stage).join(" ");
}

const compact = async (world: World): Promise<string> => poll(world, await request(world));

const deleteSecret = (world: World): Promise<unknown> =>
  world.succeed("weur", "DELETE", "/keys/secret");

async function expectErasure(world: World): Promise<void> {
  expect(await compact(world)).toBe("done done done");
  expect(holders(world)).toEqual([]);
}

describe.each(["0", "1000"])("With SLEEP_AFTER_MS=%s, a compaction", (sleepMs) => {
  test.each([
    ["deleted", "DELETE", {}],
    ["replaced", "PUT", { body: "other" }],
  ])("erases a value that was %s just before", (_, method, init) =>
    withSecret(sleepMs, async (world) => {
      await world.succeed("weur", method, "/keys/secret", init);
      await expectErasure(world);
      for (const id of ["1", "2", "3"]) world.restart(id);
      expect((await world.succeed("enam", "GET", "/keys/kept")).text).toBe("1");
    }),
  );

  test("erases a value after its group was idle, from a new edge", () =>
    withSecret(sleepMs, async (world) => {
      await deleteSecret(world);
      await world.pause(300_000);
      world.forget();
      await expectErasure(world);
    }));

  test("erases a value that has just expired", () =>
    withSecret(sleepMs, async (world) => {
      await world.succeed("weur", "PUT", "/keys/secret?ttl=5", { body: secret });
      await world.pause(5000);
      await expectErasure(world);
    }));

  test("erases a deleted value above 1 MiB after its grace period", () =>
    withSecret(sleepMs, async (world) => {
      await world.succeed("weur", "PUT", "/keys/secret", { body: secret.repeat(70_000) });
      await deleteSecret(world);
      const first = await request(world);
      expect(await poll(world, first)).toBe("downloads downloads downloads");
      await world.pause(300_000);
      expect(await poll(world, first)).toBe("done done done");
      expect(holders(world)).toEqual([]);
    }));

  test("keeps a value in the history, and erases it once the history is turned off", () =>
    withSecret(sleepMs, async (world) => {
      await world.succeed("weur", "PUT", "/history?keep=24h");
      const { headers } = await world.succeed("weur", "GET", "/keys/secret");
      await deleteSecret(world);
      expect(await compact(world)).toBe("done done done");
      const path = `/keys/secret?revision=${headers.get("KV-Revision")}`;
      expect((await world.succeed("weur", "GET", path)).text).toBe(secret);
      await world.succeed("weur", "DELETE", "/history");
      await expectErasure(world);
    }));

  test("erases a deleted namespace, which stays deleted", () =>
    withSecret(sleepMs, async (world) => {
      await world.succeed("weur", "DELETE", "?confirm=shop");
      await world.pause(30_000);
      world.forget();
      await expectErasure(world);
      expect((await world.ask("weur", "GET", "")).status).toBe(404);
    }));

  test.each(["1", "2"])("reaches replica %s through a relay", (id) =>
    withSecret(sleepMs, async (world) => {
      await deleteSecret(world);
      world.links.set(`weur shop/${id}`, "request");
      await expectErasure(world);
    }),
  );

  test.each(["1", "2"])("is done only after the dead replica %s has returned", (id) =>
    withSecret(sleepMs, async (world) => {
      world.strike(id, "dead");
      await deleteSecret(world);
      const first = await request(world);
      const stages = id === "1" ? "unreachable done done" : "done unreachable done";
      expect(await poll(world, first)).toBe(stages);
      expect(holders(world)).toEqual([`shop/${id}`]);
      world.strike(id, null);
      expect(await poll(world, first)).toBe("done done done");
      expect(holders(world)).toEqual([]);
    }),
  );
});

test("A compaction that waits for a grace period sets few alarms", () =>
  withSecret("1000", async (world) => {
    await world.succeed("weur", "PUT", "/keys/secret", { body: secret.repeat(70_000) });
    await deleteSecret(world);
    expect(await compact(world)).toBe("downloads downloads downloads");
    const { alarmsSet } = await world.count(() => world.pause(10_000));
    expect(alarmsSet).toBeLessThan(10);
  }));

test("A second compaction waits for the grace period of a value that was deleted during the first", () =>
  withSecret("1000", async (world) => {
    await world.succeed("weur", "PUT", "/keys/other", { body: "x".repeat(1_100_000) });
    await world.succeed("weur", "PUT", "/keys/secret", { body: secret.repeat(70_000) });
    await world.succeed("weur", "DELETE", "/keys/other");
    await request(world);
    await world.pause(200_000);
    await deleteSecret(world);
    const second = await request(world);
    // Only the first grace period of five minutes is over.
    await world.pause(200_000);
    expect(await poll(world, second)).toBe("downloads downloads downloads");
    await world.pause(200_000);
    expect(await poll(world, second)).toBe("done done done");
    expect(holders(world)).toEqual([]);
  }));

test("A compaction erases history whose time is just over", () =>
  withSecret("1000", async (world) => {
    await world.succeed("weur", "PUT", "/history?keep=24h");
    await deleteSecret(world);
    await world.pause(24.5 * 3_600_000);
    await expectErasure(world);
  }));

test("A compaction erases a stored response that has just expired", () =>
  withSecret("1000", async (world) => {
    const then = ["get", "delete"].map((op) => ({ op, key: "secret" }));
    const headers = { "Idempotency-Key": "once" };
    await world.succeed("weur", "POST", "/txn", { headers, body: JSON.stringify({ then }) });
    await world.pause(24.5 * 3_600_000);
    await expectErasure(world);
  }));

test("A compaction erases an expired stored response behind one that had expired at the last tick", () =>
  withSecret("1000", async (world) => {
    const put = (headers = {}) =>
      world.succeed("weur", "PUT", "/keys/t?ttl=30000", { body: "1", headers });
    await put({ "Idempotency-Key": "first" });
    await world.pause(60_000);
    const then = ["get", "delete"].map((op) => ({ op, key: "secret" }));
    const headers = { "Idempotency-Key": "second" };
    await world.succeed("weur", "POST", "/txn", { headers, body: JSON.stringify({ then }) });
    await world.pause(24 * 3_600_000 - 75_000);
    // The replicas stay in memory, with ticks only until the first record has expired.
    for (let step = 0; step < 25; step++) {
      await (step < 5 ? put() : world.succeed("weur", "GET", "/keys/kept"));
      await world.pause(5000);
    }
    await expectErasure(world);
  }));

test("A compaction leaves no erasure planned", () =>
  withSecret("1000", async (world) => {
    await deleteSecret(world);
    await expectErasure(world);
    await world.succeed("weur", "GET", "/keys/kept");
    await world.pause(30_000);
    expect(world.replicas().map(({ alarmMs }) => alarmMs)).toEqual([null, null, null]);
  }));

test("A compaction does not create a missing namespace", () =>
  withSecret("1000", async (world) => {
    for (const query of ["", "?index=1"]) {
      const { status, text } = await world.ask("weur", "POST", `/v1/ns/other/compact${query}`);
      expect([status, JSON.parse(text).code]).toEqual([404, "namespace_not_found"]);
    }
    expect((await world.ask("weur", "GET", "/v1/ns/other")).status).toBe(404);
  }));

test("A follower that has missed the end of a large value's grace period is not done", () =>
  withSecret("1000", async (world) => {
    await world.succeed("weur", "PUT", "/keys/secret", { body: secret.repeat(70_000) });
    await deleteSecret(world);
    const first = await request(world);
    await world.pause(10_000);
    for (const other of ["1", "3"]) world.cut("2", other);
    await world.pause(600_000);
    await poll(world, first);
    await world.pause(600_000);
    // The CLI waits for the stage `downloads` without a limit.
    expect(await poll(world, first)).toBe("done waiting done");
    expect(holders(world)).toEqual(["shop/2"]);
    world.mend();
    await world.succeed("weur", "PUT", "/keys/kept", { body: "2" });
    await world.pause(60_000);
    expect(await poll(world, { ...first, done: false })).toBe("done done done");
    expect(holders(world)).toEqual([]);
  }));
