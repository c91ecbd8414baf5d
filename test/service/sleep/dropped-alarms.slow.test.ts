/** The platform drops an alarm after six failed attempts. The next request must replace it, even a read. */
import { afterEach, expect, test, vi } from "vitest";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { inWorld } from "../../world/in-world.ts";
import { findInRows } from "../../world/stored-text.ts";
import { Tenants } from "../../world/tenants.ts";
import type { World } from "../../world/world.ts";

const hourMs = 3_600_000;

afterEach(() => void vi.restoreAllMocks());

const putSecret = (world: World, query = ""): Promise<unknown> =>
  world.succeed("enam", "PUT", `/keys/s${query}`, { body: "a secret" });

const deleteSecret = (world: World): Promise<unknown> => world.succeed("enam", "DELETE", "/keys/s");

const holders = (world: World): string[] =>
  world
    .replicas()
    .filter((object) => findInRows(object, /a secret/g).size > 0)
    .map(({ name }) => name);

/** Drops the alarms of all objects after an outage, and lets three days pass. */
async function dropAlarms(world: World): Promise<void> {
  await world.pause(120_000);
  for (const object of world.objects.values()) object.setAlarm(null);
  world.heal();
  await world.pause(72 * hourMs);
  expect(holders(world)).not.toEqual([]);
}

/** Each leaves a value in storage that only an alarm removes. */
const work: Record<string, (world: World) => Promise<void>> = {
  async "an erasure"(world) {
    await putSecret(world);
    await deleteSecret(world);
  },
  async "an expiry"(world) {
    await putSecret(world, "?ttl=40h");
    await world.pause(30 * hourMs);
  },
  async "the notice to a removed replica"(world) {
    vi.spyOn(console, "log").mockImplementationOnce(() => {});
    await putSecret(world);
    await world.pause(30_000);
    world.strike("3", "dead");
    await world.succeed("enam", "POST", "/cluster/members", { body: '{"replaces":"3"}' });
    await deleteSecret(world);
    await world.pause(30 * hourMs);
  },
};

test.each(Object.keys(work))("A read replaces the dropped alarm for %s", (name) =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await work[name]!(world);
    await dropAlarms(world);
    await world.succeed("enam", "GET", "/keys/a");
    await world.pause(24 * hourMs);
    expect(holders(world)).toEqual([]);
  }),
);

const checkAll = async (store: Tenants): Promise<void> =>
  expect((await store.cli("cluster status --all --deleted")).stderr).toBe("");

const sweeps: Record<string, (store: Tenants) => Promise<unknown>> = {
  "The cron trigger": (store) => store.backUp(),
  "A scrape": (store) => store.scrape(),
  "The status of all namespaces": checkAll,
};

test.each(Object.keys(sweeps))("%s replaces the dropped alarms of five replicas", (name) => {
  vi.spyOn(console, "log").mockImplementation(() => {});
  const regions = ["enam", "wnam", "weur", "eeur", "apac"] as const;
  return new Tenants({ regions, backups: new MemoryBucket().binding }).run([], async (store) => {
    await store.send("PUT", "/keys/s", "a secret");
    await store.send("DELETE", "/keys/s");
    // The next cron event finds the namespace unchanged.
    await store.backUp();
    await dropAlarms(store.world);
    await sweeps[name]!(store);
    await store.world.pause(24 * hourMs);
    expect(holders(store.world)).toEqual([]);
  });
});

test("The status of all namespaces completes a deletion whose alarms were dropped", () =>
  new Tenants().run(["shop"], async (store) => {
    await store.send("PUT", "/keys/s", "a secret");
    await store.world.pause(30_000);
    store.world.strike("3", "dead");
    await store.send("DELETE", "?confirm=shop");
    await dropAlarms(store.world);
    await checkAll(store);
    await store.world.pause(24 * hourMs);
    expect(holders(store.world)).toEqual([]);
    expect((await store.cli("cluster status --all --deleted")).stdout).toMatch(/^Healthy/);
  }));
