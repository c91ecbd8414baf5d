import { describe, expect, test, vi } from "vitest";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import { QuorumKVError } from "../../src/client/index.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { scenarios } from "./workers-kv/scenarios.ts";

onRealStores();

const refused = (operation: string) => `KV ${operation} failed: 429 Too Many Requests`;

/** A namespace for a request, and another client that changes keys meanwhile. */
function open() {
  const client = new ClientUnderTest();
  const begin = () => asKVNamespace(client.kv, { conflicts: "refuse" });
  return { client, others: client.kv, begin, namespace: begin() };
}

describe("A namespace that refuses conflicts", () => {
  test.each(Object.entries(scenarios))(
    "has the results of Workers KV: %s",
    async (_name, { run, workersKV, store = workersKV }) => {
      vi.useRealTimers();
      expect(await run(open().namespace)).toEqual(store);
    },
  );

  test("lets one of several requests use a code", async () => {
    const { others, begin } = open();
    await others.put("code", "ann");
    const use = async (): Promise<string | null> => {
      const namespace = begin();
      const user = await namespace.get("code");
      if (user !== null) await namespace.delete("code");
      return user;
    };
    const results = await Promise.allSettled(Array.from({ length: 5 }, use));
    const users = results.filter((each) => each.status === "fulfilled" && each.value === "ann");
    expect(users).toHaveLength(1);
    for (const each of results) {
      if (each.status === "rejected")
        expect(each.reason).toHaveProperty("message", refused("DELETE"));
    }
  });

  test.each([
    ["get", (kv: KVNamespace) => kv.get("a")],
    ["get of JSON", (kv: KVNamespace) => kv.get("a", "json")],
    ["get of a stream", (kv: KVNamespace) => kv.get("a", "stream")],
    ["getWithMetadata", (kv: KVNamespace) => kv.getWithMetadata("a")],
    ["get of several keys", (kv: KVNamespace) => kv.get(["b", "a"])],
    ["getWithMetadata of several keys", (kv: KVNamespace) => kv.getWithMetadata(["b", "a"])],
  ])("refuses writes after %s if another client has changed the key", async (_name, read) => {
    for (const before of ["1", null]) {
      const { others, namespace } = open();
      if (before !== null) await others.put("a", before);
      await read(namespace);
      await others.put("a", "2");
      const error = await namespace.put("a", "3").catch((each: unknown) => each);
      expect(error).toMatchObject({ message: refused("PUT"), cause: expect.any(QuorumKVError) });
      await expect(namespace.delete("a")).rejects.toThrow(refused("DELETE"));
      expect(await others.get("a")).toBe("2");
    }
  });

  test("compares with the first of several reads", async () => {
    const { others, namespace } = open();
    await others.put("a", "1");
    await namespace.get("a");
    await others.put("a", "2");
    expect(await namespace.get("a")).toBe("2");
    await expect(namespace.put("a", "3")).rejects.toThrow(refused("PUT"));
    // The program tries again.
    expect(await namespace.get("a")).toBe("2");
    await namespace.put("a", "3");
    expect(await others.get("a")).toBe("3");
  });

  test("refuses to write a value that has expired, or was deleted", async () => {
    const { others, namespace } = open();
    await others.put("a", "1", { ttl: 60 });
    await others.put("b", "1");
    await namespace.get(["a", "b"]);
    vi.setSystemTime(Date.now() + 61_000);
    await others.delete("b");
    for (const key of ["a", "b"]) {
      await expect(namespace.put(key, "2")).rejects.toThrow(refused("PUT"));
    }
  });

  test("accepts its own writes, also at the same time", async () => {
    const { others, namespace } = open();
    await Promise.all([
      namespace.get("a"),
      namespace.put("a", "1"),
      namespace.put("a", "2", { expirationTtl: 60 }),
      namespace.get(["a", "b"]),
      namespace.put("b", "1"),
      namespace.delete("a"),
      namespace.put("a", "3"),
    ]);
    await namespace.delete("b");
    await namespace.delete("b");
    expect([await others.get("a"), await others.get("b")]).toEqual(["3", null]);
  });

  test("writes keys that it has not read, as without the option", async () => {
    const { others, namespace } = open();
    await namespace.put("a", "1");
    await others.put("a", "2");
    await namespace.put("a", "3");
    expect(await others.get("a")).toBe("3");
  });

  test("reads more than 128 keys with a request for each 128", async () => {
    const { client, others, namespace } = open();
    const keys = Array.from({ length: 300 }, (_, i) => `key ${i}`);
    await others.put("key 299", "1");
    client.requests.length = 0;
    expect([...(await namespace.get(keys)).values()]).toEqual([
      ...keys.slice(1).map(() => null),
      "1",
    ]);
    expect(client.requests).toHaveLength(3);
    await others.put("key 299", "2");
    await expect(namespace.put("key 299", "3")).rejects.toThrow(refused("PUT"));
  });
});

test("An unknown value of the option is an error", () => {
  const options = { conflicts: "reject" } as object;
  expect(() => asKVNamespace(new ClientUnderTest().kv, options)).toThrow(
    'conflicts must be "refuse"',
  );
});
