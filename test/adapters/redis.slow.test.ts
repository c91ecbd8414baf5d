import { createHash } from "node:crypto";
import { describe, expect, test, vi } from "vitest";
import { asRedis, asUpstash } from "../../src/adapters/redis.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores, startMs } from "../edge/store-under-test.ts";

onRealStores();

const pass = (ms: number): void => void vi.setSystemTime(Date.now() + ms);

/** All keys of a scan. */
async function scan(lists: AsyncIterable<string[]>): Promise<string[]> {
  const keys: string[] = [];
  for await (const list of lists) keys.push(...list);
  return keys.toSorted();
}

describe.each(["", "app/"])("The calls of Redis with the prefix %j", (prefix) => {
  const open = () => {
    const { kv } = new ClientUnderTest();
    return { kv, redis: asRedis(kv, prefix, { all: prefix === "" }) };
  };

  test("store, read and delete values", async () => {
    const { kv, redis } = open();
    expect(await redis.get("a")).toBeNull();
    expect(await redis.set("a", "1")).toBe("OK");
    await redis.set("b", "2");
    expect(await kv.get(`${prefix}a`)).toBe("1");
    expect(await redis.mGet(["b", "none", "a", "b"])).toEqual(["2", null, "1", "2"]);
    expect(await redis.del("a")).toBe(1);
    expect(await redis.del(["a", "b"])).toBe(1);
    expect(await redis.del([])).toBe(0);
    expect(await redis.get("b")).toBeNull();
  });

  test("list and delete the keys of a pattern", async () => {
    const { kv, redis } = open();
    const keys = Array.from({ length: 130 }, (_, i) => `sess:${100 + i}`);
    await Promise.all([...keys, "user:1"].map((key) => redis.set(key, "1")));
    await kv.put("elsewhere", "1");
    expect(await scan(redis.scanIterator({ MATCH: "sess:*", COUNT: 100 }))).toEqual(keys);
    expect(await scan(redis.scanIterator())).toContain("user:1");
    expect(await redis.del(keys)).toBe(130);
    expect(await scan(redis.scanIterator({ MATCH: "sess:*" }))).toEqual([]);
    expect(await redis.get("user:1")).toBe("1");
  });
});

describe("The calls of Redis", () => {
  const open = () => asRedis(new ClientUnderTest().kv);

  test.each([
    [{ EX: 60 }, 60],
    [{ PX: 60_500 }, 60.5],
    [{ PX: 20 }, 1],
    [{ EXAT: startMs / 1000 + 30 }, 30],
    [{ PXAT: startMs + 2500 }, 2.5],
    [{ expiration: { type: "EX", value: 60 }, PX: undefined }, 60],
    [{ expiration: { type: "PXAT", value: startMs + 2500 } }, 2.5],
  ] as const)("accept the expiry %j", async (options, seconds) => {
    const { kv } = new ClientUnderTest();
    await asRedis(kv).set("a", "1", options);
    expect((await kv.entry("a"))!.expires).toBe(startMs / 1000 + seconds);
  });

  test("extend the life of a value without changing it", async () => {
    const redis = open();
    await redis.set("a", "1", { EX: 10 });
    pass(9000);
    expect([await redis.expire("a", 10), await redis.expire("none", 10)]).toEqual([1, 0]);
    pass(9000);
    expect(await redis.get("a")).toBe("1");
    pass(1000);
    expect(await redis.get("a")).toBeNull();
    await redis.set("a", "1");
    expect([await redis.expire("a", 0), await redis.expire("a", -1)]).toEqual([1, 0]);
    expect(await redis.get("a")).toBeNull();
  });

  test("give a value to one of several callers", async () => {
    const redis = open();
    await redis.set("code", "ann");
    const taken = await Promise.all(Array.from({ length: 5 }, () => redis.getDel("code")));
    expect(taken.filter((value) => value !== null)).toEqual(["ann"]);
  });

  test("take the new value if it is replaced between their read and their write", async () => {
    const { kv } = new ClientUnderTest();
    await kv.put("code", "old");
    const entry = kv.entry.bind(kv);
    vi.spyOn(kv, "entry").mockImplementationOnce(async () => {
      const found = await entry("code");
      await kv.put("code", "new");
      return found as never;
    });
    expect(await asRedis(kv).getDel("code")).toBe("new");
  });

  test("let one of several simultaneous callers write with NX", async () => {
    const redis = open();
    const results = await Promise.all([1, 2, 3].map((n) => redis.set("a", n, { NX: true })));
    expect(results.filter((result) => result === "OK")).toHaveLength(1);
    expect(await redis.get("a")).toBe(String(results.indexOf("OK") + 1));
  });

  test("keep a value whose TTL is beyond the store's limit", async () => {
    const { kv } = new ClientUnderTest();
    const redis = asRedis(kv);
    await redis.set("a", "1", { EX: 20 * 365 * 86_400 });
    await redis.set("b", "1", { EX: 60 });
    await redis.expire("b", 20 * 365 * 86_400);
    const found = [...(await kv.entry(["a", "b"])).values()];
    expect(found).toMatchObject([{ expires: null }, { expires: null }]);
  });

  test("find the hashed keys of earlier releases", async () => {
    const { kv } = new ClientUnderTest();
    const key = "k".repeat(513);
    await kv.put(`app/sha256:${createHash("sha256").update(key).digest("hex")}`, "1");
    expect(await asRedis(kv, "app/").get(key)).toBe("1");
  });

  test("refuse options without an effect", async () => {
    const redis = open();
    const refused: readonly (readonly [() => Promise<unknown>, string])[] = [
      [() => redis.set("a", "1", { ex: 9 } as never), 'has no option "ex"'],
      [() => redis.set("a", "1", { condition: "IFDEQ" } as never), "NX, XX, IFEQ or IFNE"],
      [() => redis.set("a", "1", { condition: "IFEQ" }), "needs a matchValue"],
      [() => redis.set("a", "1", { EX: 0 }), "ttl"],
      [() => redis.set("a", "1", { EX: Number.NaN }), "ttl must be a number"],
      [() => redis.expire("a", 1, "GE" as never), "must be NX, XX, GT or LT, not GE"],
      [() => redis.expire("a", undefined as never), "ttl must be a number, not undefined"],
      [() => scan(redis.scanIterator({ match: "a*" } as never)), 'has no option "match"'],
    ];
    for (const [call, message] of refused) await expect(call()).rejects.toThrow(message);
    expect(await redis.get("a")).toBeNull();
  });
});

describe("The calls of Upstash", () => {
  test("return values with the type that they were stored with", async () => {
    const redis = asUpstash(new ClientUnderTest().kv);
    const values = [
      { id: "1" },
      [1, "2"],
      12,
      "{no json",
      false,
      "",
      "007",
      "12345678901234567890",
    ];
    for (const [i, value] of values.entries()) await redis.set(String(i), value);
    await redis.set("text", '{"id":"1"}');
    const read = await Promise.all(values.map((_, i) => redis.get(String(i))));
    expect(read).toEqual(values);
    expect(await redis.get("text")).toEqual({ id: "1" });
    expect(await redis.get("none")).toBeNull();
    expect(await redis.getdel("text")).toEqual({ id: "1" });
    expect(await redis.del("0", null, "1", "text")).toBe(2);
  });

  test("return text without automaticDeserialization", async () => {
    const redis = asUpstash(new ClientUnderTest().kv, "", {
      all: true,
      automaticDeserialization: false,
    });
    await redis.set("a", "12");
    expect(await redis.get("a")).toBe("12");
  });

  test("accept an expiry, and refuse unknown options", async () => {
    const redis = asUpstash(new ClientUnderTest().kv);
    await redis.set("a", "1", { ex: 10 });
    pass(10_000);
    expect(await redis.get("a")).toBeNull();
    await expect(async () => redis.set("a", "1", { ttl: 5 })).rejects.toThrow(
      'has no option "ttl": it takes the options { ex, px',
    );
  });
});
