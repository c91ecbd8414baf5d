/** Imitates what other runtimes and test tools lack or replace. test/package/runtimes.test.ts runs the real ones. */
import { getEventListeners } from "node:events";
import { runInNewContext } from "node:vm";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { QuorumKVEvents } from "../../src/adapters/mcp.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { needsFreshSequence } from "../../src/client/connection/floors.ts";
import { QuorumKV } from "../../src/client/index.ts";
import { Namespaces } from "../../src/client/namespaces.ts";
import { copyData } from "../../src/structures/copy.ts";
import { calls, errorOf } from "./all-calls.ts";
import { ClientUnderTest } from "./client-under-test.ts";
import { storeHeaders } from "./store-response.ts";

afterEach(() => void vi.unstubAllGlobals());

const url = "http://globals.test";
const respond = (body: ReadableStream | string | null, status = 200): Response =>
  new Response(body, { status, headers: storeHeaders });
const clientOf = (response: Response): QuorumKV =>
  new QuorumKV({ url, retryMs: 0, fetch: async () => response });
const inParts = (...parts: string[]): ReadableStream =>
  new ReadableStream({
    start(controller) {
      for (const part of parts) controller.enqueue(Buffer.from(part));
      controller.close();
    },
  });

describe("Without AbortSignal.any", () => {
  const any = Object.getOwnPropertyDescriptor(AbortSignal, "any")!;
  // The store runs in the same process, and needs the function.
  const hidden = {
    get: (): unknown =>
      /src.(client|adapters|structures)/.test(new Error("caller").stack!.split("\n")[2]!)
        ? undefined
        : any.value,
  };
  beforeEach(() => void Object.defineProperty(AbortSignal, "any", hidden));
  afterEach(() => void Object.defineProperty(AbortSignal, "any", any));

  test("calls succeed, and leave no listener on their signal", async () => {
    const { kv } = new ClientUnderTest();
    const { signal } = new AbortController();
    for (const [name, call] of Object.entries(calls))
      if (!/watch|lock|lease|stream/.test(name)) await call(kv, { signal });
    for await (const _ of kv.watch({ from: 0, signal })) break;
    expect(await kv.get("missing", { type: "stream", signal })).toBeNull();
    expect(getEventListeners(signal, "abort")).toEqual([]);
  });

  test("a stream leaves no listener once it is read, is cancelled or has failed", async () => {
    const { signal } = new AbortController();
    const get = (body: ReadableStream | null) =>
      clientOf(respond(body)).get("a", { type: "stream", signal });
    expect(await new Response(await get(inParts("a", "b"))).text()).toBe("ab");
    expect(await new Response(await get(null)).text()).toBe("");
    const cancel = vi.fn<() => void>();
    await (await get(new ReadableStream({ cancel })))!.cancel();
    expect(cancel).toHaveBeenCalledOnce();
    const broken = await get(new ReadableStream({ pull: (to) => to.error(new Error("cut")) }));
    await expect(new Response(broken).text()).rejects.toThrow("cut");
    expect(getEventListeners(signal, "abort")).toEqual([]);
  });

  test.each(["a pending call", "a returned stream"])(
    "a signal aborts the request of %s",
    async (kind) => {
      const controller = new AbortController();
      const sent = Promise.withResolvers<AbortSignal>();
      const fetch = async (_url: string, init?: RequestInit): Promise<Response> => {
        sent.resolve(init!.signal!);
        return respond(new ReadableStream());
      };
      const [kv, { signal }] = [new QuorumKV({ url, fetch }), controller];
      if (kind === "a returned stream") await kv.get("a", { type: "stream", signal });
      else await Promise.race([kv.get("a", { signal }), sent.promise]);
      controller.abort("enough");
      expect((await sent.promise).reason).toBe("enough");
    },
  );

  test("an MCP client gets the events of another server", async () => {
    const { kv } = new ClientUnderTest();
    const open = () => {
      const events = new QuorumKVEvents(kv, { prefix: "mcp/" });
      onTestFinished(() => events.close());
      return events;
    };
    const sent = Promise.withResolvers<unknown>();
    const first = await open().storeEvent("s", {});
    await open().replayEventsAfter(first, { send: async (_, message) => sent.resolve(message) });
    await open().storeEvent("s", { id: 1, result: {} });
    expect(await sent.promise).toEqual({ id: 1, result: {} });
  });
});

describe("With a Blob that Response does not know", () => {
  beforeEach(
    () =>
      void vi.stubGlobal(
        "Blob",
        class {
          readonly size = 0;
        },
      ),
  );

  test("values and errors can arrive in several parts", async () => {
    expect(await clientOf(respond(inParts("a", "b", "c"))).get("a")).toBe("abc");
    const problem = inParts(
      '{"code":"forbidden","detail":"no",',
      '"outcome":"not_applied","retryable":false}',
    );
    expect(await errorOf(clientOf(respond(problem, 403)).get("a"))).toMatchObject({
      code: "forbidden",
    });
  });

  test("a response without a body is an empty stream", async () => {
    const stream = await clientOf(respond(null)).get("a", "stream");
    expect((await stream!.getReader().read()).done).toBe(true);
  });

  test("unstorage stores a long key", async () => {
    const driver = quorumkvDriver({ client: new ClientUnderTest().kv, all: true });
    const key = "k".repeat(3000);
    await driver.setItem(key, "ü");
    expect(await driver.getItem(key)).toBe("ü");
  });
});

describe("If fetch keeps a clone of each response", () => {
  /** The cancellation of one branch settles only when the other has ended. */
  const fetch = async (): Promise<Response> => respond(new ReadableStream().tee()[0]);

  test("getMeta of unstorage returns", async () => {
    const driver = quorumkvDriver({ client: new QuorumKV({ url, fetch }), base: "app" });
    expect(await driver.getMeta("a")).toHaveProperty("revision");
  });

  test("an export can be cancelled", async () => {
    const stream = await new Namespaces({ url, fetch }).export("shop");
    await expect(stream.cancel()).resolves.toBeUndefined();
  });
});

describe("An object of another realm", () => {
  test("can be the URL of a store", async () => {
    const foreign = new URL(url);
    vi.stubGlobal("URL", class extends URL {});
    const fetch = async (target: string): Promise<Response> => respond(new URL(target).origin);
    expect(await new QuorumKV(foreign, { fetch }).get("a")).toBe(url);
    expect(await new QuorumKV({ url: foreign as never, fetch }).get("a")).toBe(url);
  });

  test("can be the cause of a failed fetch", async () => {
    const cause: unknown = runInNewContext('new Error("ECONNREFUSED")');
    const fetch = () => Promise.reject(new TypeError("fetch failed", { cause }));
    await expect(new QuorumKV({ url, fetch, retryMs: 0 }).get("a")).rejects.toThrow("ECONNREFUSED");
  });

  test("counts as a large body", () => {
    const body = runInNewContext("new Uint8Array(2 ** 21)") as Uint8Array;
    expect(needsFreshSequence({ method: "PUT", path: "/keys/a", isWrite: true, body })).toBe(true);
  });

  test("reaches a schema as a Buffer if it is one", () => {
    vi.stubGlobal("Uint8Array", runInNewContext("Uint8Array"));
    expect(Buffer.isBuffer(copyData(Buffer.from("a")))).toBe(true);
  });
});
