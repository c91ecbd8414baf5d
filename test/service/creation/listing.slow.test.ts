/** A namespace that takes writes is listed, and so gets scheduled backups. */
import { expect, test } from "vitest";
import { toBytes } from "../../../src/protocol/codec.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

/** A deletion from `enam` fits between two steps of a request from `oc`. */
const roundTripMs = (a: string, b: string) => (a === b ? 0 : [a, b].includes("oc") ? 400 : 10);

const inStore = (work: (world: World) => Promise<void>) =>
  inWorld({ weather: { roundTripMs, jitter: 0 }, vars: { SLEEP_AFTER_MS: "1000" } }, work);

const remove = async (world: World) => (await world.ask("enam", "DELETE", "?confirm=shop")).status;

const isListed = async (world: World) =>
  (await world.succeed("enam", "GET", "/v1/ns")).text.includes("shop");

function strike(world: World, namespace: string, fault: "dead" | null): void {
  for (const each of world.replicas(namespace)) each.strike(fault);
}

/** Resolves at the next call that contains `text`. */
const callWith = (world: World, text: string) =>
  new Promise<void>((resolve) =>
    world.observeCalls(({ request }) => {
      if (Buffer.from(toBytes(request)).includes(text)) resolve();
    }),
  );

/** Deletes `shop`, but leaves the registry as it is. */
async function removeHalfway(world: World): Promise<void> {
  void callWith(world, "deleteNamespace").then(() => strike(world, systemNamespace, "dead"));
  expect(await remove(world)).toBe(503);
  strike(world, systemNamespace, null);
  await world.pause(5000);
}

test.each([
  ["/keys/a", "a complete", remove],
  ["", "a complete", remove],
  ["/keys/a", "an interrupted", removeHalfway],
])("PUT shop%s stays listed after the retry of %s deletion and a long outage", (path, _, first) =>
  inStore(async (world) => {
    await first(world);
    await world.pause(500);
    const creating = world.ask("oc", "PUT", path);
    await callWith(world, "ns/shop");
    // A creation first records an interrupted deletion.
    if (first === removeHalfway) await world.pause(200).then(() => callWith(world, "deleted/shop"));
    await world.pause(40);
    const [status] = await Promise.all([remove(world), callWith(world, "createNamespace")]);
    expect(status).toBe(404);
    strike(world, systemNamespace, "dead");
    expect((await creating).text).toContain("was created");
    await world.pause(120_000);
    await world.succeed("oc", "PUT", "/keys/a", { body: "1" });
    strike(world, systemNamespace, null);
    expect(await isListed(world)).toBe(true);
  }),
);

test("A deletion unlists a namespace whose creation has lacked only its last step", () =>
  inStore(async (world) => {
    await remove(world);
    void callWith(world, "createNamespace").then(() => strike(world, systemNamespace, "dead"));
    expect((await world.ask("enam", "PUT", "/keys/a")).status).toBe(503);
    strike(world, systemNamespace, null);
    expect([await remove(world), await isListed(world)]).toEqual([204, false]);
  }));

test("A deletion unlists a deleted name a minute after its creation has failed", () =>
  inStore(async (world) => {
    await remove(world);
    // The deletion's last call to the registry can outlast its response.
    await world.pause(500);
    void callWith(world, "ns/shop").then(() => strike(world, "shop", "dead"));
    expect((await world.ask("enam", "PUT", "/keys/a")).status).toBe(503);
    strike(world, "shop", null);
    expect([await remove(world), await isListed(world)]).toEqual([404, true]);
    await world.pause(60_000);
    expect([await remove(world), await isListed(world)]).toEqual([404, false]);
  }));

/** Sends a put to a deleted namespace, which others create and delete again after the put's registration. */
async function overtakenPut(world: World, query = "") {
  await remove(world);
  await world.pause(500);
  const creating = world.ask("oc", "PUT", `/keys/a${query}`);
  await callWith(world, "ns/shop");
  await world.succeed("enam", "PUT", "/keys/b");
  expect(await remove(world)).toBe(204);
  return { creating };
}

test.each([
  [systemNamespace, "was created"],
  ["shop", "may have been created"],
])("An overtaken creation is listed after a short outage of %s", (down, effect) =>
  inStore(async (world) => {
    const { creating } = await overtakenPut(world);
    // The leader refuses the first attempt, which is older than the deletion.
    await callWith(world, "createNamespace");
    await world.pause(300);
    await callWith(world, "createNamespace");
    strike(world, down, "dead");
    expect((await creating).text).toContain(effect);
    await world.pause(10_000);
    strike(world, down, null);
    await world.pause(10_000);
    // Without its time of creation, the new owner could read the old owner's backups.
    const { created } = JSON.parse((await world.succeed("enam", "GET", "")).text);
    expect([await isListed(world), typeof created]).toEqual([true, "number"]);
  }),
);

test("An overtaken creation that has certainly failed does not list the deleted name", () =>
  inStore(async (world) => {
    const { creating } = await overtakenPut(world, "?timeout=1800");
    expect((await creating).text).toContain("added to the list of namespaces; nothing else");
    await world.pause(10_000);
    expect(await isListed(world)).toBe(false);
  }));

test("The late listing of a failed creation does not outlast a deletion", () =>
  inStore(async (world) => {
    await remove(world);
    void callWith(world, "createNamespace").then(() => strike(world, systemNamespace, "dead"));
    expect((await world.ask("oc", "PUT", "/keys/a")).status).toBe(503);
    await world.pause(2000);
    strike(world, systemNamespace, null);
    expect(await remove(world)).toBe(204);
    await world.pause(90_000);
    expect(await isListed(world)).toBe(false);
  }));

test("The late listing changes an existing entry, so that a delayed deletion cannot remove it", () =>
  inStore(async (world) => {
    const revision = async () =>
      (await world.describe(world.replica("1", systemNamespace))).revision;
    await remove(world);
    await world.pause(2000);
    const before = await revision();
    void callWith(world, "createNamespace").then(() => strike(world, systemNamespace, "dead"));
    expect((await world.ask("enam", "PUT", "/keys/a")).status).toBe(503);
    strike(world, systemNamespace, null);
    await world.pause(10_000);
    // The first registration, and the late one.
    expect(await revision()).toBe(before + 2);
  }));
