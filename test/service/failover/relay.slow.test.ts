/** An edge that cannot reach a healthy leader, but reaches a follower. */
import { describe, expect, test, vi } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { relayBusyStatus } from "../../../src/protocol/relay.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { contactTimeoutMs, hedgePauseMs, tripMs, writeMs } from "../../world/durations.ts";
import { inWorld } from "../../world/in-world.ts";
import { type LinkFault, Network } from "../../world/network.ts";
import { World, type WorldOptions } from "../../world/world.ts";

function cutOff(
  fault: LinkFault,
  sleepMs: string,
  work: (world: World) => Promise<void>,
  more: Partial<WorldOptions> = {},
): Promise<void> {
  const regions = ["enam", "wnam", "weur"] as const;
  const world = new World({ regions, vars: { SLEEP_AFTER_MS: sleepMs }, ...more });
  return world.run(async () => {
    for (const from of ["enam", "eeur"] as const)
      await world.succeed(from, "PUT", "/keys/n", { body: "0" });
    await world.pause(30_000);
    world.links.set("eeur shop/1", fault);
    await work(world);
  });
}

/** A late request: a leader check at the nearest follower, a direct hedge, and a hedge through that follower. */
const relayedHedgeMs =
  contactTimeoutMs + hedgePauseMs + 2 * tripMs("eeur", "weur") + writeMs("weur", "enam", "wnam");

const increment = (world: World) =>
  world.succeed("eeur", "POST", "/txn", {
    body: JSON.stringify({ then: [{ op: "increment", key: "n", by: 1 }] }),
  });

const read = (world: World) => world.succeed("eeur", "GET", "/keys/n");

/** Returns the number of relayed calls during `work`. */
async function relayed(world: World, work: () => Promise<unknown>): Promise<number> {
  let calls = 0;
  world.observeCalls(({ path }) => void (path === replicaPaths.relay && calls++));
  await work();
  // A follower can return an early result before the relayed call ends.
  await world.pause(1000);
  return calls;
}

const cases = (["request", "response", "error"] as const).flatMap((fault) =>
  ["0", "1000"].map((sleepMs) => [fault, sleepMs] as const),
);

describe.each(cases)("With a fault of each %s and SLEEP_AFTER_MS=%s,", (fault, sleepMs) => {
  test.each(["knows the leader", "is new"])(
    "[F1] an edge that %s writes once through a follower, and deposes no leader",
    (edge) =>
      cutOff(fault, sleepMs, async (world) => {
        if (edge === "is new") world.forget();
        await increment(world);
        for (let i = 0; i < 6; i++) {
          await world.pause(4000);
          expect((await increment(world)).ms).toBeLessThan(
            tripMs("eeur", "weur") + writeMs("weur", "enam", "wnam"),
          );
        }
        expect((await read(world)).text).toBe("7");
        expect(await world.describe(world.replica("1"))).toMatchObject({ role: "leader", term: 1 });
      }),
  );

  test("[F1] a read shows the newest write", () =>
    cutOff(fault, sleepMs, async (world) => {
      let slowReads = 0;
      for (const body of ["1", "2", "3", "4", "5"]) {
        await world.succeed("enam", "PUT", "/keys/n", { body });
        const { text, ms } = await read(world);
        expect(text).toBe(body);
        if (ms >= 1000) slowReads++;
      }
      // One read has to find the relay.
      expect(slowReads).toBeLessThanOrEqual(1);
    }));
});

test("[F1] Many concurrent writes pass one relay", () =>
  cutOff("error", "1000", async (world) => {
    await increment(world);
    await Promise.all(Array.from({ length: 200 }, () => increment(world)));
    expect((await read(world)).text).toBe("201");
  }));

test("[F1] A relay with too many calls refuses some, and leaves no outcome unknown", () =>
  cutOff("error", "1000", async (world) => {
    await increment(world);
    // A transaction with a read is sent in a call of its own.
    const then = [
      { op: "increment", key: "n", by: 1 },
      { op: "get", key: "n" },
    ];
    const responses: ReturnType<typeof world.ask>[] = [];
    for (let i = 0; i < 300; i++) {
      responses.push(world.ask("eeur", "POST", "/txn", { body: JSON.stringify({ then }) }));
      await world.pause(20);
    }
    const codes = (await Promise.all(responses)).map(({ text }) => JSON.parse(text).code ?? "ok");
    expect(new Set(codes)).toEqual(new Set(["ok", "overloaded"]));
    expect(Number((await read(world)).text)).toBe(1 + codes.filter((code) => code === "ok").length);
  }));

test("A request that reaches a limit of the runtime during its search says so at once", () =>
  cutOff("error", "0", async (world) => {
    for (const id of ["2", "3"]) world.links.set(`eeur shop/${id}`, "limit");
    world.forget();
    const { text, ms } = await world.ask("eeur", "PUT", "/keys/n", { body: "1" });
    expect(JSON.parse(text)).toMatchObject({
      detail: expect.stringContaining("no further subrequests"),
    });
    expect(ms).toBeLessThan(tripMs("eeur", "enam") + tripMs("eeur", "weur"));
  }));

test("[F1] Calls are direct again after the link has recovered", () =>
  cutOff("request", "1000", async (world) => {
    expect(await relayed(world, () => increment(world))).toBeGreaterThan(0);
    world.mend();
    await world.pause(60_000);
    // The relay may still be needed for this write.
    expect(await relayed(world, () => increment(world))).toBeGreaterThan(0);
    expect(await relayed(world, () => increment(world))).toBe(0);
  }));

test("[F1] Calls are direct again after the link has recovered, also without a pause", () =>
  cutOff("request", "0", async (world) => {
    const writeForAMinute = async (): Promise<void> => {
      for (let i = 0; i < 30; i++) await Promise.all([increment(world), world.pause(2000)]);
    };
    // By the end, no call is left that the recovered link could still deliver.
    await writeForAMinute();
    expect(await relayed(world, () => increment(world))).toBeGreaterThan(0);
    world.mend();
    await writeForAMinute();
    expect(await relayed(world, () => increment(world))).toBe(0);
  }));

test("[F1] Another follower takes over if the relay dies", () =>
  cutOff("error", "1000", async (world) => {
    let relay = "";
    world.observeCalls(({ to, path }) => void (path === replicaPaths.relay && (relay = to)));
    await increment(world);
    await increment(world);
    world.objects.get(relay)!.strike("dead");
    await increment(world);
    expect((await read(world)).text).toBe("3");
  }));

test.each([
  ["an id that is no member", { to: "9" }, 409],
  ["itself", { to: "2" }, 409],
  ["a path for peers", { path: replicaPaths.peer }, 400],
  ["another relay", { path: replicaPaths.relay }, 400],
])("[F1] A replica relays no call to %s", (_, fields, status) =>
  cutOff("error", "1000", async (world) => {
    const request = {
      version: 1,
      to: "1",
      path: replicaPaths.checkLeader,
      timeoutMs: 1000,
      ...fields,
    };
    const init = { method: "POST", body: toBytes(request) };
    expect((await world.callObject("shop/2", replicaPaths.relay, init)).status).toBe(status);
    expect(world.objects.has("shop/9")).toBe(false);
  }),
);

test("Requests that search for a leader at the same time share their leader checks", () =>
  cutOff("error", "0", async (world) => {
    world.strike("1", "dead");
    let pokes = 0;
    world.observeCalls(({ path }) => void (path === replicaPaths.checkLeader && pokes++));
    await Promise.all(Array.from({ length: 100 }, () => increment(world)));
    expect(pokes).toBeLessThan(100);
  }));

describe.each(cases)("With a fault of each %s and SLEEP_AFTER_MS=%s,", (fault, sleepMs) => {
  test.each(["/cluster/members", "/cluster"])("[F2] a new edge finds the leader for %s", (path) =>
    cutOff(fault, sleepMs, async (world) => {
      world.forget();
      const { text } = await world.succeed("eeur", "GET", `${path}?timeout=2s`);
      expect(JSON.parse(text)).toMatchObject({ leader: "1", term: 1 });
    }),
  );
});

test("[W2] A read of the retention gets hedges, since only the leader may serve it", () =>
  cutOff("response", "0", async (world) => {
    expect((await world.succeed("eeur", "GET", "/history")).ms).toBeLessThan(relayedHedgeMs);
  }));

test("[F1] A late direct call leaves the relay that another request has found", () =>
  cutOff("request", "0", async (world) => {
    // The deletion of a range gets no hedges.
    const late = world.succeed("eeur", "DELETE", "/keys?prefix=x&timeout=4s");
    await world.pause(300);
    await world.succeed("eeur", "GET", "/history");
    // An observer would miss the calls that the link loses.
    using calls = vi.spyOn(Network.prototype, "call");
    await late;
    const called = calls.mock.calls
      .filter(([from]) => from.instance === null)
      .map(([, to]) => to.name);
    expect(called).toContain("shop/3");
    expect(called).not.toContain("shop/1");
  }));

test("[F2] A scrape looks for no relay, since it may have to visit many namespaces", () =>
  cutOff("error", "1000", async (world) => {
    world.forget();
    expect(await relayed(world, () => world.succeed("eeur", "GET", "/metrics"))).toBe(0);
  }));

// The relay and the leader start one after the other. With starts of 200 ms, chance decides whether 2 s are enough.
test("[F1] A request without hedges tries a relay as soon as its attempt is late", () =>
  cutOff("request", "0", async (world) => {
    await world.succeed("eeur", "DELETE", "/keys?prefix=n&timeout=1400ms");
  }));

describe("[F2] An export", () => {
  const exportFrom = (world: World, from: Region = "eeur", timeout = "2s") =>
    world.succeed(from, "GET", `/export?timeout=${timeout}`);

  /** Returns the calls that have opened a view, or have failed to. */
  function recordViews(world: World): unknown[] {
    const calls: unknown[] = [];
    world.observeCalls(({ request, response }) => {
      if ((request as ClientBatch | null)?.requests?.[0]?.type === "openView") calls.push(response);
    });
    return calls;
  }

  describe.each(cases)("with a fault of each %s and SLEEP_AFTER_MS=%s", (fault, sleepMs) => {
    test.each(["knows the leader", "is new"])("begins within 2 s if its edge %s", (edge) =>
      cutOff(
        fault,
        sleepMs,
        async (world) => {
          if (edge === "is new") world.forget();
          expect((await exportFrom(world)).text).toContain('"key":"n"');
          expect(await world.describe(world.replica("1"))).toMatchObject({
            role: "leader",
            term: 1,
          });
        },
        { coldStartMs: 400 },
      ),
    );
  });

  test("finds a relay among five sleeping replicas, from another continent", () =>
    cutOff(
      "request",
      "1000",
      async (world) => {
        world.links.set("oc shop/1", "request");
        expect((await exportFrom(world, "oc", "5s")).ms).toBeLessThan(4000);
      },
      { regions: ["enam", "wnam", "weur", "eeur", "apac"], coldStartMs: 700 },
    ));

  test("takes the second relay if the first one cannot reach the leader", () =>
    cutOff("request", "1000", async (world) => {
      world.cut("1", "3");
      expect((await exportFrom(world)).text).toContain('"key":"n"');
    }));

  test("opens one view through a relay, also beside others and at a slow leader", () =>
    cutOff(
      "request",
      "0",
      async (world) => {
        await world.succeed("oc", "PUT", "/keys/n", { body: "0" });
        world.links.set("oc shop/1", "request");
        world.degrade({ from: "enam", to: "*", callers: "objects", kind: "latency", degree: 300 });
        const views = recordViews(world);
        const exports = await Promise.all([1, 2, 3, 4].map(() => exportFrom(world, "oc", "5s")));
        for (const { text } of exports) expect(text).toContain('"done":true');
        expect(views.filter((each) => JSON.stringify(each).includes("viewOpened"))).toHaveLength(4);
      },
      { connections: 6 },
    ));

  test("opens one view and relays nothing, if the replicas only start slowly", () =>
    cutOff(
      "request",
      "1000",
      async (world) => {
        const views = recordViews(world);
        await exportFrom(world, "enam");
        expect(views).toHaveLength(1);
        await world.pause(30_000);
        expect(await relayed(world, () => exportFrom(world, "enam"))).toBe(0);
      },
      { coldStartMs: 900 },
    ));

  test("starts the followers beside their sleeping leader", () =>
    cutOff(
      "request",
      "1000",
      async (world) => {
        const stream = { headers: { Accept: "application/x-ndjson" } };
        const { ms } = await world.succeed("enam", "GET", "/keys?timeout=5s", stream);
        expect(ms).toBeLessThan(2 * 900);
      },
      { coldStartMs: 900 },
    ));
});

test("[F1] A candidate that cannot win does not hide the leader that a majority follows", () =>
  cutOff("error", "0", async (world) => {
    const termOf = async (id: string) => (await world.describe(world.replica(id))).term;
    world.cut("1", "2");
    // Replica 2 reaches a newer term, as it does if it wins a pre-vote just before a heartbeat.
    const members = ["enam", "wnam", "weur"].map((region, i) => ({ id: String(i + 1), region }));
    const messages = [{ type: "requestVoteResponse", from: "3", to: "2", term: 2, granted: false }];
    const body = toBytes({ version: 9, namespace: "shop", from: "3", to: "2", members, messages });
    await world.callObject("shop/2", replicaPaths.peer, { method: "POST", body });
    await world.pause(30_000);
    const terms = [await termOf("1"), await termOf("2"), await termOf("3")];
    expect(terms).toEqual([1, 2, 1]);
    world.forget();
    await increment(world);
    expect((await read(world)).text).toBe("1");
    const { text } = await world.succeed("enam", "GET", "/cluster/members");
    expect(JSON.parse(text)).toMatchObject({ leader: "1", term: 1 });
  }));

test("[F1] A new isolate gets a floor before its write to a leader that only others have named", () => {
  const world = new World({ regions: ["enam", "wnam", "weur"] });
  return world.run(async () => {
    // A deletion makes the floor 0 too old.
    await world.succeed("enam", "PUT", "/keys/n", { body: "0" });
    await world.succeed("enam", "DELETE", "?confirm=shop");
    await world.succeed("enam", "PUT", "/keys/n", { body: "0" });
    world.strike("3", "dead");
    world.links.set("eeur shop/1", "error");
    await increment(world);
    expect((await read(world)).text).toBe("1");
  });
});

test("[F1] An ambiguous write waits for a full relay", () =>
  cutOff("error", "0", async (world) => {
    await increment(world);
    await world.pause(1000);
    const { call } = Object.getOwnPropertyDescriptors(Network.prototype);
    let relays = 0;
    const spy = vi.spyOn(Network.prototype, "call").mockImplementation(function (
      this: Network,
      ...args
    ) {
      const isRefused = args[3].endsWith(replicaPaths.relay) && relays++ === 0;
      return isRefused
        ? Promise.resolve(new Response("", { status: relayBusyStatus }))
        : call.value!.apply(this, args);
    });
    const headers = { "KV-Request-Id": "retried" };
    const { status } = await world.ask("eeur", "PUT", "/keys/n?retry_floor=0", { headers });
    spy.mockRestore();
    expect([status, relays]).toEqual([200, 2]);
  }));

test("[F1] Writes pass a relay that slow commits have filled", () =>
  cutOff("response", "0", async (world) => {
    world.links.set("eeur shop/2", "response");
    await increment(world);
    await world.pause(1000);
    world.degrade({ region: "enam", kind: "flush", degree: 300 });
    const writes: Promise<unknown>[] = [];
    for (let i = 0; i < 5; i++) {
      writes.push(increment(world));
      await world.pause(30);
    }
    await Promise.all(writes);
    expect((await read(world)).text).toBe("6");
  }));

test("[F2] A distant isolate gets the members although it finds its relay late", () =>
  inWorld({}, async (world) => {
    world.links.set("oc shop/1", "response");
    expect((await world.ask("oc", "GET", "/cluster/members")).status).toBe(200);
  }));
