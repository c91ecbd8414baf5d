/** `quorumkv/history` against a simulated store. */
import { expect, test } from "vitest";
import { history } from "../../src/client/history.ts";
import type { QuorumKV } from "../../src/client/index.ts";
import { codeOf, withStore } from "../structures/store.ts";
import { createToken, rootToken } from "../world/access-control.ts";

const withHistory = { vars: { DEFAULT_HISTORY: "1h", SLEEP_AFTER_MS: "1000" } };
const valuesOf = async (kv: QuorumKV, key = "k"): Promise<string[]> =>
  (await Array.fromAsync(history(kv, key))).map(({ value }) => value);

test("lists the values of a key with their times, with one request for each", () =>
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
    // One is for the retention, and the others show that there is no earlier value.
    expect(requests).toBeLessThanOrEqual(1 + 3 + 5);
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

test("finds the last value of a key that a restore has removed", () =>
  withStore(async ({ kv, world }) => {
    const { text: body } = await world.succeed("enam", "GET", "/export");
    for (const value of ["1", "2"]) await kv.put("k", value);
    await world.succeed("enam", "POST", "/import?replace", { body });
    expect(await valuesOf(kv)).toEqual(["2", "1"]);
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

test("Without watch, it finds the values before a recent deletion, and reports the revisions that it skips", () =>
  withStore(async (store) => {
    store.world.beginDeployment({ KV_ROOT_TOKEN: rootToken });
    store.world.forget();
    const warnings: string[] = [];
    const open = (token: string) => store.open({ token, warn: (text) => warnings.push(text) });
    const [root, reader] = [open(rootToken), open((await createToken(store.world)).token)];
    const writeOthers = () => Promise.all(Array.from("0123456789", (key) => root.put(key, "")));
    for (const value of ["1", "2"]) await root.put("k", value);
    const { revision } = await root.delete("k");
    await writeOthers();
    expect(await valuesOf(reader)).toEqual(["2", "1"]);
    await writeOthers();
    expect([await valuesOf(root), await valuesOf(root, "never")]).toEqual([["2", "1"], []]);
    expect(warnings).toEqual([]);

    await valuesOf(reader);
    expect(warnings).toEqual([expect.stringMatching(/may lack values.*watch permission/)]);
    const gaps: boolean[] = [];
    await history(reader, "k", {
      onGap: ({ from, to }) => gaps.push(from <= revision - 2 && to >= revision),
    }).next();
    expect([gaps, warnings.length]).toEqual([[true], 1]);
    expect((await history(root, "k", null as never).next()).value).toMatchObject({ value: "2" });
  }, withHistory));
