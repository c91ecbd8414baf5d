import { createStorage } from "unstorage";
import bindingDriver from "unstorage/drivers/cloudflare-kv-binding";
import { describe, expect, test, vi } from "vitest";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import { QuorumKVError } from "../../src/client/index.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores, startMs } from "../edge/store-under-test.ts";
import { scenarios } from "./workers-kv/scenarios.ts";

onRealStores();

describe("asKVNamespace", () => {
  test.each(Object.entries(scenarios))(
    "%s",
    async (_name, { run, workersKV, store = workersKV }) => {
      // One lets a value expire.
      vi.useRealTimers();
      const { kv } = new ClientUnderTest();
      expect(await run(asKVNamespace(kv))).toEqual(store);
    },
  );

  test("shares its values with the client", async () => {
    const { kv } = new ClientUnderTest();
    const namespace = asKVNamespace(kv);
    await kv.put("a", "1", { ttl: 1.5, metadata: { by: "ann" } });
    expect(await namespace.list()).toEqual({
      // A value exists before the time of its expiration.
      keys: [{ name: "a", metadata: { by: "ann" }, expiration: startMs / 1000 + 2 }],
      list_complete: true,
      cacheStatus: null,
    });
    await namespace.put("a", "2", { expirationTtl: 10 });
    expect(await kv.entry("a")).toMatchObject({ value: "2", version: 2, metadata: null });
  });

  test("stores nothing under a key that is undefined, which all such callers would share", async () => {
    const namespace = asKVNamespace(new ClientUnderTest().kv);
    const missing = undefined as never;
    await expect(namespace.put(missing, "ann")).rejects.toThrow("Key name cannot be undefined.");
    // Applications look up the session of a visitor without a cookie.
    expect(await namespace.get(missing)).toBeNull();
    await namespace.put("undefined", "text");
    expect(await namespace.get("undefined")).toBe("text");
  });

  test("passes options of the client on", async () => {
    const client = new ClientUnderTest();
    const namespace = asKVNamespace(client.kv);
    await namespace.get("a", { type: "text", consistency: "any" } as { type: "text" });
    expect(client.requests.at(-1)!.url).toContain("consistency=any");
  });

  test("works as the binding of unstorage, and refuses options that Workers KV ignores", async () => {
    const { kv } = new ClientUnderTest();
    const namespace = asKVNamespace(kv);
    const storage = createStorage({ driver: bindingDriver({ binding: namespace }) });
    await storage.setItem("a", "1", { ttl: 0 });
    await storage.setItem("b", "1", { ttl: 5 });
    expect(await storage.getKeys()).toEqual(["a", "b"]);
    for (const [name, value] of Object.entries({ ttl: 5, ifRevision: 1, lease: "none" })) {
      const options: object = { [name]: value };
      await expect(namespace.put("c", "1", options)).rejects.toThrow(`no option "${name}"`);
      await expect(namespace.get("a", options)).rejects.toThrow(`no option "${name}"`);
    }
    // A listed key and a read can be the options of a copy.
    await namespace.put("d", "1", (await namespace.list({ prefix: "b" })).keys[0]);
    await namespace.put("e", "1", await namespace.getWithMetadata("a"));
    const expirations = (await kv.list()).keys.map(({ expiration }) => expiration);
    expect(expirations).toEqual([undefined, startMs / 1000 + 60, startMs / 1000 + 60, undefined]);
  });

  test("reads several keys with dot segments, and keeps them apart from their escapes", async () => {
    const namespace = asKVNamespace(new ClientUnderTest().kv);
    const keys = ["a/../b", "a/..\uFDD0;/b", "./."];
    for (const key of keys) await namespace.put(key, key);
    expect([...(await namespace.get(keys))]).toEqual(keys.map((key) => [key, key]));
  });

  test("does not pass on the status of a proxy", async () => {
    const client = new ClientUnderTest({ retryMs: 0 });
    client.faults.push(new Response("Not found", { status: 404 }));
    await expect(asKVNamespace(client.kv).get("a")).rejects.toThrow(/^KV GET failed: 503 /);
  });

  test("throws the errors of Workers KV, with that of the store as the cause", async () => {
    const client = new ClientUnderTest({ retryMs: 0 });
    const namespace = asKVNamespace(client.kv);
    client.faults.push("loseRequest", new Response("<html>", { status: 200 }));
    const errors = [
      await namespace.get("a").catch((error: unknown) => error),
      await namespace.put("a", "1").catch((error: unknown) => error),
      await namespace.delete("\ud800").catch((error: unknown) => error),
    ] as Error[];
    expect(errors.map(({ message }) => message)).toEqual([
      "KV GET failed: 503 no response from http://store.test: fetch failed",
      expect.stringMatching(/^KV PUT failed: 503 the response is not from a quorumkv store/),
      "KV DELETE failed: 400 the key is not valid Unicode",
    ]);
    for (const { cause } of errors) expect(cause).toBeInstanceOf(QuorumKVError);
  });
});
