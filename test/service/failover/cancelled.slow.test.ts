/** A request that the runtime ends, or whose client disconnects, harms no other request of its isolate. */
import { describe, expect, test } from "vitest";
import { bearer, createToken, withAccessControl } from "../../world/access-control.ts";
import { firstBackoffMs } from "../../world/durations.ts";
import { inWorld } from "../../world/in-world.ts";
import {
  currentRequest,
  type PlannedFault,
  type RequestFault,
} from "../../world/worker-request.ts";
import type { World, RunningRequest, TimedResponse } from "../../world/world.ts";

/** The longest time until a request notices that another one was cancelled, in ms. */
const noticeMs = 300;

/** The longest time until a request notices that the first four requests of its batch were cancelled, in ms. */
const standbyNoticeMs = 800;

/** The random durations of disk writes change the latency of a request by up to this, in ms. */
const diskMs = 30;

const faults: readonly RequestFault[] = ["cancel", "disconnect"];

/** With the real distances, and without jitter. Idle groups sleep, so that pauses take no real time. */
const inCalmWorld = (work: (world: World) => Promise<void>): Promise<void> =>
  inWorld({ weather: { jitter: 0 }, vars: { SLEEP_AFTER_MS: "1000" } }, work);

/** Runs a scene without a fault, and then with the fault at each step of the request that the scene returns. */
async function atEachStep(
  type: RequestFault,
  scene: (fault: PlannedFault | null) => Promise<RunningRequest>,
): Promise<void> {
  const { steps } = await scene(null);
  expect(steps).toBeGreaterThan(0);
  for (let atStep = 1; atStep <= steps; atStep++) await scene({ type, atStep });
}

/** Returns the number of calls that the edge of `enam` makes while `work` runs. */
async function countCalls(world: World, work: () => Promise<unknown>): Promise<number> {
  let calls = 0;
  world.observeCalls(({ from }) => void (from === "enam" && calls++));
  await work();
  world.observeCalls(null);
  return calls;
}

interface Cost {
  readonly calls: number;
  readonly times: readonly number[];
}

function expectUsualCost({ calls, times }: Cost, usual: Cost, message: string): void {
  expect(calls, message).toBe(usual.calls);
  for (const [i, ms] of times.entries())
    expect(ms, message).toBeLessThanOrEqual(usual.times[i]! + diskMs);
}

/** Measures the latencies and the calls of single and concurrent requests. */
async function costOfRequests(world: World, isolate = 0): Promise<Cost> {
  const ask = (method: string, path: string): Promise<TimedResponse> =>
    world.succeed("enam", method, path, { isolate, body: method === "PUT" ? "1" : null });
  const times: number[] = [];
  const calls = await countCalls(world, async () => {
    for (const method of ["PUT", "GET"]) {
      times.push((await ask(method, "/keys/a")).ms);
      const all = await Promise.all([0, 1, 2].map(() => ask(method, "/keys/a")));
      times.push(...all.map(({ ms }) => ms));
      await world.pause(200);
    }
  });
  return { calls, times };
}

describe("A cancelled request in the queue", () => {
  let keys = 0;

  /** Creates a key, which fails if the write is applied twice. Eight values of 60 KiB fit in a batch. */
  const create = (world: World, bytes: number, fault: PlannedFault | null = null) =>
    world.begin("enam", "PUT", `/keys/new${++keys}`, {
      body: "x".repeat(bytes),
      headers: { "If-None-Match": "*" },
      fault,
    });

  const get = (world: World, _: number, fault: PlannedFault | null = null) =>
    world.begin("enam", "GET", "/keys/a", { fault });

  /** The first request is sent alone. The second one collects a batch, and the tenth does not fit in it. */
  const crowds = [
    ["a write that is sent alone", create, 0, 4, 1],
    ["a write that collects and sends a batch", create, 1, 4, 1],
    ["a write that waits", create, 2, 4, 1],
    ["a write that sends a full batch", create, 1, 11, 60 * 1024],
    ["the first write that does not fit in a batch", create, 9, 11, 60 * 1024],
    ["a read that collects and sends a batch", get, 1, 4, 0],
    ["a read that waits", get, 2, 4, 0],
  ] as const;

  describe.each(faults)("with the fault %s", (type) => {
    test.each(crowds)(
      "delays the others briefly at most: %s",
      (_name, send, position, count, bytes) =>
        inCalmWorld(async (world) => {
          // A crowd takes several flushes, whose random durations could add up to more than `diskMs`.
          for (const { disk } of world.replicas()) disk.flushMs = [9, 9];
          let usualMs = 0;
          let usualCost: Cost | undefined;
          await atEachStep(type, async (fault) => {
            const all = Array.from({ length: count }, (_, i) =>
              send(world, bytes, i === position ? fault : null),
            );
            const others = await Promise.all(
              all.toSpliced(position, 1).map(({ response }) => response),
            );
            const slowestMs = Math.max(...others.map((response) => response!.ms));
            if (fault === null) usualMs = slowestMs;
            const step = JSON.stringify(fault);
            for (const response of others)
              expect(response!.status, step).toBe(send === get ? 200 : 201);
            const maxMs = type === "cancel" ? 2 * usualMs + noticeMs + diskMs : usualMs + diskMs;
            expect(slowestMs, step).toBeLessThanOrEqual(maxMs);
            await world.pause(2600);
            const cost = await costOfRequests(world);
            usualCost ??= cost;
            expectUsualCost(cost, usualCost, step);
            return all[position]!;
          });
        }),
    );
  });

  /** Leaves cancelled writes in the queue, behind a call that ends normally. */
  async function cancelInQueue(world: World, paths: readonly string[]) {
    const first = create(world, 1);
    const waiting = paths.map((path) => world.begin("enam", "PUT", path, { body: "1" }));
    await world.pause(1);
    for (const request of waiting) request.cancel();
    await first.response;
  }

  test("does not delay a request that arrives later", () =>
    inCalmWorld(async (world) => {
      const { ms } = (await create(world, 1).response)!;
      await cancelInQueue(world, ["/keys/b", "/keys/c"]);
      await world.pause(100);
      expect((await create(world, 1).response)!.ms).toBeLessThanOrEqual(ms + diskMs);
    }));

  test("is not sent after its timeout", () =>
    inCalmWorld(async (world) => {
      await cancelInQueue(world, ["/keys/b"]);
      await world.pause(3000);
      await create(world, 1).response;
      expect((await world.ask("enam", "GET", "/keys/b")).status).toBe(404);
    }));

  test("does not make a write ambiguous whose attempt ends before it is sent", () =>
    inCalmWorld(async (world) => {
      const [, head] = [create(world, 1), create(world, 1)];
      const waiting = world.ask("enam", "PUT", "/keys/b?timeout=100ms", { body: "1" });
      await world.pause(1);
      head.cancel();
      for (const id of ["1", "2", "3"]) world.cut("enam", id);
      expect(JSON.parse((await waiting).text)).toMatchObject({ outcome: "not_applied" });
    }));

  test("leaves the outcome of its batch unknown if the second attempt fails too", () =>
    inCalmWorld(async (world) => {
      const [, sender, waiting] = [create(world, 1), create(world, 1), create(world, 1)];
      await world.pause(20);
      sender.cancel();
      for (const id of ["1", "2", "3"]) world.links.set(`enam shop/${id}`, "limit");
      expect(JSON.parse((await waiting.response)!.text)).toMatchObject({ outcome: "unknown" });
    }));

  test.each([
    ["wait", 1, 100],
    ["were sent", 20, 2600],
  ])("does not count as load after many that %s", (_, cancelMs, laterMs) =>
    inCalmWorld(async (world) => {
      // After single requests, the estimate of the leader's speed is low.
      for (let n = 0; n < 5; n++) await create(world, 1).response;
      const all = Array.from({ length: 257 }, () => create(world, 1));
      await world.pause(cancelMs);
      for (const request of all) request.cancel();
      await world.pause(laterMs);
      for (let n = 0; n < 2; n++) expect((await create(world, 1).response)!.status).toBe(201);
    }),
  );

  // Request 0 is sent alone, and request 1 sends the next batch. With large values, request 9 sends the third call.
  test.each([
    { cancelled: [1, 2, 3], bytes: 1, maxMs: noticeMs },
    { cancelled: [1, 2, 3, 4], bytes: 1, maxMs: standbyNoticeMs },
    { cancelled: [9, 10, 11], bytes: 60 * 1024, maxMs: noticeMs },
  ])(
    "is noticed within $maxMs ms if the requests $cancelled end during their call",
    ({ cancelled, bytes, maxMs }) =>
      inCalmWorld(async (world) => {
        const usualMs = (await create(world, bytes).response)!.ms;
        await world.pause(100);
        // The world reports a call when its replica responds.
        const callsMs: number[] = [];
        world.observeCalls(({ from, to }) => {
          if (from === "enam" && to === "shop/1") callsMs.push(world.agenda.nowMs);
        });
        const all = Array.from({ length: 15 }, () => create(world, bytes));
        const callCount = bytes === 1 ? 2 : 3;
        while (callsMs.length < callCount) await world.pause(1);
        for (const i of cancelled) all[i]!.cancel();
        const responses = await Promise.all(all.map(({ response }) => response));
        const statuses = responses.flatMap((response) => response?.status ?? []);
        expect(statuses).toEqual(Array(all.length - cancelled.length).fill(201));
        expect(callsMs[callCount]! - callsMs[callCount - 1]!).toBeLessThanOrEqual(maxMs + usualMs);
      }),
  );

  test("is not confused with one that waits for a slow replica", () =>
    // The only replica of a group gets no hedges for late requests.
    inWorld({ weather: { jitter: 0 }, regions: ["enam"] }, async (world) => {
      for (const replica of world.replicas()) replica.disk.slowMs = 800;
      let writes = 0;
      world.observeCalls(({ from, to, request }) => {
        const { requests = [] } = (request ?? {}) as { requests?: unknown[] };
        if (from === "enam" && to === "shop/1") writes += requests.length;
      });
      const all = await Promise.all([0, 1, 2, 3].map(() => create(world, 1).response));
      await world.pause(3000);
      expect(Math.min(...all.map((response) => response!.ms))).toBeGreaterThan(2 * noticeMs);
      expect(writes).toBe(4);
    }));
});

// Each timer event costs CPU time.
test.each([
  { from: "eeur", minMs: 100, maxEvents: 0.1 },
  { from: "apac", minMs: 200, maxEvents: 0.25 },
] as const)(
  "64 concurrent gets from $from have at most $maxEvents timer events each while they wait",
  ({ from, minMs, maxEvents }) =>
    inCalmWorld(async (world) => {
      const get = () => world.begin(from, "GET", "/keys/a").response;
      await get();
      let [gets, events] = [0, 0];
      const worldTimeout = setTimeout;
      // The world restores this global when it ends. After a spy, Vitest would install the world's timer again.
      Reflect.set(globalThis, "setTimeout", (callback: () => void, ms: number) =>
        worldTimeout(() => {
          if (currentRequest() !== null) events++;
          callback();
        }, ms),
      );
      const client = async (): Promise<void> => {
        for (let i = 0; i < 5; i++, gets++) {
          const { status, ms } = (await get())!;
          expect(status).toBe(200);
          expect(ms).toBeGreaterThanOrEqual(minMs);
        }
      };
      await Promise.all(Array.from({ length: 64 }, client));
      expect(events).toBeGreaterThan(0);
      expect(events / gets).toBeLessThanOrEqual(maxEvents);
    }),
);

test("A request that is cancelled during its search for the leader delays the other searches briefly at most", async () => {
  let usualMs = 0;
  await atEachStep("cancel", (fault) =>
    inWorld({ weather: { jitter: 0 } }, async (world) => {
      // The edge finds the successor without waiting for an election.
      await world.succeed("wnam", "POST", "/cluster/leader", { body: '{"replica":"2"}' });
      world.strike("1", "dead");
      const request = world.begin("enam", "PUT", "/keys/b", { body: "1", fault });
      const { ms } = await world.succeed("enam", "PUT", "/keys/c", { body: "1" });
      if (fault === null) usualMs = ms;
      expect(ms, JSON.stringify(fault)).toBeLessThanOrEqual(usualMs + noticeMs + firstBackoffMs);
      await request.ended;
      return request;
    }),
  );
});

test("A shared leader check wakes no request that has ended with its client", () =>
  atEachStep("disconnect", (fault) =>
    inWorld({ weather: { jitter: 0 } }, async (world) => {
      await world.succeed("wnam", "POST", "/cluster/leader", { body: '{"replica":"2"}' });
      world.strike("1", "dead");
      const sender = world.begin("enam", "PUT", "/keys/b", { body: "1" });
      const request = world.begin("enam", "PUT", "/keys/c", { body: "1", fault });
      await Promise.all([sender.ended, request.ended]);
      expect(request.lateSettlements, JSON.stringify(fault)).toBe(0);
      return request;
    }),
  ));

test("A request that is cancelled during the check of its token delays the other checks briefly at most", () =>
  withAccessControl(
    async (world) => {
      const options = bearer((await createToken(world)).token);
      const get = (fault: PlannedFault | null = null): RunningRequest =>
        world.begin("enam", "GET", "/keys/a", { ...options, fault });
      await get().response;
      let usualMs: number | undefined;
      await atEachStep("cancel", async (fault) => {
        // The isolate's list of revoked tokens is then too old, and the second request sends the shared read.
        await world.pause(9000);
        const [, request, other] = [get(), get(fault), get()];
        const { status, ms } = (await other.response)!;
        usualMs ??= ms;
        expect(status, JSON.stringify(fault)).toBe(200);
        expect(ms, JSON.stringify(fault)).toBeLessThanOrEqual(2 * usualMs + noticeMs);
        await request.ended;
        return request;
      });
    },
    { weather: { jitter: 0 } },
  ));

test("A shared check of a token wakes no request that has ended with its client", () =>
  withAccessControl(async (world) => {
    const options = bearer((await createToken(world)).token);
    await atEachStep("disconnect", async (fault) => {
      world.forget();
      const sender = world.begin("apac", "GET", "/keys/a", options);
      const request = world.begin("apac", "GET", "/keys/a", { ...options, fault });
      await Promise.all([sender.ended, request.ended]);
      expect(request.lateSettlements, JSON.stringify(fault)).toBe(0);
      return request;
    });
  }));

test("Uploads that are cancelled at any step leave room for the next one", () =>
  inCalmWorld(async (world) => {
    const body = "x".repeat(1024 * 1024 + 1);
    await atEachStep("cancel", async (fault) => {
      const request = world.begin("enam", "PUT", "/keys/large", { body, fault });
      await request.ended;
      return request;
    });
    await world.succeed("enam", "PUT", "/keys/large", { body });
    expect((await world.succeed("enam", "GET", "/keys/large")).text.length).toBe(body.length);
  }));

const json = JSON.stringify;

/** `#` in a path stands for a new number. */
const kinds: readonly (readonly [method: string, path: string, body?: string])[] = [
  ["GET", "/keys/a"],
  ["GET", "/keys/a?consistency=any"],
  ["GET", "/keys/a?consistency=bounded&max_staleness=1s"],
  ["GET", "/keys"],
  ["POST", "/get", json({ keys: ["a", "b"] })],
  ["PUT", "/keys/b", "1"],
  ["DELETE", "/keys/b"],
  ["POST", "/txn", json({ then: [{ op: "put", key: "b", value: "1" }] })],
  ["POST", "/leases?ttl=1h"],
  ["POST", "/locks/l#?ttl=1h"],
  ["GET", "/export"],
  ["GET", "/cluster"],
  ["GET", "/metrics?ns=shop"],
  ["GET", "/v1/ns"],
  ["PUT", "/v1/ns/new#/keys/a", "1"],
];

describe.each([
  ["cancel", "new"],
  ["cancel", "used"],
  ["disconnect", "new"],
] as const)("After the fault %s at any step in a %s isolate", (type, age) => {
  test.each(kinds.map(([method, path, body]) => ({ method, path, body })))(
    "$method $path leaves later requests their latency and calls",
    ({ method, path, body = null }) =>
      inCalmWorld(async (world) => {
        let [isolate, usualMs] = [0, 0];
        let usualCost: Cost | undefined;
        await atEachStep(type, async (fault) => {
          const options = { isolate: ++isolate, body };
          const target = path.replace("#", String(isolate));
          if (age === "used") await world.succeed("enam", "GET", "/keys/a", { isolate });
          const request = world.begin("enam", method, target, { ...options, fault });
          const response = await request.response;
          if (fault === null) {
            expect(response!.status, response!.text).toBeLessThan(300);
            usualMs = response!.ms;
          }
          await request.ended;
          // The client retries at once. A lock may have been granted to the cancelled request.
          const retry = await world.ask("enam", method, target, options);
          const step = `${json(fault)}: ${retry.text.slice(0, 200)}`;
          expect(retry.status < 300 || retry.text.includes('"lock_held"'), step).toBe(true);
          expect(retry.ms, step).toBeLessThanOrEqual(usualMs + noticeMs);
          await world.succeed("enam", "PUT", "/keys/a", { isolate, body: "1" });
          // A replica keeps the view of a cancelled export for 30 s, and has eight of them.
          await world.pause(5000);
          const cost = await costOfRequests(world, isolate);
          usualCost ??= cost;
          expectUsualCost(cost, usualCost, step);
          return request;
        });
        expect(world.errors).toEqual([]);
      }),
  );
});
