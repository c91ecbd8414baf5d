import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import {
  asMemcached,
  fastifyStore,
  type OutageOptions,
  QuorumKVLimits,
  rateLimitBinding,
} from "../../src/adapters/rate-limit.ts";
import { QuorumKV, type QuorumKVError } from "../../src/client/index.ts";

beforeEach(() => {
  vi.useFakeTimers();
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

const clientWith = (fetch: () => Promise<Response>): QuorumKV =>
  new QuorumKV("http://store.test", { fetch, warn: () => {} });

const silent = (): Promise<Response> => new Promise(() => {});
const refusing = (): Promise<Response> => Promise.reject(new TypeError("fetch failed"));

/** Returns a function that tells if a request is allowed. */
type Open = (kv: QuorumKV, options: OutageOptions) => () => Promise<boolean>;

const limiters: Readonly<Record<string, Open>> = {
  QuorumKVLimits: (kv, options) => {
    const limits = new QuorumKVLimits(kv, "a/", options);
    return async () => {
      const { totalHits } = await limits.increment("ann");
      await limits.decrement("ann");
      return totalHits === 1;
    };
  },
  rateLimitBinding: (kv, options) => {
    const binding = rateLimitBinding(kv, { limit: 1, period: 60, prefix: "limits/", ...options });
    return async () => (await binding.limit({ key: "ann" })).success;
  },
  fastifyStore: (kv, options) => {
    const store = new (fastifyStore(kv, "a/", options))({});
    return () =>
      new Promise((resolve, reject) => {
        store.incr(
          "ann",
          (error, count) => (error ? reject(error) : resolve(count!.current <= 1)),
          1000,
        );
      });
  },
  asMemcached: (kv, options) => {
    const client = asMemcached(kv, "a/", options);
    // As its limiter, this makes a second call after a result and after an error.
    return () =>
      new Promise((resolve, reject) => {
        client.incr("ann", 1, (_, sum) =>
          client.get("ann_expire", (error) => (error ? reject(error) : resolve(sum === 1))),
        );
      });
  },
};

/** Returns the result or the code of the error after this time; "pending" without either. */
async function outcomeAfter(ms: number, call: Promise<boolean>): Promise<unknown> {
  let outcome: unknown = "pending";
  call.then(
    (result) => (outcome = result),
    (error: unknown) => (outcome = (error as QuorumKVError).code),
  );
  await vi.advanceTimersByTimeAsync(ms);
  return outcome;
}

describe.each(Object.entries(limiters))("%s", (_name, open) => {
  test.each([silent, refusing])("fails open within its timeout: %o", async (fetch) => {
    const onError = vi.fn<(error: Error) => void>();
    const isAllowed = open(clientWith(fetch), { failOpen: true, timeout: "200ms", onError });
    expect(await outcomeAfter(200, isAllowed())).toBe(true);
    expect(onError.mock.calls).toEqual([[expect.objectContaining({ retryable: true })]]);
  });

  test("fails open after a second by default, and warns once in an outage", async () => {
    const warn = vi.spyOn(console, "warn").mockReturnValue();
    const isAllowed = open(clientWith(silent), { failOpen: true });
    const first = isAllowed();
    expect([await outcomeAfter(999, first), await outcomeAfter(1, first)]).toEqual([
      "pending",
      true,
    ]);
    expect(await outcomeAfter(1000, isAllowed())).toBe(true);
    expect(warn.mock.calls).toEqual([[expect.stringContaining("allows all requests")]]);
  });

  test("fails within its timeout without failOpen", async () => {
    expect(await outcomeAfter(200, open(clientWith(silent), { timeout: 0.2 })())).toBe("timeout");
  });

  test("fails open at the Worker's limit of subrequests", async () => {
    const kv = clientWith(() => Promise.reject(new Error("Too many subrequests.")));
    expect(await outcomeAfter(10, open(kv, { failOpen: true, onError: () => {} })())).toBe(true);
  });

  test.each([
    ["rate_limited", 429, true],
    ["storage_full", 507, false],
  ])("fails open after %s, and reports it", async (code, status, retryable) => {
    vi.useRealTimers();
    const problem = { code, detail: "no", outcome: "not_applied", retryable };
    const headers = { "Retry-After": "3600" };
    const kv = clientWith(async () => Response.json(problem, { status, headers }));
    const onError = vi.fn<(error: Error) => void>();
    expect(await open(kv, { failOpen: true, timeout: "1m", onError })()).toBe(true);
    expect(onError.mock.calls).toEqual([[expect.objectContaining({ code })]]);
  });

  test("does not hide a missing permission", async () => {
    vi.useRealTimers();
    const problem = { code: "forbidden", detail: "no", outcome: "not_applied", retryable: false };
    const kv = clientWith(async () => Response.json(problem, { status: 403 }));
    const isAllowed = open(kv, { failOpen: true, timeout: "1m" });
    await expect(isAllowed()).rejects.toMatchObject({ code: "forbidden" });
  });

  test.each([
    [{ timeout: 0 }, "timeout must be above 0"],
    [{ timeout: "soon" }, 'with a unit like "200ms", not "soon"'],
    [{ failOpen: "false" }, "failOpen must be true or false"],
  ])("refuses %j", (options, message) => {
    expect(() => open(clientWith(silent), options as OutageOptions)).toThrow(message);
  });
});
