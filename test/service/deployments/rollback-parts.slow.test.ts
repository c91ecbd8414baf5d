/** The table `parts` of the previous release is converted, and that release can return at any time. */
import { expect, test } from "vitest";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { expectIntactReplicas } from "./intact.ts";
import { Deployment, minuteMs } from "./releases.ts";

const valueOf = (key: string): string => key.repeat(1_100_000);

async function put(store: Deployment, key: string): Promise<void> {
  expect((await store.ask("PUT", `/keys/${key}`, valueOf(key))).status).toBeLessThan(300);
}

async function expectValues(store: Deployment, keys: string): Promise<void> {
  for (const key of keys)
    expect((await store.ask("GET", `/keys/${key}`)).text === valueOf(key), key).toBe(true);
}

/** Returns the tables with parts of each replica, with "old" for those without a rowid. */
const tablesOf = ({ world }: Deployment): string[] =>
  world.replicas().map(({ disk }) =>
    disk
      .exec<{ name: string; sql: string }>(
        "SELECT name, sql FROM sqlite_master WHERE type = 'table' AND name GLOB 'parts*' ORDER BY name",
      )
      .toArray()
      .map(({ name, sql }) => (sql.includes("WITHOUT ROWID") ? `old ${name}` : name))
      .join(),
  );

const isCopying = (store: Deployment): boolean =>
  tablesOf(store).some(
    (tables, i) =>
      tables === "old parts,parts_incoming" &&
      store.world.replicas()[i]!.disk.exec("SELECT 1 FROM parts_incoming").toArray().length > 0,
  );

test("[V8] The previous release serves large values during and after the conversion of their table", () =>
  new Deployment(previousRelease).run(async (store) => {
    const { world } = store;
    for (const key of "abc") await put(store, key);
    await world.pause(minuteMs);

    store.deploy("present");
    await expectValues(store, "a");
    // A sleeping group sets no alarm for a read.
    await store.ask("POST", "/cluster/leader", JSON.stringify({ replica: "2" }));
    for (let ms = 0; !isCopying(store); ms += 4) {
      expect(ms).toBeLessThan(10_000);
      await world.pause(4);
    }
    store.deploy(previousRelease);
    await put(store, "d");
    await expectValues(store, "abcd");
    await world.pause(minuteMs);
    expect(tablesOf(store)).toEqual(Array(3).fill("old parts"));

    store.deploy("present");
    await put(store, "e");
    await store.ask("POST", "/cluster/leader", JSON.stringify({ replica: "1" }));
    await expectIntactReplicas(store);
    await world.pause(minuteMs);
    expect(tablesOf(store)).toEqual(Array(3).fill("parts"));

    store.deploy(previousRelease);
    await put(store, "f");
    expect((await store.ask("DELETE", "/keys/a")).status).toBeLessThan(300);
    await expectValues(store, "bcdef");
    await expectIntactReplicas(store);
  }));
