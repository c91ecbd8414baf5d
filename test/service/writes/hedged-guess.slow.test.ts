/** Guesses that other requests overtake. */
import { afterEach, expect, test, vi } from "vitest";
import { fromBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { inWorld, replicas } from "../../world/in-world.ts";
import { Network } from "../../world/network.ts";
import { World } from "../../world/world.ts";

afterEach(() => void vi.restoreAllMocks());

const { call } = Object.getOwnPropertyDescriptors(Network.prototype);

test("[O6] The result of an empty replica does not count once the guess has a hedge", async () => {
  const world = new World({ regions: replicas });
  await world.run(async () => {
    await world.succeed("apac", "PUT", "/v1/ns/other/keys/a", { body: "1" });
    const hedged = Promise.withResolvers<void>();
    let attempts = 0;
    vi.spyOn(Network.prototype, "call").mockImplementation(async function (this: Network, ...args) {
      const { body } = args[4];
      const batch =
        body instanceof Uint8Array ? fromBytes<{ requests?: { type: string }[] }>(body) : {};
      const attempt = batch.requests?.[0]?.type === "delete" ? ++attempts : 0;
      if (attempt > 1) hedged.resolve();
      const response = await call.value!.apply(this, args);
      if (attempt === 1) await hedged.promise.then(() => world.pause(50));
      return response;
    });
    const deleting = world.ask("apac", "DELETE", "/keys/k");
    await world.succeed("apac", "PUT", "/keys/k", { body: "v" });
    const { headers } = await deleting;
    await world.pause(5000);
    const { status } = await world.ask("enam", "GET", "/keys/k");
    expect([headers.get("KV-Deleted"), status]).toEqual(["1", 404]);
  });
});

test("[O2] A lost guess is retried although writes with ticks have overtaken it", async () => {
  await inWorld({}, async (world) => {
    await world.succeed("wnam", "DELETE", "/v1/ns/shop?confirm=shop");
    await world.succeed("wnam", "PUT", "/keys/a");
    world.strikeRegion("enam", "dead");
    await world.pause(10_000);
    const statuses: Promise<number>[] = [];
    for (let n = 1; n <= 120; n++) {
      void world.ask("wnam", "PUT", "/keys/b?ttl=1h");
      await world.pause(100);
      if (n % 10 === 0)
        statuses.push(world.ask("apac", "PUT", `/keys/${n}`, { isolate: n }).then((r) => r.status));
    }
    expect(await Promise.all(statuses)).toEqual(Array(12).fill(201));
  });
});

test.each(["loss", "lost-responses"] as const)(
  "[W2] A question that fails after its guess was refused begins no search beside the hedges (%s)",
  async (kind) => {
    const regions = ["enam", "wnam", "weur", "eeur", "apac-se"] as const;
    const world = new World({ regions, vars: { SLEEP_AFTER_MS: "1000" } });
    await world.run(async () => {
      const body = JSON.stringify({ regions: regions.toReversed() });
      await world.succeed("enam", "PUT", "", { body });
      await world.succeed("enam", "PUT", "/keys/a");
      await world.pause(60_000);
      // The guess goes to the voter in apac-se, which names the leader in weur. The question goes to that leader.
      await world.succeed("enam", "POST", "/cluster/leader", { body: '{"replica":"500"}' });
      await world.pause(1000);
      world.degrade({ from: "apac-se", to: "weur", kind, degree: 1 });
      // An active group with all its replicas in memory.
      for (let i = 0; i < 3; i++) {
        await world.pause(400);
        await world.succeed("enam", "PUT", "/keys/b");
      }
      // Only a search checks the entry replicas, which are no members.
      let searchCalls = 0;
      world.observeCalls(({ to, path }) => {
        if (path === replicaPaths.checkLeader && /^shop\/\d$/.test(to)) searchCalls++;
      });
      const { status } = await world.ask("apac-se", "PUT", "/keys/a");
      expect({ status, searchCalls }).toEqual({ status: 200, searchCalls: 0 });
    });
  },
);
