/** The model of an object's speed, on which the tests of scattered traffic and `npm run bench -- load` rely. */
import { expect, test } from "vitest";
import { QuorumKVError } from "../../src/client/index.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { replicaPaths } from "../../src/protocol/replica-call.ts";
import { Scheduler } from "../simulation/scheduler.ts";
import { type Capacity, costOfResponse, Thread } from "./capacity.ts";
import { withLightBodies } from "./light-bodies.ts";
import { WriteLedger } from "./traffic-loads.ts";
import { countedCode } from "./traffic-results.ts";
import { World } from "./world.ts";

/** Runs a test in a world whose calls take only CPU time. `call` resolves with its latency, or with its error. */
function withCapacity(
  capacity: Capacity,
  work: (world: World, call: (id?: string) => Promise<unknown>) => Promise<void>,
) {
  const weather = { roundTripMs: () => 0 };
  const world = new World({ regions: ["enam"], weather, coldStartMs: 0, capacity });
  const call = (id = "1") => {
    const { nowMs } = world.agenda;
    return world.callObject(`shop/${id}`, replicaPaths.status, { method: "GET" }).then(
      () => world.agenda.nowMs - nowMs,
      (error: unknown) => error,
    );
  };
  return world.run(async () => {
    // The first call of an object can wait for its disk.
    await call();
    world.setCapacity(capacity);
    await work(world, call);
  });
}

const times = <T>(length: number, work: () => Promise<T>) =>
  Promise.all(Array.from({ length }, work));

test("an object serves its calls one after the other, each in 1 ms times the slowdown", () =>
  withCapacity({ slowdown: 2.5 }, async (world, call) => {
    expect(await times(4, call)).toEqual([2, 5, 7, 10]);
    const counts = { offered: { "/status": 4 }, refused: 0, cpuMs: 10 };
    expect(world.replica("1").thread!.counts).toEqual(counts);
    world.setCapacity(null);
    expect(await times(4, call)).toEqual([0, 0, 0, 0]);
  }));

test("a call that would wait too long gets the platform's error, and costs nothing", () =>
  withCapacity({ slowdown: 10, maxQueueMs: 25 }, async (world, call) => {
    const message = "Durable Object is overloaded. Requests queued for too long.";
    const refusal = expect.objectContaining({ message, overloaded: true, remote: true });
    expect(await times(5, call)).toEqual([10, 20, 30, refusal, refusal]);
    expect(world.replica("1").thread!.counts).toMatchObject({ refused: 2, cpuMs: 30 });
    expect(await call()).toBe(10);
    expect(world.errors).toEqual([]);
  }));

test("a deployment fails the queued calls, and leaves an empty queue", () =>
  withCapacity({ slowdown: 100 }, async (world, call) => {
    const calls = times(3, call);
    await world.pause(150);
    world.deploy();
    const reset = expect.objectContaining({ message: "shop/1 was reset" });
    expect(await calls).toEqual([100, reset, reset]);
    expect(await call()).toBeLessThan(150);
  }));

test("a failure of a region's batchers also hits later ones, and no replica", () =>
  withCapacity({}, async (world, call) => {
    await call("batcher-enam-0");
    world.strikeBatchers("enam", "dead");
    expect(await call("batcher-enam-0")).toBeInstanceOf(Error);
    expect(await call("batcher-enam-1")).toBeInstanceOf(Error);
    expect(await call()).toBe(1);
    expect([world.replicas().length, world.batchers().length]).toEqual([1, 2]);
    world.heal();
    expect(await call("batcher-enam-2")).toBeTypeOf("number");
  }));

test("a batch costs more for each further request, and a follower pays for each write", () => {
  const thread = new Thread(new Scheduler(), {});
  const [get, put] = [{ type: "get" }, { type: "put", requestId: "r", value: new Uint8Array(100) }];
  const batch = toBytes({ requests: [put, put, put, get] });
  expect(thread.admit(replicaPaths.client, batch)).toBeCloseTo(1 + 2 * 0.15 + 0.03, 5);
  const entries = [{ type: "command", data: toBytes([{ type: "tick" }, put, put]) }];
  const append = toBytes({ messages: [{ type: "appendEntriesRequest", entries }] });
  expect(thread.admit(replicaPaths.peer, append)).toBeCloseTo(1 + 2 * 0.07, 5);
});

test("operations, keys and bytes cost extra", () => {
  const thread = new Thread(new Scheduler(), {});
  const put = { type: "put", value: new Uint8Array(10 * 1024) };
  const transaction = { type: "transaction", requestId: "r", if: [{}], then: [put, put] };
  const cost = thread.admit(replicaPaths.client, toBytes({ requests: [transaction] }));
  expect(cost).toBeCloseTo(1 + 0.1 + 0.018 + 20 * 0.055, 5);
  const results = [
    { type: "listed", items: Array.from({ length: 100 }, () => 0) },
    { type: "counted", count: 10_000 },
    { type: "value", value: put.value },
  ];
  const response = toBytes({ results }).slice().buffer;
  expect(costOfResponse(replicaPaths.client, response)).toBeCloseTo(0.3 + 1.1 + 6 + 10 * 0.006, 5);
});

test("a light response keeps a copy of its bytes, however they are read", async () => {
  const LightResponse = withLightBodies(Response);
  const bytes = toBytes("a");
  const [direct, wrapped] = [new LightResponse(bytes), new LightResponse(bytes, { status: 201 })];
  bytes.fill(0);
  expect(fromBytes(await direct.arrayBuffer())).toBe("a");
  const copy = new LightResponse(wrapped.body, wrapped);
  expect([copy.status, fromBytes(await copy.bytes())]).toEqual([201, "a"]);
});

test("the check after a run finds lost writes, doubled ones, and stored ones that were refused", () =>
  withCapacity({}, async (world) => {
    for (const key of ["once", "twice", "twice", "refused", "unknown"])
      await world.succeed("enam", "PUT", `/keys/${key}`, { body: "1" });
    const ledger = new WriteLedger();
    for (const key of ["once", "twice", "lost"]) ledger.note(key, null);
    ledger.note("refused", new QuorumKVError("", { code: "overloaded" }));
    for (const key of ["unknown", "unknown-and-missing"])
      ledger.note(key, new QuorumKVError("", { code: "outcome_unknown", outcome: "unknown" }));
    expect(await ledger.findViolations(world)).toEqual([
      "twice was written 2 times instead of 1 to 1",
      "lost was written 0 times instead of 1 to 1",
      "refused was written 1 times instead of 0 to 0",
    ]);
  }));

test("a timeout counts as an overload only if the refusal has ended the call", () => {
  const cause = new QuorumKVError("", { code: "overloaded", retryAfterMs: 2000 });
  const timeout = (retryAfterMs: number): QuorumKVError =>
    new QuorumKVError("", { code: "timeout", retryAfterMs }, {}, { cause });
  const errors = [cause, timeout(2000), timeout(0)];
  expect(errors.map(countedCode)).toEqual(["overloaded", "overloaded", "timeout"]);
});
