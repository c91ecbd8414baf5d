/** A store that does not respond, whose address users should learn while the client tries again. */
import { expect, test, vi } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import { maxWaitMs } from "../support/eventually.ts";

const refuse = (): Promise<Response> => {
  const cause = Object.assign(new Error("connect ECONNREFUSED"), { code: "ECONNREFUSED" });
  return Promise.reject(new TypeError("fetch failed", { cause }));
};

const found = (): Response => new Response("x", { headers: { "KV-Revision": "1" } });

test("The error names the address and the reason", async () => {
  const address = `127.0.0.1:${await reservePort()}`;
  await expect(new QuorumKV(`http://${address}`, { retryMs: 0 }).get("a")).rejects.toMatchObject({
    code: "connection_failed",
    message: `no response from http://${address}: connect ECONNREFUSED ${address}`,
  });
  const binding = { fetch: refuse };
  await expect(new QuorumKV(binding).put("a", "1")).rejects.toThrow(
    "no response from the service binding: connect ECONNREFUSED",
  );
});

test("An outage is reported once, and before the request fails", async () => {
  const url = "http://outage.test";
  const messages: string[] = [];
  let isRunning = false;
  const options = {
    fetch: () => (isRunning ? Promise.resolve(found()) : refuse()),
    warn: (message: string) => void messages.push(message),
  };
  const reads = [1, 2].map(() => new QuorumKV(url, options).get("a"));
  const message = `no response from ${url}: connect ECONNREFUSED; trying again`;
  await vi.waitFor(() => expect(messages).toEqual([message]), maxWaitMs);
  isRunning = true;
  expect(await Promise.all(reads)).toEqual(["x", "x"]);
  isRunning = false;
  const next = new QuorumKV(url, options).get("a");
  await vi.waitFor(() => expect(messages).toEqual([message, message]), maxWaitMs);
  isRunning = true;
  expect(await next).toBe("x");
});

test("By default, an outage is printed as a warning", async () => {
  const warn = vi.spyOn(console, "warn").mockReturnValue();
  let isRunning = false;
  const fetch = () => (isRunning ? Promise.resolve(found()) : refuse());
  const read = new QuorumKV("http://default.test", { fetch }).get("a");
  await vi.waitFor(() => expect(warn).toHaveBeenCalled(), maxWaitMs);
  isRunning = true;
  await read;
  expect(warn.mock.calls).toEqual([
    ["quorumkv: no response from http://default.test: connect ECONNREFUSED; trying again"],
  ]);
  warn.mockRestore();
});

test("A short interruption is not reported", async () => {
  // A busy machine must not make it longer.
  vi.useFakeTimers({ toFake: ["Date"] });
  const messages: string[] = [];
  let attempts = 0;
  const options = {
    fetch: () => (++attempts > 2 ? Promise.resolve(found()) : refuse()),
    warn: (message: string) => void messages.push(message),
  };
  expect(await new QuorumKV("http://short.test", options).get("a")).toBe("x");
  expect(messages).toEqual([]);
  vi.useRealTimers();
});
