/** An application can pass one signal to all its calls. No call may leave anything on it. */
import { getEventListeners } from "node:events";
import { afterEach, expect, test, vi } from "vitest";
import * as z from "zod/mini";
import { QuorumKV } from "../../src/client/index.ts";
import { collection } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { calls, errorOf } from "./all-calls.ts";
import { ClientUnderTest } from "./client-under-test.ts";
import { storeHeaders } from "./store-response.ts";

afterEach(() => void vi.restoreAllMocks());

/** Returns a signal, and a function that counts what is attached to it. A signal of `AbortSignal.any` cannot be detached. */
function observe() {
  const controller = new AbortController();
  const { signal } = controller;
  const any = vi.spyOn(AbortSignal, "any");
  const attached = (): number =>
    getEventListeners(signal, "abort").length +
    any.mock.calls.filter(([sources]) => [...sources].includes(signal)).length;
  return { controller, signal, attached };
}

const refuse = async (): Promise<Response> =>
  Response.json(
    { code: "forbidden", outcome: "not_applied", retryable: false, detail: "no" },
    { status: 403 },
  );

/** The client cannot see the end of these responses, so the runtime has to collect their signals. */
const streamed = new Set(["get of a stream", "cached has"]);
const names = Object.keys(calls).filter((name) => !streamed.has(name));

test.each(names)("A failed %s leaves nothing on its signal", async (name) => {
  const { signal, attached } = observe();
  const error = await errorOf(calls[name]!(new QuorumKV({ fetch: refuse }), { signal }));
  expect([error, attached()]).toMatchObject([{ code: "forbidden" }, 0]);
});

test("Successful calls, a watch, a lock and a lease leave nothing on their signal", async () => {
  const { kv } = new ClientUnderTest();
  const { signal, attached } = observe();
  for (const name of names) if (!/watch|lock|lease/.test(name)) await calls[name]!(kv, { signal });
  await (await kv.lock("lock", { signal })).release({ signal });
  await (await kv.lease({ signal })).revoke({ signal });
  for await (const _ of kv.watch({ from: 0, signal })) break;
  expect(attached()).toBe(0);
});

test("Collections and queues leave nothing on their signal", async () => {
  const kv = new QuorumKV({ fetch: refuse });
  const { signal, attached } = observe();
  const users = collection("users", z.string())(kv);
  const mails = queue("mails", z.string())(kv);
  for (const call of [
    () => users.get("a", { signal }),
    () => users.watch({ signal }).next(),
    () => mails.enqueue("a", { signal }),
    () => mails.drain(() => {}, { signal }),
    () => mails.listen(() => {}, { signal }),
  ])
    expect([await errorOf(call()), attached()]).toMatchObject([{ code: "forbidden" }, 0]);
});

test("Parallel calls share one listener, of which Node does not warn, and all end with it", async () => {
  const { controller, signal, attached } = observe();
  const kv = new QuorumKV({ fetch: () => new Promise(() => {}) }, { retryMs: 0 });
  const errors = Array.from({ length: 20 }, () => errorOf(kv.get("a", { signal })));
  await errorOf(new QuorumKV({ fetch: refuse }).get("a", { signal }));
  expect(attached()).toBe(1);
  controller.abort("enough");
  expect([await Promise.all(errors), attached()]).toEqual([Array(20).fill("enough"), 0]);
});

test("The signal still aborts the request of a stream that get has returned", async () => {
  const { controller, signal } = observe();
  let ofRequest: AbortSignal | null | undefined;
  const fetch = async (_url: string, init?: RequestInit): Promise<Response> => {
    ofRequest = init?.signal;
    return new Response("a", { headers: storeHeaders });
  };
  await new QuorumKV({ fetch }).get("a", { type: "stream", signal });
  expect(getEventListeners(signal, "abort")).toEqual([]);
  controller.abort("enough");
  expect(ofRequest?.reason).toBe("enough");
});
