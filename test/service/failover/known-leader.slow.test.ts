/** Requests that depend on the leader and the members that their isolate knows. */
import { expect, test, vi } from "vitest";
import { Replica } from "../../../src/replica/replica.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

/** Returns the writes that the edge sends to replicas during `work`. */
async function writesDuring(world: World, work: () => Promise<unknown>) {
  const writes: { to: string; floor: number }[] = [];
  world.observeCalls(({ to, depth, request }) => {
    const requests = (request as { requests?: { floor?: number }[] } | null)?.requests ?? [];
    for (const { floor } of requests)
      if (depth === 2 && floor !== undefined) writes.push({ to, floor });
  });
  await work();
  // A call is observed when it ends.
  await world.pause(10_000);
  world.observeCalls(null);
  return writes;
}

test("A write has a recent floor although only a status has named the leader", () =>
  inWorld({}, async (world) => {
    world.forget();
    await world.succeed("weur", "GET", "/cluster");
    const headers = { "KV-Request-Id": "without-time-floor" };
    const put = () => world.succeed("weur", "PUT", "/keys/a", { body: "2", headers });
    expect(await writesDuring(world, put)).toEqual([{ to: "shop/1", floor: 3 }]);
  }));

test("A write avoids the leader whose call a read has lost", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" }, coldStartMs: 0 }, async (world) => {
    await world.succeed("weur", "POST", "/cluster/leader", { body: '{"replica":"2"}' });
    await world.succeed("weur", "PUT", "/keys/b?ttl=60s", { body: "1" });
    await world.pause(70_000);
    world.strike("2", "dead");
    world.forget();
    // The followers name replica 2, the only one that may remove the expired key. They have elected no other yet.
    void world.ask("weur", "GET", "/keys/b");
    await world.pause(350);
    // The two followers can split their votes several times in a row. If that outlasts the timeout, the client retries.
    const put = async () => {
      const { status } = await world.ask("weur", "PUT", "/keys/a", { body: "2" });
      if (status === 503) await world.succeed("weur", "PUT", "/keys/a", { body: "2" });
      else expect(status).toBe(200);
    };
    expect((await writesDuring(world, put)).map(({ to }) => to)).not.toContain("shop/2");
  }));

test("A new isolate reaches a new member by its name while another member hangs", () =>
  inWorld({}, async (world) => {
    await world.succeed("enam", "POST", "/cluster/members", { body: '{"region":"eeur"}' });
    world.strike("2", "silent");
    world.forget();
    const { text } = await world.succeed(
      "weur",
      "GET",
      "/replicas/4/keys/a?consistency=any&timeout=2000",
    );
    expect(text).toBe("1");
  }));

test("A write succeeds although two deletions in a row have made its floor too old", () =>
  inWorld({ weather: { roundTripMs: () => 4 }, coldStartMs: 0 }, async (world) => {
    const { value: handle } = Object.getOwnPropertyDescriptor(Replica.prototype, "fetch")!;
    let deletions = 0;
    using _ = vi.spyOn(Replica.prototype, "fetch").mockImplementation(async function (call) {
      const isAttempt = (await call.clone().text()).includes("the delayed value");
      if (isAttempt && call.url.endsWith("/client") && deletions++ < 2) {
        await world.succeed("wnam", "DELETE", "?confirm=shop");
        await world.succeed("wnam", "PUT", "");
      }
      return handle.call(this, call);
    });
    const { status } = await world.ask("enam", "PUT", "/keys/a", { body: "the delayed value" });
    expect([status, deletions]).toEqual([201, 3]);
  }));
