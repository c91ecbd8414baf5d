import { beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { loadAllLazyCode } from "../../src/lazy.ts";
import { ClientUnderTest } from "./client-under-test.ts";
import { inNoTime, pass } from "./virtual-time.ts";

const after = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Resolves when the signal aborts, with the time since `startMs`. */
const lossOf = (signal: AbortSignal, startMs: number): Promise<number> =>
  new Promise((resolve) =>
    signal.addEventListener("abort", () => resolve(performance.now() - startMs)),
  );

/** Runs the rest of a test in virtual time, because a late timer would lose a short lock. */
function useVirtualTime(): void {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date", "performance"] });
  const digest = crypto.subtle.digest.bind(crypto.subtle);
  const spy = vi
    .spyOn(crypto.subtle, "digest")
    .mockImplementation((...args) => inNoTime(digest(...args)));
  const end = new AbortController();
  const running = (async () => {
    while (!end.signal.aborted) await pass(10);
  })();
  onTestFinished(async () => {
    end.abort();
    await running;
    spy.mockRestore();
    vi.useRealTimers();
  });
}

// Virtual time would pass during an import.
beforeAll(() => loadAllLazyCode());

test("A lock excludes others until it is released", async () => {
  const { kv } = new ClientUnderTest();
  const lock = await kv.lock("job", { holder: "ann" });
  expect(await kv.get("job")).toBe("ann");
  const held = { code: "lock_held", revision: lock.token };
  await expect(kv.lock("job", { wait: 0 })).rejects.toMatchObject(held);
  const waiting = kv.lock("job", { wait: "50s" });
  await lock.release();
  expect(lock.signal.reason).toEqual(new Error("the lock was released"));
  const next = await waiting;
  expect(next.token).toBeGreaterThan(lock.token);
  // A second release must not end the lock of the next holder.
  await lock.release();
  expect(await kv.has("job")).toBe(true);
  await next.release();
  expect(await kv.has("job")).toBe(false);
});

test("A lock keeps no process alive", async () => {
  const client = new ClientUnderTest();
  const before = process.getActiveResourcesInfo().filter((name) => name === "Timeout").length;
  const lock = await client.kv.lock("job", { ttl: 1 });
  const timers = process.getActiveResourcesInfo().filter((name) => name === "Timeout").length;
  expect(timers).toBeLessThanOrEqual(before);
  await lock.release();
});

test("A lock is renewed until it is released", async () => {
  useVirtualTime();
  const client = new ClientUnderTest();
  const lock = await client.kv.lock("job", { ttl: 1 });
  await after(1500);
  expect(lock.signal.aborted).toBe(false);
  expect(await client.kv.has("job")).toBe(true);
  await lock.release();
  const { length } = client.requests;
  await after(500);
  expect(client.requests.length).toBe(length);
});

test("A renewal without a response does not end a lock", async () => {
  useVirtualTime();
  const client = new ClientUnderTest();
  let renewals = 0;
  const fetch = (url: string, init?: RequestInit): Promise<Response> => {
    const isLost = init!.method === "PUT" && renewals++ === 0;
    if (!isLost) return client.fetch(url, init);
    // Nothing arrives until the client gives up.
    return new Promise((_, reject) =>
      init!.signal!.addEventListener("abort", () => reject(init!.signal!.reason as Error)),
    );
  };
  const { namespace } = client.store;
  const kv = new QuorumKV({ url: "http://store.test", namespace, fetch });
  const lock = await kv.lock("job", { ttl: 1 });
  await after(1300);
  expect(lock.signal.aborted).toBe(false);
  await lock.release();
});

test("The signal aborts before a lock can end, while the store is unreachable", async () => {
  useVirtualTime();
  const client = new ClientUnderTest();
  const startMs = performance.now();
  const lock = await client.kv.lock("job", { ttl: 1 });
  client.faults.push(...Array.from({ length: 1000 }, () => "loseRequest" as const));
  const lostMs = await lossOf(lock.signal, startMs);
  expect(lostMs).toBeGreaterThan(800);
  expect(lostMs).toBeLessThan(1000);
  expect(lock.signal.reason).toEqual(new Error("the lock could not be renewed in time"));
  client.faults.length = 0;
  await lock.release();
});

test("The reason of a loss names why the store has refused the renewals", async () => {
  useVirtualTime();
  const client = new ClientUnderTest();
  const lock = await client.kv.lock("job", { ttl: 1 });
  const problem = {
    code: "unauthorized",
    outcome: "not_applied",
    retryable: false,
    detail: "ended",
  };
  const refuse = () => Response.json(problem, { status: 401 });
  client.faults.push(...Array.from({ length: 100 }, refuse));
  await lossOf(lock.signal, 0);
  const cause = expect.objectContaining({ code: "unauthorized", message: "ended" });
  expect(lock.signal.reason).toEqual(new Error("the lock could not be renewed in time", { cause }));
});

test("The signal aborts soon after another client has ended the lock", async () => {
  useVirtualTime();
  const { kv } = new ClientUnderTest();
  const startMs = performance.now();
  const lock = await kv.lock("job", { ttl: "1.5s" });
  await kv.delete("job");
  expect(await lossOf(lock.signal, startMs)).toBeLessThan(900);
  expect(lock.signal.reason).toEqual(new Error("the lock was deleted, or has expired"));
});

test("A deleted lock passes to another client after the signal, once the holder releases it", async () => {
  useVirtualTime();
  const { kv } = new ClientUnderTest();
  const lock = await kv.lock("job", { ttl: 2 });
  const events: string[] = [];
  lock.signal.addEventListener("abort", () => events.push("told"));
  await kv.delete("job");
  const next = kv.lock("job").then((acquired) => {
    events.push("acquired");
    return acquired;
  });
  await lossOf(lock.signal, 0);
  await after(100);
  events.push("stopped");
  await lock.release();
  await (await next).release();
  expect(events).toEqual(["told", "stopped", "acquired"]);
});

test("The signal aborts when the key of a lock is put again", async () => {
  useVirtualTime();
  const { kv } = new ClientUnderTest();
  const lock = await kv.lock("job", { ttl: 1 });
  await kv.put("job", "data", { ifRevision: lock.token });
  await lossOf(lock.signal, 0);
  const reason = "another client holds the lock, or has changed its key";
  expect(lock.signal.reason).toEqual(new Error(reason));
});

test.each([{}, { wait: 0 }])("A lost response does not delay a lock (%j)", async (options) => {
  const client = new ClientUnderTest();
  client.faults.push("loseResponse");
  const startMs = performance.now();
  const lock = await client.kv.lock("job", { ttl: "1h", ...options });
  expect(performance.now() - startMs).toBeLessThan(10_000);
  expect(await client.kv.has("job")).toBe(true);
  await lock.release();
  expect(await client.kv.has("job")).toBe(false);
});

test("A key with an ordinary value is refused at once", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("config", "data");
  const refused = { code: "not_a_lock", status: 409, retryable: false };
  await expect(kv.lock("config")).rejects.toMatchObject(refused);
  expect(await kv.get("config")).toBe("data");
});

test("An interruption during the wait for a lock does not end the wait", async () => {
  const client = new ClientUnderTest({ retryMs: 200 });
  const lock = await client.kv.lock("job");
  let count = 0;
  const waits: (string | null)[] = [];
  const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
    waits.push(new URL(url).searchParams.get("wait"));
    if (count++ > 0) return client.fetch(url, init);
    await after(300);
    throw new TypeError("terminated");
  };
  const { namespace } = client.store;
  const kv = new QuorumKV({ url: "http://store.test", namespace, fetch, retryMs: 200 });
  const next = kv.lock("job", { wait: 50 });
  await after(500);
  await lock.release();
  await (await next).release();
  // The second attempt waits only for the rest of the time.
  const [first, second] = waits.map((wait) => Number.parseInt(wait!, 10));
  expect(first! - second!).toBeGreaterThan(290);
});

test("A signal ends the wait, and its client does not get the lock later", async () => {
  const client = new ClientUnderTest();
  const lock = await client.kv.lock("job");
  const controller = new AbortController();
  const waiting = client.kv.lock("job", { signal: controller.signal });
  setTimeout(() => controller.abort(new Error("enough")), 100);
  await expect(waiting).rejects.toThrow("enough");
  await lock.release();
  await after(100);
  expect(await client.kv.has("job")).toBe(false);
});

test("An invalid wait is reported", async () => {
  const { kv } = new ClientUnderTest();
  await expect(kv.lock("job", { wait: "soon" })).rejects.toMatchObject({ code: "bad_parameter" });
  await expect(kv.lock("job", { ttl: "soon" })).rejects.toMatchObject({ code: "bad_parameter" });
});
