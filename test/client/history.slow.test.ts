/** `quorumkv/history` against a simulated store. */
import { expect, test } from "vitest";
import { history } from "../../src/client/history.ts";
import type { QuorumKV } from "../../src/client/index.ts";
import { codeOf, withStore } from "../structures/store.ts";
import { createToken, rootToken } from "../world/access-control.ts";

const withHistory = { vars: { DEFAULT_HISTORY: "1h", SLEEP_AFTER_MS: "1000" } };
const valuesOf = async (kv: QuorumKV, key = "k"): Promise<string[]> =>
  (await Array.fromAsync(history(kv, key))).map(({ value }) => value);

test("lists the values of a key with their times, with one request", () =>
  withStore(async (store) => {
    const { kv, world } = store;
    const seconds: number[] = [];
    for (const n of [1, 2, 3]) {
      await kv.put("other", "x");
      await kv.put("k", { n });
      seconds.unshift(Date.now() / 1000);
      await world.pause(60_000);
    }
    const entries = history(kv.cached("1m"), "k", { type: "json" });
    const requests = await store.count(async () =>
      expect(await Array.fromAsync(entries)).toMatchObject([
        { value: { n: 3 }, revision: 9, replaced: null },
        { value: { n: 2 }, revision: 7, replaced: expect.closeTo(seconds[0]!, -1) },
        { value: { n: 1 }, revision: 5, replaced: expect.closeTo(seconds[1]!, -1) },
      ]),
    );
    expect(requests).toBe(1);
  }, withHistory));

test("finds the values of a deleted key, and those before its new creation", () =>
  withStore(async ({ kv }) => {
    for (let i = 0; i < 20; i++) await kv.increment("other");
    for (const value of ["1", "2"]) await kv.put("k", value);
    await kv.delete("k");
    for (let i = 0; i < 9; i++) await kv.increment("other");
    expect(await valuesOf(kv)).toEqual(["2", "1"]);
    await kv.put("b", "1");
    await kv.delete("b");
    for (let i = 0; i < 9; i++) await kv.increment("other");
    await kv.put("b", "2");
    expect([await valuesOf(kv, "b"), await valuesOf(kv, "never")]).toEqual([["2", "1"], []]);
  }, withHistory));

test("finds the values of a key that restores have removed and replaced", () =>
  withStore(async ({ kv, world }) => {
    const { text: body } = await world.succeed("enam", "GET", "/export");
    for (const value of ["1", "2"]) await kv.put("k", value);
    await world.succeed("enam", "POST", "/import?replace", { body });
    expect(await valuesOf(kv)).toEqual(["2", "1"]);
    await kv.put("k", "3");
    const { text: later } = await world.succeed("enam", "GET", "/export");
    await kv.put("k", "4");
    await world.succeed("enam", "POST", "/import?replace", { body: later });
    expect(await valuesOf(kv)).toEqual(["3", "4", "3", "2", "1"]);
  }, withHistory));

test("ends where the history ends", () =>
  withStore(async ({ kv, world }) => {
    for (const value of ["1", "2"]) await kv.put("k", value);
    await world.pause(3 * 3_600_000);
    await kv.put("k", "3");
    expect(await valuesOf(kv)).toEqual(["3", "2"]);
  }, withHistory));

test("needs only the permission to read the key", () =>
  withStore(async (store) => {
    store.world.beginDeployment({ KV_ROOT_TOKEN: rootToken });
    store.world.forget();
    const root = store.open({ token: rootToken });
    await root.put("k", "1");
    await root.delete("k");
    const scope = { namespaces: ["shop"], prefixes: ["k"], can: ["read"] };
    const kv = store.open({ token: (await createToken(store.world, scope)).token });
    expect(await valuesOf(kv)).toEqual(["1"]);
    expect(await codeOf(valuesOf(kv, "b"))).toBe("forbidden");
  }, withHistory));

test("throws without history, and for a stream", () =>
  withStore(async ({ kv }) => {
    await kv.put("k", "1");
    await expect(valuesOf(kv)).rejects.toThrow("keeps no history");
    expect(await codeOf(history(kv, "k", { type: "stream" as "text" }).next())).toBe(
      "bad_parameter",
    );
  }));

test("finds short-lived values long before a deletion, for a token that can only read", () =>
  withStore(async (store) => {
    store.world.beginDeployment({ KV_ROOT_TOKEN: rootToken });
    store.world.forget();
    const root = store.open({ token: rootToken });
    const reader = store.open({ token: (await createToken(store.world)).token });
    for (const value of ["admin", "user"]) {
      await root.put("k", value);
      await root.delete("k");
      await Promise.all(Array.from({ length: 40 }, (_, i) => root.put(`other${i}`, "")));
    }
    expect(await valuesOf(reader)).toEqual(["user", "admin"]);
    expect((await history(root, "k", null as never).next()).value).toMatchObject({ value: "user" });
  }, withHistory));

test("continues on further pages, although the key changes meanwhile", () =>
  withStore(async (store) => {
    await Promise.all(Array.from({ length: 120 }, () => store.kv.increment("k")));
    const values: string[] = [];
    const requests = await store.count(async () => {
      for await (const { value } of history(store.kv, "k"))
        if (values.push(value) === 1) await store.kv.put("k", "new");
    });
    expect(values).toEqual(Array.from({ length: 120 }, (_, i) => String(120 - i)));
    expect(requests).toBe(2 + 1);
  }, withHistory));

test("reads a large value that was written before the history began", () =>
  withStore(async ({ kv, world }) => {
    const large = "x".repeat(1_100_000);
    await kv.put("k", large);
    await kv.put("other", "");
    await world.succeed("enam", "PUT", "/history?keep=1h");
    await kv.put("k", "small");
    expect((await valuesOf(kv)).map(({ length }) => length)).toEqual([5, large.length]);
  }));
