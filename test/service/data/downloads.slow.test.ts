import { expect, test } from "vitest";
import type { ClientBatchResult } from "../../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { inWorld, trips } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const partBytes = 512 * 1024;

/** Stores a value whose parts differ. Also returns the number of parts in each later call for them. */
async function putParts(world: World, count: number) {
  const value = Array.from({ length: count }, (_, i) => String(i % 10).repeat(partBytes)).join("");
  await world.succeed("enam", "PUT", "/keys/large", { body: value });
  await world.pause(1000);
  await world.succeed("sam", "GET", "/keys/a");
  const calls: number[] = [];
  world.observeCalls(({ request }) => {
    const requests = (request as { requests?: { type: string }[] } | null)?.requests;
    if (requests?.[0]?.type === "part") calls.push(requests.length);
  });
  return { value, calls };
}

/** Takes parts from a download, with a pause after each. */
async function take(world: World, reader: ReadableStreamDefaultReader, count: number, pauseMs = 0) {
  let text = "";
  for (let i = 0; i < count; i++) {
    text += new TextDecoder().decode((await reader.read()).value);
    await world.pause(pauseMs);
  }
  return text;
}

const open = async (world: World) =>
  (await world.fetch("sam", "GET", "/keys/large")).body!.getReader();

test("Downloads and exports read four parts in one round trip", () =>
  inWorld({}, async (world) => {
    const { value, calls } = await putParts(world, 9);
    const download = await world.succeed("sam", "GET", "/keys/large");
    expect([download.text === value, trips(download)]).toEqual([true, 4]);
    const { text } = await world.succeed("sam", "GET", "/export");
    expect(text.includes(btoa(value))).toBe(true);
    expect(calls).toEqual([1, 4, 4, 1, 4, 4]);
  }));

test("A slow reader gets single parts, and one that stalls keeps none", () =>
  inWorld({}, async (world) => {
    const { value, calls } = await putParts(world, 7);
    await take(world, await open(world), 7, 2000);
    // The buffer of the stream takes the first part at once.
    expect(calls.splice(0)).toEqual([1, 4, 1, 1]);
    const reader = await open(world);
    const first = await take(world, reader, 2);
    await world.pause(11_000);
    expect(first + (await take(world, reader, 5)) === value).toBe(true);
    expect(calls).toEqual([1, 4, 1, 3]);
  }));

test("Four downloads of an isolate read ahead, and a cancelled one makes room", () =>
  inWorld({}, async (world) => {
    const { calls } = await putParts(world, 6);
    const readers = await Promise.all(Array.from({ length: 6 }, () => open(world)));
    await Promise.all(readers.map((reader) => take(world, reader, 2)));
    expect(calls.filter((count) => count > 1)).toEqual([4, 4, 4, 4]);
    await Promise.all(readers.map((reader) => reader.cancel()));
    await world.pause(1000);
    calls.length = 0;
    await world.succeed("sam", "GET", "/keys/large");
    expect(calls).toEqual([1, 4, 1]);
  }));

test("A download continues at the only replica after its link has become slow", () =>
  inWorld({}, async (world) => {
    const { value } = await putParts(world, 5);
    const response = await world.fetch("sam", "GET", "/keys/large");
    await world.pause(200);
    world.setRate("enam", "sam", 300_000);
    for (const id of ["2", "3"]) world.strike(id, "dead");
    expect((await response.text()) === value).toBe(true);
  }));

test("A large download continues at a new member if the first replicas are gone", async () => {
  await inWorld({}, async (world) => {
    const body = "x".repeat(3 * 2 ** 20);
    for (const [id, region] of [
      ["2", "wnam"],
      ["3", "weur"],
    ]) {
      const change = JSON.stringify({ region, replaces: id });
      await world.succeed("enam", "POST", "/cluster/members", { body: change });
      await world.pause(20_000);
    }
    await world.succeed("enam", "PUT", "/keys/large", { body });
    await world.pause(2000);
    const response = await world.fetch("enam", "GET", "/keys/large");
    world.strike("1", "dead");
    expect((await response.text()).length).toBe(body.length);
  });
});

test("The page of a missing namespace is served while the other replicas are down", async () => {
  await inWorld({}, async (world) => {
    const send = async (request: object, flags = {}) => {
      const init = {
        method: "POST",
        body: toBytes({ version: 2, requests: [request], edgeBootstraps: true, ...flags }),
      };
      const response = await world.callObject("other/1", replicaPaths.client, init);
      return fromBytes<ClientBatchResult>(await response.arrayBuffer()).results[0]!;
    };
    const { view } = (await send({ type: "openView" }, { isMissing: true })) as { view: string };
    for (const region of ["wnam", "weur"] as const) world.strikeRegion(region, "dead");
    await world.pause(2000);
    const page = await send({ type: "page", view, range: { from: "", to: null }, values: true });
    expect(page).toMatchObject({ type: "page", items: [] });
  });
});
