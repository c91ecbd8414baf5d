/** Requests through a batcher succeed again after its calls to the leader, or to all replicas, get no response. */
import { describe, expect, test } from "vitest";
import { inWorld, replicas } from "../../world/in-world.ts";
import { World } from "../../world/world.ts";
import type { ClientBatchResult } from "../../../src/protocol/client.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";

/** With election timeouts this short, late writes send no leader checks (discovery/late-writes.ts). */
const shortTimers = { HEARTBEAT_MS: "100", ELECTION_MIN_MS: "400", ELECTION_MAX_MS: "800" };
const timers = { deployed: {}, short: shortTimers };
const weather = { roundTripMs: () => 10, jitter: 0 };

// The requests of a batch end sooner than its call to the leader.
test.each([
  ["PUT", "deployed"],
  ["GET", "deployed"],
  ["PUT", "short"],
  ["GET", "short"],
] as const)(
  "%s succeeds after the leader of a sleeping group hangs, with %s timers",
  (method, name) =>
    inWorld(
      { weather, vars: { ...timers[name], BATCHERS: "on", SLEEP_AFTER_MS: "200" } },
      async (world) => {
        const send = () =>
          world.ask("enam", method, "/keys/a?timeout=1s", method === "PUT" ? { body: "2" } : {});
        // The batcher learns the leader.
        await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
        await world.pause(3000);
        world.strike("1", "silent");
        const endMs = world.agenda.nowMs + 8000;
        let { status } = await send();
        while (status !== 200 && world.agenda.nowMs < endMs)
          ({ status } = await world.pause(100).then(send));
        expect(status).toBe(200);
      },
    ),
);

test.each(["request", "response", "error"] as const)(
  "An edge leaves a batcher that reaches no replica (%s)",
  (fault) =>
    inWorld({ weather, vars: { BATCHERS: "on" } }, async (world) => {
      for (const batcher of world.batchers())
        for (const { name } of world.replicas()) world.links.set(`${batcher.name} ${name}`, fault);
      const put = () => world.ask("enam", "PUT", "/keys/a", { body: "2" });
      const endMs = world.agenda.nowMs + 15_000;
      let { status } = await put();
      while (status !== 200 && world.agenda.nowMs < endMs) ({ status } = await put());
      expect(status).toBe(200);
      expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("2");
    }),
);

test.each([350, 700, 1200])(
  "[N10] A new isolate writes beside a batcher whose calls take %i ms longer",
  (degree) =>
    inWorld({ coldStartMs: 0, vars: { BATCHERS: "on" } }, async (world) => {
      const fault = world.degrade({ region: "enam", kind: "latency", degree, isTwoWay: true });
      for (let n = 0; n < 5; n++) {
        await world.ask("weur", "PUT", "/keys/a", { body: "1" });
        await world.pause(4000);
      }
      await world.pause(15_000);
      await world.succeed("enam", "PUT", "/keys/a?timeout=3s", { body: "2", isolate: 5 });
      expect(fault.hits).toBeGreaterThan(0);
    }),
);

test("[N9] An edge leaves a batcher that reaches the leader only through a relay", () =>
  inWorld({ vars: { BATCHERS: "on" } }, async (world) => {
    const put = () => world.ask("weur", "PUT", "/keys/a", { body: "2" });
    await put();
    world.degrade({ from: "weur", to: "enam", isTwoWay: true, kind: "loss", degree: 1 });
    let relayed = 0;
    world.observeCalls(({ path }) => void (relayed += Number(path === replicaPaths.relay)));
    for (let i = 0; i < 3; i++) await put();
    expect(relayed).toBeGreaterThan(0);
    relayed = 0;
    expect([(await put()).status, relayed]).toEqual([200, 0]);
  }));

test.each(["loss", "lost-responses"] as const)(
  "[F2] A new batcher passes a cut link to the leader within one request (%s)",
  (kind) =>
    inWorld({ weather, vars: { BATCHERS: "on" } }, async (world) => {
      world.degrade({ from: "weur", to: "enam", kind, degree: 1 });
      // The edge reaches no other batcher, and no replica that could relay.
      for (const to of ["wnam", "eeur"] as const)
        world.degrade({ from: "weur", to, callers: "edges", kind, degree: 1 });
      const body = JSON.stringify({ then: [{ op: "increment", key: "a" }] });
      await world.succeed("weur", "POST", "/txn?timeout=2s", { body });
      expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("2");
      expect(await world.describe(world.replica("1"))).toMatchObject({ role: "leader", term: 1 });
    }),
);

test("A write that a batcher returns from a deleted namespace skips a former leader", () =>
  inWorld({ vars: { BATCHERS: "on" } }, async (world) => {
    // This request bypasses the batchers, so the edge knows the leader.
    await world.succeed("weur", "GET", "/cluster/members");
    await world.succeed("wnam", "POST", "/cluster/leader", { body: '{"replica":"2"}' });
    await world.succeed("wnam", "DELETE", "?confirm=shop");
    await world.pause(5000);
    world.strike("1", "dead");
    await world.pause(60_000);
    expect((await world.ask("weur", "PUT", "/keys/a", { body: "2" })).status).toBe(201);
  }));

test("[F2] A batcher keeps a slow call whose write returns values", () =>
  inWorld({ weather, vars: { BATCHERS: "on" } }, async (world) => {
    await world.succeed("weur", "PUT", "/keys/a", { body: "1" });
    world.degrade({ from: "weur", to: "enam", callers: "objects", kind: "latency", degree: 900 });
    let writes = 0;
    world.observeCalls(({ to, request }) => {
      const { requests = [] } = (request ?? {}) as { requests?: { type: string }[] };
      if (to === "shop/1") writes += requests.filter(({ type }) => type === "transaction").length;
    });
    const then = [
      { op: "increment", key: "n" },
      { op: "get", key: "a" },
    ];
    const { text } = await world.succeed("weur", "POST", "/txn", {
      body: JSON.stringify({ then }),
    });
    await world.pause(2000);
    expect([JSON.parse(text).results[1].value, writes]).toEqual(["1", 1]);
  }));

test("[F2] A batcher keeps its call if a relay is hardly faster", () =>
  inWorld({ weather, vars: { BATCHERS: "on" } }, async (world) => {
    await world.succeed("weur", "PUT", "/keys/a", { body: "1" });
    const link = { to: "enam", callers: "objects", kind: "latency" } as const;
    world.degrade({ ...link, from: "weur", degree: 100 });
    world.degrade({ ...link, from: "enam", to: "*", degree: 900 });
    let writes = 0;
    world.observeCalls(({ to, request }) => {
      const { requests = [] } = (request ?? {}) as { requests?: { type: string }[] };
      if (to === "shop/1") writes += requests.filter(({ type }) => type === "put").length;
    });
    await world.succeed("weur", "PUT", "/keys/a", { body: "2" });
    await world.pause(2000);
    expect(writes).toBe(1);
  }));

describe.each([200, 700, 900])("[N10] With cold starts of %i ms", (coldStartMs) => {
  const vars = { BATCHERS: "on", SLEEP_AFTER_MS: "1000" };
  const faults = {
    "the link to the leader's region is cut": (world: World) =>
      void world.degrade({ from: "wnam", to: "enam", isTwoWay: true, kind: "loss", degree: 1 }),
    "the batchers of both regions reach no replica": (world: World) => {
      for (const region of ["wnam", "enam"])
        for (const { name } of world.replicas())
          world.links.set(`shop/batcher-${region}-0 ${name}`, "request");
    },
  };
  const cases = (Object.keys(faults) as (keyof typeof faults)[]).flatMap((fault) =>
    ["GET", "PUT"].map((method) => [method, fault] as const),
  );

  test.each(cases)("a sleeping namespace serves a %s while %s", (method, fault) => {
    const world = new World({ regions: replicas, seed: 5, coldStartMs, vars });
    return world.run(async () => {
      await world.succeed("weur", "PUT", "/keys/a", { body: "1" });
      await world.pause(30_000);
      faults[fault](world);
      const init = method === "PUT" ? { body: "2" } : {};
      expect((await world.ask("wnam", method, "/keys/a", init)).status).toBe(200);
    });
  });
});

test("[N10] A put succeeds within 2 s although the batchers of both regions reach no replica", () =>
  inWorld({ vars: { BATCHERS: "on" } }, async (world) => {
    for (let i = 0; i < 3; i++) await world.succeed("wnam", "PUT", "/keys/a", { body: "1" });
    for (const region of ["wnam", "enam"])
      for (const { name } of world.replicas())
        world.links.set(`shop/batcher-${region}-0 ${name}`, "request");
    expect((await world.ask("wnam", "PUT", "/keys/a?timeout=2s", { body: "2" })).status).toBe(200);
  }));

test("[N10] A distant put creates a store although each cold start takes 950 ms", () => {
  const vars = { BATCHERS: "on", SLEEP_AFTER_MS: "1000" };
  const world = new World({ regions: replicas, coldStartMs: 950, vars });
  return world.run(async () => {
    const senders = new Set<string>();
    world.observeCalls(({ from }) => void senders.add(from));
    expect((await world.ask("apac", "PUT", "/keys/a", { body: "1" })).status).toBe(201);
    // A batcher starts no registry beside the replicas, so the edge must call them itself.
    expect([...senders].filter((from) => from.includes("batcher"))).toEqual([]);
  });
});

test("[N5] A get succeeds if each call from its region takes 3.8 s", () =>
  inWorld({ coldStartMs: 0, vars: { BATCHERS: "on" } }, async (world) => {
    await world.succeed("oc", "GET", "/keys/a");
    await world.pause(1000);
    for (const to of [...replicas, "apac-se"] as const)
      world.degrade({ from: "oc", to, kind: "latency", degree: 3800 });
    expect((await world.ask("oc", "GET", "/keys/a")).status).toBe(200);
  }));

test("[N4] The edge creates a namespace at once that its batcher has found missing", () =>
  inWorld({ vars: { BATCHERS: "on" } }, async (world) => {
    const results: string[] = [];
    world.observeCalls(({ from, to, path, response }) => {
      if (from !== "oc" || !/^fresh\/\d/.test(to) || path !== replicaPaths.client) return;
      results.push(...(response as ClientBatchResult).results.map(({ type }) => type));
    });
    const body = JSON.stringify({ then: [{ op: "increment", key: "n" }] });
    await world.succeed("oc", "POST", "/v1/ns/fresh/txn", { body });
    expect(results).toEqual(["transaction"]);
  }));

/** Replaces the three voters with consecutive ids. */
async function replaceVoters(world: World, firstId: number): Promise<void> {
  for (const [i, region] of ["enam", "wnam", "weur"].entries()) {
    const body = JSON.stringify({ region, replaces: String(firstId + i) });
    await world.succeed("enam", "POST", "/cluster/members", { body });
    await world.pause(20_000);
  }
}

test("An edge gives a new batcher no outdated voters", () =>
  inWorld({ vars: { BATCHERS: "on" } }, async (world) => {
    await replaceVoters(world, 1);
    await world.succeed("oc", "GET", "/cluster/members");
    await replaceVoters(world, 4);
    await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
    for (const id of ["4", "5", "6"]) world.strike(id, "silent");
    expect((await world.ask("oc", "GET", "/keys/a?timeout=2s")).text).toBe("1");
  }));

test.each(["PUT", "GET"])(
  "A new batcher takes the voters of a moved group from its edge (%s)",
  (method) =>
    inWorld({ vars: { BATCHERS: "on" } }, async (world) => {
      await replaceVoters(world, 1);
      await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
      // This request bypasses the batchers, so the edge knows the voters.
      await world.succeed("oc", "GET", "/cluster/members");
      const called = new Set<string>();
      world.observeCalls(({ from, to }) => void (from.includes("batcher-oc") && called.add(to)));
      await world.succeed("oc", method, "/keys/a", method === "PUT" ? { body: "2" } : {});
      expect(called.size).toBeGreaterThan(0);
      expect([...called].filter((name) => /\/[123]$/.test(name))).toEqual([]);
    }),
);
