/** The outcome of a failed call covers all its attempts and steps. */
import { expect, test, vi } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { calls, errorOf } from "./all-calls.ts";
import { jsonResult } from "./store-response.ts";
import { onVirtualTime, pass } from "./virtual-time.ts";

onVirtualTime();

const warn = (): void => {};

const unavailable = (outcome: string): Response =>
  Response.json({ code: "no_leader", outcome, retryable: true, detail: "" }, { status: 503 });

test.each([
  "Too many subrequests.",
  "Too many API requests by single worker invocation.",
  "Subrequest depth limit exceeded.",
  "Cannot perform I/O on behalf of a different request.",
])(
  "A request that the runtime refuses with %j is not retried, and not applied",
  async (message) => {
    for (const [name, call] of Object.entries(calls)) {
      const fetch = vi.fn(() => Promise.reject(new Error(message)));
      const error = errorOf(call(new QuorumKV({ fetch }), {}));
      expect(await error, name).toMatchObject({
        code: "connection_failed",
        outcome: "not_applied",
        retryable: false,
        message: expect.stringContaining(message),
      });
      expect(fetch, name).toHaveBeenCalledTimes(1);
    }
  },
);

test("A write may be applied if the store's Worker reaches its limit, or the retry is refused", async () => {
  const remote = Object.assign(new Error("Too many subrequests."), { remote: true });
  for (const errors of [[remote], [new Error("reset"), new Error("Too many subrequests.")]]) {
    const retryMs = errors.length > 1 ? undefined : 0;
    const kv = new QuorumKV({ fetch: () => Promise.reject(errors.shift()) }, { warn, retryMs });
    const error = errorOf(kv.put("a", "1"));
    await pass();
    expect([await error, errors]).toMatchObject([{ outcome: "unknown" }, []]);
  }
});

test("A lock whose only response is lost may be held", async () => {
  const kv = new QuorumKV({ fetch: () => Promise.reject(new Error("reset")) }, { retryMs: 0 });
  await expect(kv.lock("a")).rejects.toMatchObject({ outcome: "unknown" });
});

test.each(["lock", "lease"])("A %s whose first renewal is refused may be held", async (name) => {
  const fetch = async (_url: string, init?: RequestInit): Promise<Response> => {
    if (init?.method !== "POST") return unavailable("not_applied");
    await new Promise((resolve) => setTimeout(resolve, 500));
    return jsonResult({ token: 7, lease: "1.a", ttl: 1 });
  };
  const error = errorOf(calls[name]!(new QuorumKV({ fetch }, { retryMs: 0 }), {}));
  await pass();
  expect(await error).toMatchObject({ code: "no_leader", outcome: "unknown" });
});

test.each([{ retryMs: 300 }, { timeout: "300ms" }])(
  "A refused retry does not hide the effect of an earlier attempt (%j)",
  async (options) => {
    const outcomes = ["applied"];
    const fetch = vi.fn(async () => unavailable(outcomes.shift() ?? "not_applied"));
    const error = errorOf(new QuorumKV({ fetch }, options).put("a", "1"));
    await pass();
    expect(await error).toMatchObject({ outcome: "applied" });
    expect(fetch.mock.calls.length).toBeGreaterThan(1);
  },
);

test("At a limit of the account, a call fails at once, and a watch waits as long as the store asks", async () => {
  const problem = {
    code: "unavailable",
    outcome: "not_applied",
    retryable: true,
    detail: "spending cap",
  };
  const fetch = vi.fn(async () =>
    Response.json(problem, { status: 503, headers: { "Retry-After": "60" } }),
  );
  const kv = new QuorumKV({ fetch }, { warn });
  await expect(kv.put("a", "1")).rejects.toThrow("spending cap");
  await expect(kv.lock("a", { timeout: 30 })).rejects.toThrow("spending cap");
  expect(fetch).toHaveBeenCalledTimes(2);
  const end = new AbortController();
  const error = errorOf(kv.watch({ from: 1, signal: end.signal }).next());
  await pass(150_000);
  end.abort("enough");
  expect([await error, fetch.mock.calls.length - 2]).toEqual(["enough", 3]);
});
