/** Numbers that stay within bounds, and expiries that change alone. */
import { describe, expect, test, vi } from "vitest";
import { QuorumKV, type QuorumKVError } from "../../src/client/index.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";
import { jsonResult } from "./store-response.ts";

onRealStores();

const outcome = (...results: readonly object[]): Response =>
  jsonResult({ succeeded: true, revision: 7, results });

test("increment and touch send an operation, and return its result", async () => {
  const client = new ClientUnderTest();
  const { kv } = client;
  const calls = [
    [() => kv.increment("a"), { op: "increment", value: 5 }, 5],
    [
      () => kv.increment("a", -2, { min: 0, max: 9, ttl: "1m", idempotencyKey: "order 3" }),
      { op: "increment", value: 0 },
      0,
    ],
    [() => kv.touch("a", { ttl: 60 }), { op: "touch", found: true }, true],
    [() => kv.touch("a", { expirationTtl: 60 }), { op: "touch", found: true }, true],
    [() => kv.touch("a", { ttl: null }), { op: "touch", found: false }, false],
  ] as const;
  for (const [call, result, expected] of calls) {
    client.faults.push(outcome(result));
    expect(await call()).toBe(expected);
  }
  expect(await Promise.all(client.requests.map((request) => request.json()))).toEqual([
    { if: [], then: [{ op: "increment", key: "a", by: 1 }] },
    { if: [], then: [{ op: "increment", key: "a", by: -2, min: 0, max: 9, ttl: "1m" }] },
    { if: [], then: [{ op: "touch", key: "a", ttl: 60 }] },
    { if: [], then: [{ op: "touch", key: "a", ttl: 60 }] },
    { if: [], then: [{ op: "touch", key: "a" }] },
  ]);
  expect(client.requests[1]!.headers.get("Idempotency-Key")).toBe("order 3");
});

test("The outcome of an increment beyond its bounds is known, also after a lost response", async () => {
  const client = new ClientUnderTest();
  await client.kv.put("a", "1");
  const problem = {
    code: "out_of_bounds",
    outcome: "not_applied",
    retryable: false,
    detail: "the new value would be below min or above max",
    value: 1,
  };
  client.faults.push("loseRequest", Response.json(problem, { status: 409 }));
  const call = client.kv.increment("a", -2, { min: 0 });
  await expect(call).rejects.toMatchObject({
    code: "out_of_bounds",
    outcome: "not_applied",
    details: { value: 1 },
  });
});

describe("A counter", () => {
  test("stays within its bounds", async () => {
    const { kv } = new ClientUnderTest();
    await kv.put("stock", 2);
    const orders = Array.from({ length: 5 }, () =>
      kv
        .increment("stock", -1, { min: 0 })
        .catch((error: unknown) => (error as QuorumKVError).code),
    );
    const refused = ["out_of_bounds", "out_of_bounds", "out_of_bounds"];
    expect((await Promise.all(orders)).map(String).toSorted()).toEqual(["0", "1", ...refused]);
    await expect(kv.increment("stock", 4, { max: 3 })).rejects.toMatchObject({
      code: "out_of_bounds",
      outcome: "not_applied",
      status: 409,
      details: { key: "stock", value: 0 },
    });
    expect(await kv.get("stock")).toBe("0");
  });

  test("gets its time to live when it is created", async () => {
    const { kv } = new ClientUnderTest();
    const count = () => kv.increment("requests", 1, { max: 2, ttl: "1m" });
    expect([await count(), await count()]).toEqual([1, 2]);
    await expect(count()).rejects.toMatchObject({ code: "out_of_bounds" });
    vi.setSystemTime(Date.now() + 61_000);
    expect(await count()).toBe(1);
  });

  test.each([
    [{ expirationTtl: 60 }, 60],
    [{ ttl: null, expirationTtl: 60 }, 60],
    [{ ttl: "2m", expirationTtl: 60 }, 120],
    [{ ttl: null, expirationTtl: null }, null],
  ])("takes its time to live from %j, as put does", async (options, seconds) => {
    const client = new ClientUnderTest();
    const warn = vi.fn<(message: string) => void>();
    const kv = new QuorumKV({ fetch: client.fetch }, { namespace: client.store.namespace, warn });
    await kv.put("a", "1", options);
    await kv.increment("b", 1, options);
    await kv.txn().increment("c", 1, options).commit();
    const expires = seconds === null ? null : Date.now() / 1000 + seconds;
    for (const key of ["a", "b", "c"]) expect(await kv.entry(key)).toMatchObject({ expires });
    expect(warn).not.toHaveBeenCalled();
  });

  test("is not created with a time to live that is no number", async () => {
    const { kv } = new ClientUnderTest();
    const call = kv.increment("a", 1, { expirationTtl: Number.NaN });
    await expect(call).rejects.toMatchObject({ outcome: "not_applied" });
    expect(await kv.get("a")).toBeNull();
  });

  test("counts once if a response is lost", async () => {
    const client = new ClientUnderTest();
    await client.kv.put("a", "1");
    client.faults.push("loseResponse", "loseResponse");
    expect(await client.kv.increment("a", 1, { max: 2 })).toBe(2);
    expect(await client.kv.get("a")).toBe("2");
  });

  test("that would leave its bounds undoes the whole transaction", async () => {
    const { kv } = new ClientUnderTest();
    const order = kv.txn().put("order", { items: 3 }).increment("stock", -3, { min: 0 });
    await expect(order.commit()).rejects.toMatchObject({ code: "out_of_bounds" });
    expect(await kv.get("order")).toBeNull();
  });
});

test("touch changes the expiry, and nothing else", async () => {
  const { kv } = new ClientUnderTest();
  const expires = Date.now() / 1000 + 90;
  const { revision } = await kv.put("a", "1", { ttl: 60, metadata: 1, contentType: "text/css" });
  const attributes = { value: "1", metadata: 1, contentType: "text/css", createRevision: revision };
  for (const [options, end] of [
    [{ ttl: "2m" }, Date.now() / 1000 + 120],
    [{ expires }, expires],
    [{ expires: null }, null],
  ] as const) {
    expect(await kv.touch("a", options)).toBe(true);
    expect(await kv.entry("a")).toMatchObject({ ...attributes, expires: end });
  }
  expect(await kv.touch("none", { ttl: 60 })).toBe(false);
  const { results } = await kv.txn().touch("a", { ttl: 60 }).touch("none", { ttl: 60 }).commit();
  expect(results.map((each) => "found" in each && each.found)).toEqual([true, false]);
});

test("The refusal of a number with a line break names the line break", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("n", "5\n");
  await expect(kv.increment("n")).rejects.toThrow("line break");
});
