/** The stream of a `put`: its length and its time. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { errorOf } from "./all-calls.ts";
import { storeHeaders } from "./store-response.ts";
import { onVirtualTime, pass } from "./virtual-time.ts";

onVirtualTime();

const half = new Uint8Array(600_000);
const length = 2 * half.length;
const never = new Promise<never>(() => {});

/** Yields bytes, waits for a number of ms, and throws errors. */
async function* sender(...steps: (Uint8Array | number | Error | Promise<never>)[]) {
  for (const step of steps) {
    if (step instanceof Error) throw step;
    if (typeof step === "number") await new Promise((resolve) => setTimeout(resolve, step));
    else yield await step;
  }
}

/** A binding that counts the bytes of each request, and takes a failed stream for the end of a body, as workerd does. */
function open(respond = async () => new Response(null, { status: 201, headers: storeHeaders })) {
  const received: number[] = [];
  const fetch = async (url: string, init?: RequestInit) => {
    const at = received.push(0) - 1;
    const write = (part: Uint8Array) => void (received[at]! += part.length);
    await new Request(url, init).body!.pipeTo(new WritableStream({ write })).catch(() => {});
    return respond();
  };
  return { kv: new QuorumKV({ fetch }, { timeout: "2s", warn() {} }), received };
}

async function resultOf(call: Promise<unknown>) {
  const startMs = Date.now();
  const ended = errorOf(call).then((error) => ({ error, ms: Date.now() - startMs }));
  await pass();
  return ended;
}

describe.each([{}, { length }, { length: String(length) }])("With %j", (options) => {
  test("the sender's time does not count", async () => {
    const { kv, received } = open();
    const slow = sender(25_000, half, 25_000, half, 25_000);
    expect(await resultOf(kv.put("a", slow, options))).toEqual({
      error: "the call has succeeded",
      ms: 75_000,
    });
    expect(received).toEqual([length]);
  });

  test.each([
    [undefined, 30_000],
    ["1s", 1000],
  ])("a silent sender is named after the timeout %s", async (timeout, ms) => {
    const { kv, received } = open();
    const message = expect.stringContaining("the stream of the value");
    const writing = kv.put("a", sender(half, half, never), { ...options, timeout });
    expect(await resultOf(writing)).toMatchObject({
      error: { code: "timeout", outcome: "not_applied", retryable: false, message },
      ms,
    });
    expect(received).not.toContain(length);
  });

  test("the store has its timeout after the last byte", async () => {
    const { kv } = open(() => never);
    expect(await resultOf(kv.put("a", sender(half, 5000, half), options))).toMatchObject({
      error: { code: "timeout", outcome: "unknown" },
      ms: 7000,
    });
  });
});

test.each([
  ["is shorter", [half], /ended after 600000 of/],
  ["is longer", [half, half, half], /more than its length/],
  ["fails after its last byte", [half, half, new Error("a wrong checksum")], /wrong checksum/],
])("The store gets less than the length of a stream that %s", async (_, steps, cause) => {
  const { kv, received } = open();
  expect((await resultOf(kv.put("a", sender(...steps), { length }))).error).toMatchObject({
    code: "bad_value",
    outcome: "not_applied",
    message: expect.stringMatching(cause),
  });
  expect(received).toEqual([half.length]);
});

test("A cancelled upload never sends its last byte", async () => {
  const { kv, received } = open();
  const controller = new AbortController();
  setTimeout(() => controller.abort("cancelled"), 500);
  const writing = kv.put("a", sender(half, half, 1000), { length, signal: controller.signal });
  expect(await resultOf(writing)).toEqual({ error: "cancelled", ms: 500 });
  expect(received).toEqual([half.length]);
});

test("Only a small stream with a length is retried", async () => {
  for (const parts of [[half], [half, half]]) {
    const { kv, received } = open(() => Promise.reject(new TypeError("fetch failed")));
    const options = { length: parts.length * half.length, idempotencyKey: "once" };
    const { error } = await resultOf(kv.put("a", sender(...parts), options));
    expect(error).toMatchObject({ outcome: "unknown" });
    expect(received.length > 1).toBe(parts.length === 1);
  }
});

test.each([
  [-1, "bad_parameter"],
  [1.5, "bad_parameter"],
  ["", "bad_parameter"],
  [NaN, "bad_parameter"],
  [0, "bad_value"],
  [26 * 2 ** 20, "value_too_large"],
])("The length %j is refused before any request", async (given, code) => {
  const { kv, received } = open();
  await expect(kv.put("a", sender(half), { length: given })).rejects.toMatchObject({ code });
  expect(received).toEqual([]);
});

test("A browser, which drops the length of a request, reads the stream first", async () => {
  const has = vi.spyOn(Headers.prototype, "has").mockReturnValue(false);
  onTestFinished(() => has.mockRestore());
  const { kv, received } = open();
  await expect(kv.put("a", sender(half), { length })).rejects.toThrow("ended after");
  expect(received).toEqual([]);
});

test("The sender's time does not count as the distance of the store", async () => {
  const headers = { ...storeHeaders, "Server-Timing": "edge;dur=0" };
  let calls = 0;
  const fetch = async (url: string, init?: RequestInit) => {
    await new Request(url, init).arrayBuffer();
    if (++calls === 2) throw new TypeError("fetch failed");
    return new Response(null, { status: 201, headers });
  };
  const kv = new QuorumKV("http://behind-a-proxy.test", { fetch, timeout: "2s" });
  await resultOf(kv.put("a", sender(half, 3000, half), { length }));
  expect((await resultOf(kv.put("a", "retried"))).error).toBe("the call has succeeded");
});
