/** The work of the registry for a request does not grow with the number of namespaces, or grows by pages of 1,000. */
import { expect, test } from "vitest";
import { Deadline } from "../../../src/base/deadline.ts";
import { createApp } from "../../../src/edge/app.ts";
import { register } from "../../../src/edge/namespaces/registry/entries.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { World, type OtherWorker } from "../../world/world.ts";
import { Group } from "../../../src/routing/group.ts";

const names = Array.from({ length: 1100 }, (_, i) => `tenant-${String(i).padStart(4, "0")}`);
const kvPath = "/v1/../client/v4/accounts/any/storage/kv/namespaces";

/** Runs a test in a store in which `names` are registered without having groups. */
function withManyNamespaces(work: (world: World) => Promise<void>): Promise<void> {
  const app = createApp();
  const fetch: OtherWorker["fetch"] = async (request, env, context) => {
    if (!request.url.endsWith("/v1/fill")) return app.fetch(request, env, context);
    const registry = Group.open(env, systemNamespace, { context });
    for (let at = 0; at < names.length; at += 100) {
      const batch = names.slice(at, at + 100);
      await Promise.all(batch.map((name) => register(registry, name, new Deadline(5000))));
    }
    return new Response();
  };
  const worker = { fetch } as OtherWorker;
  const world = new World({ regions: ["enam", "wnam", "weur"], worker });
  return world.run(async () => {
    await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
    await world.succeed("enam", "POST", "/v1/fill");
    await work(world);
  });
}

/** Sends a request. Returns its JSON, and the number of entries that the registry has sent for it. */
async function countEntries(world: World, method: string, path: string) {
  let entries = 0;
  world.observeCalls(({ from, to, response }) => {
    if (from === "weur" && to.startsWith(systemNamespace))
      entries += JSON.stringify(response).split('"ns/tenant-').length - 1;
  });
  const { text } = await world.ask("weur", method, path);
  world.observeCalls(null);
  return { entries, body: JSON.parse(text || "null") };
}

test("Requests for one namespace or one page read no other entries", () =>
  withManyNamespaces(async (world) => {
    for (const [method, path] of [
      ["PUT", "/v1/ns/new"],
      ["GET", "/v1/ns/new"],
      ["DELETE", "/v1/ns/new?confirm=new"],
      ["GET", "/v1/ns/missing/keys/a"],
    ])
      expect((await countEntries(world, method, path)).entries).toBe(0);
    const { entries, body } = await countEntries(world, "GET", "/v1/ns?prefix=tenant-10&limit=20");
    expect(body.namespaces.map(({ name }) => name)).toEqual(names.slice(1000, 1020));
    expect(entries).toBeLessThan(25);
  }));

test("The pages of the Workers KV API share one list until the registry changes", () =>
  withManyNamespaces(async (world) => {
    const read = (page: number) =>
      countEntries(world, "GET", `${kvPath}?order=title&per_page=100&page=${page}`);
    expect((await read(1)).entries).toBeGreaterThanOrEqual(names.length);
    const last = await read(12);
    expect(last.body.result).toMatchObject([{ id: names.at(-1) }]);
    expect(last.entries).toBeLessThan(5);
    // Another isolate makes the changes.
    await world.succeed("enam", "PUT", `${kvPath}/shop`, { body: '{"title":"zoo"}' });
    expect((await read(12)).body.result).toMatchObject([{ id: "shop", title: "zoo" }]);
    await world.succeed("enam", "DELETE", `${kvPath}/shop`);
    expect((await read(12)).body.result_info).toMatchObject({ count: 0, total_count: 1100 });
  }));
