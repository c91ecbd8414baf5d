/** Calls that the caller's own runtime refuses say nothing about the replica. */
import { afterEach, expect, test, vi } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { Replica } from "../../../src/replica/replica.ts";
import { inWorld, served } from "../../world/in-world.ts";
import { World } from "../../world/world.ts";

afterEach(() => vi.restoreAllMocks());

async function termsOf(world: World): Promise<number[]> {
  const statuses = await Promise.all(world.replicas().map((object) => world.describe(object)));
  return statuses.map((status) => (status.type === "status" ? status.term : 0));
}

const limit = (world: World, caller: string, ids: readonly string[]): void => {
  for (const id of ids) world.links.set(`${caller} shop/${id}`, "limit");
};

test("[E20] A leader stays one while its runtime refuses its calls for a moment", async () => {
  await inWorld({}, async (world) => {
    limit(world, "shop/1", ["2", "3"]);
    await world.pause(700);
    world.mend();
    await world.pause(10_000);
    expect(await termsOf(world)).toEqual([1, 1, 1]);
  });
});

test("[E20] Followers elect no other leader because their runtime refuses a contact", async () => {
  await inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await world.pause(20_000);
    for (const id of ["2", "3"]) {
      limit(world, `shop/${id}`, ["1"]);
      await world.callObject(`shop/${id}`, "/poke", { method: "POST" });
    }
    await world.pause(500);
    world.mend();
    await world.callObject("shop/1", "/poke", { method: "POST" });
    await world.pause(10_000);
    expect(await termsOf(world)).toEqual([1, 1, 1]);
  });
});

test.each([
  ["knows the leader", "PUT", "/keys/a"],
  ["knows the leader", "GET", "/keys/a"],
  ["knows the leader", "GET", "/keys/a?consistency=any"],
  ["knows the leader", "PUT", "/replicas/1/keys/a"],
  ["is new", "PUT", "/keys/a"],
  ["is new", "GET", "/keys/a"],
])("An edge that %s fails %s %s at once, and names its limit", async (edge, method, path) => {
  await inWorld({}, async (world) => {
    if (edge === "is new") world.forget();
    limit(world, "weur", ["1", "2", "3"]);
    const { ms, text } = await world.ask(
      "weur",
      method,
      path,
      method === "PUT" ? { body: "2" } : {},
    );
    expect(ms).toBe(0);
    expect(JSON.parse(text)).toMatchObject({
      status: 503,
      detail: expect.stringContaining("subrequests"),
    });
    expect(text).not.toContain('"unknown"');
  });
});

test.each(["PUT", "GET"])(
  "An edge still knows its leader after a %s at its limit",
  async (method) => {
    await inWorld({}, async (world) => {
      const put = () => world.succeed("sam", "PUT", "/keys/a", { body: "2" });
      await put();
      limit(world, "sam", ["1", "2", "3"]);
      await world.ask("sam", method, "/keys/a", method === "PUT" ? { body: "2" } : {});
      world.mend();
      expect(served(await put())).toBe("enam/leader/1 after 2");
    });
  },
);

test("A write may have taken effect if the limit is that of its replica", async () => {
  await inWorld({}, async (world) => {
    vi.spyOn(Replica.prototype, "fetch").mockRejectedValue(new Error("Too many subrequests."));
    const { text } = await world.ask("enam", "PUT", "/keys/a", { body: "2" });
    expect(JSON.parse(text)).toMatchObject({ outcome: "unknown" });
  });
});

test("The other writes of a batch succeed if its sender is at its limit", async () => {
  await inWorld({}, async (world) => {
    let refusals = 0;
    world.observeCalls(({ from, request, response }) => {
      const { requests = [] } = (request ?? {}) as { requests?: unknown[] };
      if (from !== "enam" || !(response instanceof Error) || requests.length < 2) return;
      refusals++;
      world.mend();
    });
    const put = () => world.ask("enam", "PUT", "/keys/a", { body: "2" });
    const first = put();
    await world.pause(10);
    limit(world, "enam", ["1"]);
    const responses = await Promise.all([first, put(), put(), put()]);
    expect([refusals, ...responses.map(({ status }) => status)]).toEqual([1, 200, 200, 200, 200]);
  });
});

test.each<[Region[]]>([[["wnam"]], [["wnam", "weur"]]])(
  "Frequent reads at followers in %j build no long chains of calls",
  async (clients) => {
    const world = new World({ regions: ["eeur", "wnam", "weur"] });
    let deepest = 0;
    await world.run(async () => {
      await world.succeed("eeur", "PUT", "/keys/a", { body: "1" });
      await world.pause(3000);
      world.observeCalls(({ depth }) => (deepest = Math.max(deepest, depth)));
      const reads: Promise<unknown>[] = [];
      for (let n = 0; n < 600 * clients.length; n++) {
        const from = clients[n % clients.length]!;
        reads.push(world.succeed(from, "GET", "/keys/a?consistency=bounded&max_staleness=100ms"));
        await world.pause((-Math.log(1 - Math.random()) * 75) / clients.length);
      }
      await Promise.all(reads);
      expect(await termsOf(world)).toEqual([1, 1, 1]);
    });
    // The Workers of an application may be in front of the edge.
    expect(deepest).toBeLessThanOrEqual(12);
  },
);
