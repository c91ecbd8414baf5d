/** The simulated platform handles the errors of storage calls, alarm handlers and constructors as workerd does. */
import { expect, test } from "vitest";
import { replicaPaths } from "../../src/protocol/replica-call.ts";
import { replicas } from "./in-world.ts";
import type { SimulatedObject } from "./object.ts";
import { World, type OtherWorker } from "./world.ts";

interface Code {
  readonly start?: (ctx: DurableObjectState) => void;
  readonly fetch?: (ctx: DurableObjectState) => Promise<unknown>;
  readonly alarm?: (ctx: DurableObjectState, info: AlarmInvocationInfo) => void | Promise<void>;
}

interface Scene {
  readonly world: World;
  /** Calls the object, and returns the result of `fetch` or the message of an error. */
  readonly call: () => Promise<string>;
  readonly object: () => SimulatedObject;
}

/** Runs a test in a world whose objects have this code. */
function withCode(code: Code, work: (scene: Scene) => Promise<void>): Promise<void> {
  function objectClass(ctx: DurableObjectState): object {
    code.start?.(ctx);
    return {
      fetch: async () => new Response(String(await code.fetch?.(ctx))),
      alarm: (info: AlarmInvocationInfo) => code.alarm?.(ctx, info),
    };
  }
  const worker = { objectClass } as unknown as OtherWorker;
  const world = new World({ regions: replicas, coldStartMs: 0, worker });
  const call = (): Promise<string> =>
    world.callObject("shop/1", replicaPaths.status, {}).then(
      (response) => response.text(),
      (error: unknown) => (error as Error).message,
    );
  return world.run(() => work({ world, call, object: () => world.replica("1") }));
}

function fail(): never {
  throw new Error("it fails");
}

const setAlarm = ({ storage }: DurableObjectState): Promise<void> => storage.setAlarm(60_000);

const createTable = ({ storage }: DurableObjectState): void =>
  void storage.sql.exec("CREATE TABLE t (n INTEGER)");

const tablesOf = ({ disk }: SimulatedObject): unknown[] =>
  disk.exec("SELECT name FROM sqlite_master").toArray();

const seconds = (): number => Math.floor(Date.now() / 1000);

/** The first attempt, and six retries. */
const attemptsAt = [60, 62, 66, 74, 90, 122, 186];

test("A refused alarm is not stored, and the instance continues with its earlier writes", () => {
  const fetch = (ctx: DurableObjectState): Promise<unknown> => {
    createTable(ctx);
    return setAlarm(ctx).catch(() => "refused");
  };
  return withCode({ fetch }, async ({ world, call, object }) => {
    world.interceptStorage(({ statement }) => void (statement === "setAlarm" && fail()));
    expect(await call()).toBe("refused");
    expect(object()).toMatchObject({ alarmMs: null, isInMemory: true });
    expect(tablesOf(object())).toEqual([{ name: "t" }]);
  });
});

test.each([
  ["throws", fail],
  ["rejects", async () => fail()],
])("An alarm whose handler %s is retried six times, and then dropped", (_, end) => {
  const attempts: [number, number][] = [];
  const alarm: Code["alarm"] = (_ctx, { retryCount }) => {
    attempts.push([seconds(), retryCount]);
    return end();
  };
  return withCode({ fetch: setAlarm, alarm }, async ({ world, call, object }) => {
    await call();
    await world.pause(3_600_000);
    expect(attempts).toEqual(attemptsAt.map((at, count) => [at, count]));
    expect(object().alarmMs).toBeNull();
  });
});

test("An alarm that a failing handler has set replaces the retry", () => {
  const attempts: number[] = [];
  const alarm: Code["alarm"] = ({ storage }) => {
    if (attempts.push(seconds()) > 1) return;
    void storage.setAlarm(100_000);
    fail();
  };
  return withCode({ fetch: setAlarm, alarm }, async ({ world, call }) => {
    await call();
    await world.pause(3_600_000);
    expect(attempts).toEqual([60, 100]);
  });
});

test("An alarm rings again if its object crashes while the handler waits", () => {
  const alarm = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 5000));
  return withCode({ fetch: setAlarm, alarm }, async ({ world, call, object }) => {
    await call();
    await world.pause(62_000);
    object().restart();
    await world.pause(60_000);
    expect([object().counts.alarmsRung, object().alarmMs]).toEqual([2, null]);
  });
});

test("An alarm is retried if the constructor throws", () => {
  const starts: number[] = [];
  const start = (): void => void (starts.push(seconds()) > 1 && fail());
  return withCode({ start, fetch: setAlarm }, async ({ world, call }) => {
    await call();
    await world.pause(3_600_000);
    expect(starts.slice(1)).toEqual(attemptsAt);
  });
});

test.each([
  ["throws", fail],
  ["aborts", (ctx: DurableObjectState) => ctx.abort("it fails")],
])("A constructor that %s leaves no writes, timers or instance", (_, end) => {
  let hasFired = false;
  const start = (ctx: DurableObjectState): void => {
    createTable(ctx);
    void setAlarm(ctx);
    setTimeout(() => (hasFired = true), 1000);
    end(ctx);
  };
  return withCode({ start }, async ({ world, call, object }) => {
    expect(await call()).toContain("it fails");
    await world.pause(5000);
    expect(object()).toMatchObject({ alarmMs: null, isInMemory: false });
    expect([tablesOf(object()), hasFired]).toEqual([[], false]);
  });
});
