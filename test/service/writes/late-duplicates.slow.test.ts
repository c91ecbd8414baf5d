/** No clock can make a write take effect twice, even if its calls arrive after the dedup window has forgotten it. */
import { describe, expect, test } from "vitest";
import { fillWindow, sendBatch } from "../../world/fill-window.ts";
import type { LinkFault, ObservedCall } from "../../world/network.ts";
import { leadershipOf } from "../../world/scenario-run.ts";
import type { World, TimedResponse } from "../../world/world.ts";
import { Deployment } from "../deployments/releases.ts";
import {
  createNamespace,
  deleteNamespace,
  hasIncrement,
  hourMs,
  increment,
  readCounter,
  recordCalls,
  withOldNamespace,
} from "./first-writes.ts";

const headers = { "KV-Request-Id": "the-write" };

const leaderOf = async (world: World): Promise<string> => (await leadershipOf(world)).leader ?? "1";

const timeFloor = (leadMs = 0): string => `time_floor=${Math.floor(Date.now() + leadMs - 250)}`;

/** Each makes the namespace forget its writes, and returns the number of increments that it has deleted. */
const waysToForget = {
  "a full window": async (world: World): Promise<number> => {
    await fillWindow(world, await leaderOf(world));
    return 0;
  },
  "a deletion": async (world: World): Promise<number> => {
    const count = await readCounter(world);
    await deleteNamespace(world);
    await createNamespace(world);
    return count;
  },
};

function setFarLinks(world: World, fault: LinkFault): void {
  for (const { name } of world.replicas()) world.links.set(`apac ${name}`, fault);
}

/** Each sends a write whose first edge has a wrong clock, and retries it. */
const senders = {
  "the edge": (world: World, clockLeadMs: number): Promise<TimedResponse> => {
    setFarLinks(world, "response");
    world.agenda.after(1000, () => world.mend());
    return increment(world, { clockLeadMs });
  },
  "a client with a time floor": async (
    world: World,
    clockLeadMs: number,
  ): Promise<TimedResponse> => {
    const query = timeFloor(clockLeadMs);
    setFarLinks(world, "error");
    await increment(world, { headers, query, clockLeadMs });
    return increment(world, { from: "oc", headers, query: `${query}&retry_floor=0` });
  },
  "a client with a sequence number": async (
    world: World,
    clockLeadMs: number,
  ): Promise<TimedResponse> => {
    const sequence = (await createNamespace(world)).headers.get("KV-Sequence")!;
    setFarLinks(world, "error");
    await increment(world, { headers: { ...headers, "KV-Sequence": sequence }, clockLeadMs });
    return increment(world, { from: "oc", headers, query: `retry_floor=${sequence}` });
  },
};

/** Delivers calls to the leader once more, and returns the types of their results. */
async function deliver(world: World, calls: readonly ObservedCall[]): Promise<string[]> {
  const types: string[] = [];
  for (const { request } of calls) {
    const { results } = await sendBatch(world, `shop/${await leaderOf(world)}`, request);
    types.push(results[0]!.type);
  }
  return [...new Set(types)];
}

const clocks = { right: 0, "an hour ahead": hourMs, "an hour behind": -hourMs };

describe("[O1] [O2] [O4] late duplicates of a write", () => {
  for (const [sender, send] of Object.entries(senders))
    for (const [cause, forget] of Object.entries(waysToForget))
      test.for(Object.entries(clocks))(
        `of ${sender} expire after ${cause}, with a clock that is %s`,
        cause === "a full window" ? { tags: "long" } : {},
        ([, leadMs]) =>
          withOldNamespace({}, async (world) => {
            const calls = recordCalls(world);
            const { status, text } = await send(world, leadMs);
            const duplicates = calls.filter(hasIncrement);
            world.observeCalls(null);
            expect(duplicates.length).toBeGreaterThan(1);
            const isTooEarly = leadMs > 0 && sender !== "a client with a sequence number";
            expect(status === 200 ? "applied" : JSON.parse(text).outcome).toBe(
              isTooEarly ? "unknown" : "applied",
            );
            if (isTooEarly) {
              // The first duplicate after its time floor applies the write.
              expect(await readCounter(world)).toBe(0);
              await world.pause(2 * hourMs);
              expect(await deliver(world, duplicates)).toEqual(["transaction"]);
            }
            const deleted = await forget(world);
            expect(await deliver(world, duplicates)).toEqual(["expired"]);
            await world.pause(2 * hourMs);
            expect(world.replicas().filter(({ isInMemory }) => isInMemory)).toEqual([]);
            expect(await deliver(world, duplicates)).toEqual(["expired"]);
            expect(deleted + (await readCounter(world))).toBe(1);
          }),
      );

  test("expire if the group's time stays exactly at the time floor", () =>
    withOldNamespace({}, async (world) => {
      await world.succeed("enam", "PUT", "/keys/clock?ttl=3600", { body: "1" });
      const listed = await world.succeed("enam", "GET", "/keys?prefix=clock");
      const groupMs = Math.round(1000 * JSON.parse(listed.text).keys[0].expires) - hourMs;
      const calls = recordCalls(world);
      expect(await increment(world, { headers, query: `time_floor=${groupMs}` })).toMatchObject({
        status: 200,
      });
      world.observeCalls(null);
      await fillWindow(world, "1");
      expect(await deliver(world, calls.filter(hasIncrement))).toEqual(["expired"]);
      // After an eviction, only the checkpoints show earlier states.
      await world.pause(60_000);
      expect(await deliver(world, calls.filter(hasIncrement))).toEqual(["expired"]);
    }));

  test("expire after the leader's clock was set back", () =>
    withOldNamespace({}, async (world) => {
      const calls = recordCalls(world);
      await increment(world);
      world.observeCalls(null);
      for (const replica of world.replicas()) replica.clockLeadMs = -hourMs;
      world.deploy();
      expect(await waysToForget["a deletion"](world)).toBe(1);
      await world.pause(2 * hourMs);
      expect(await deliver(world, calls.filter(hasIncrement))).toEqual(["expired"]);
    }));

  test("expire after a write with a later time floor", () =>
    withOldNamespace({}, async (world) => {
      const calls = recordCalls(world);
      await increment(world);
      world.observeCalls(null);
      await waysToForget["a deletion"](world);
      await world.pause(2000);
      await increment(world);
      expect(await deliver(world, calls.filter(hasIncrement))).toEqual(["expired"]);
    }));

  test("expire if the write was lost before a deletion", () =>
    withOldNamespace({}, async (world) => {
      await createNamespace(world);
      await world.pause(2000);
      const calls = recordCalls(world);
      setFarLinks(world, "error");
      await increment(world, { query: "timeout=500" });
      world.observeCalls(null);
      await waysToForget["a deletion"](world);
      expect(await deliver(world, calls.filter(hasIncrement))).toEqual(["expired"]);
    }));
});

test("[O4] The edge adds no time floor to the write of a client that sends only an id", () =>
  withOldNamespace({}, async (world) => {
    const calls = recordCalls(world);
    expect((await increment(world, { headers })).status).toBe(200);
    const sent = calls.filter(hasIncrement).map(({ request }) => JSON.stringify(request));
    expect(sent).toEqual([expect.not.stringContaining("timeFloor")]);
  }));

describe("[O3] [O4] [O5] a late request of a client", () => {
  test.for(Object.entries(waysToForget))("is not applied again after %s", ([, forget]) =>
    withOldNamespace({}, async (world) => {
      const first = { headers, query: timeFloor() };
      const retry = { headers, query: `${first.query}&retry_floor=0` };
      expect(await increment(world, retry)).toMatchObject({ status: 200 });
      const deleted = await forget(world);
      // A near isolate learns the newest sequence number before its attempt.
      for (const from of ["apac", "enam"] as const) {
        expect((await increment(world, { ...first, from })).text).toContain("bad_time_floor");
        expect((await increment(world, { ...retry, from })).text).toContain("outcome_unknown");
      }
      expect(deleted + (await readCounter(world))).toBe(1);
    }),
  );

  test.for(["present", "0.7"] as const)(
    "does not create the namespace that was deleted after its write, at a leader of release %s",
    (build) =>
      new Deployment("present").run(async (store) => {
        const { world } = store;
        const query = timeFloor();
        expect(await increment(world, { headers, query })).toMatchObject({ status: 200 });
        store.deploy("present", () => build);
        await deleteNamespace(world);
        const { text } = await increment(world, { headers, query: `${query}&retry_floor=0` });
        expect(JSON.parse(text)).toMatchObject({ outcome: "unknown" });
        expect((await increment(world, { headers, query })).text).toContain("bad_time_floor");
        expect(await world.ask("enam", "GET", "")).toMatchObject({ status: 404 });
      }, withOldNamespace),
  );

  test("is not applied by a leader of 0.7, which would give it no tick", () =>
    new Deployment("0.7").run(async (store) => {
      const { world } = store;
      const sequence = (await createNamespace(world)).headers.get("KV-Sequence")!;
      store.edge = "present";
      const { text } = await increment(world, {
        headers,
        query: `${timeFloor()}&retry_floor=${sequence}`,
      });
      expect(JSON.parse(text)).toMatchObject({ outcome: "unknown" });
      expect(await readCounter(world)).toBe(0);
    }, withOldNamespace));
});

for (const [cause, forget] of Object.entries({
  ...waysToForget,
  "a deletion that lasts": (world: World) => deleteNamespace(world).then(() => 1),
}))
  test.for(["apac", "enam"] as const)(
    `[O4] A first request with a sequence number is refused after its retry and ${cause}, in %s`,
    cause === "a full window" ? { tags: "long" } : {},
    (from) =>
      withOldNamespace({}, async (world) => {
        const sequence = (await createNamespace(world)).headers.get("KV-Sequence")!;
        await increment(world, { from: "oc", headers, query: `retry_floor=${sequence}` });
        const deleted = await forget(world);
        // The isolate in enam knows the new sequence number, and that in apac knows none.
        await world.ask("enam", "GET", "/keys/a", { isolate: 0 });
        const late = { from, isolate: 0, headers: { ...headers, "KV-Sequence": sequence } };
        const refused = await increment(world, late);
        expect(JSON.parse(refused.text)).toMatchObject({
          code: "bad_time_floor",
          outcome: "not_applied",
        });
        expect(deleted + (await readCounter(world))).toBe(1);
        const next = {
          "KV-Request-Id": "next",
          "KV-Sequence": refused.headers.get("KV-Sequence")!,
        };
        expect((await increment(world, { from, headers: next })).status).toBe(200);
      }),
  );

test("[O4] A KV-Sequence beside a time floor is not the floor", () =>
  withOldNamespace({}, async (world) => {
    const ahead = { ...headers, "KV-Sequence": "1000000" };
    expect((await increment(world, { headers: ahead, query: timeFloor() })).status).toBe(200);
  }));

test.for([
  ["PUT", "/keys/k"],
  ["POST", "/txn"],
] as const)("A time floor does not age while the body of %s %s arrives", ([method, path]) =>
  withOldNamespace({}, async (world) => {
    const body = new ReadableStream({
      async start(controller) {
        await world.pause(11_000);
        controller.enqueue(new TextEncoder().encode('{"then":[{"op":"increment","key":"n"}]}'));
        controller.close();
      },
    });
    const init = { body, duplex: "half", headers };
    const { status, text } = await world.ask("enam", method, `${path}?${timeFloor()}`, init);
    expect(status, text).toBeLessThan(300);
  }),
);

test.for([1, 2, 500])("[O7] A KV-Sequence that is %i too high does not pass a deletion", (lead) =>
  withOldNamespace({}, async (world) => {
    const sequence = Number((await createNamespace(world)).headers.get("KV-Sequence"));
    // A revocation would delay the deletion until the writes have ended.
    const requests = [world.succeed("enam", "DELETE", "?confirm=shop&revoke_tokens=false")];
    for (let i = 0; i < 30; i++, await world.pause(10)) {
      const ahead = { "KV-Request-Id": `k${i}`, "KV-Sequence": String(sequence + lead) };
      requests.push(world.ask("enam", "PUT", `/keys/k${i}`, { body: "1", headers: ahead }));
    }
    await Promise.all(requests);
    const { keys } = JSON.parse((await world.succeed("enam", "GET", "/keys")).text);
    const isListed = (await world.succeed("enam", "GET", "/v1/ns")).text.includes('"shop"');
    expect(isListed ? [] : keys).toEqual([]);
  }),
);
