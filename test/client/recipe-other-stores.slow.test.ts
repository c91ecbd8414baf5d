/** The tables of docs/guides/migrate.md give the results of the other stores. */
import { expect, test } from "vitest";
import { z } from "zod";
import { asUpstash } from "../../src/adapters/redis.ts";
import { queue } from "../../src/structures/queue.ts";
import { codeOf, withStore } from "../structures/store.ts";
import { run } from "../support/manual/run-examples.ts";
import { readGuide } from "./recipe-under-test.ts";

const page = readGuide("migrate");

/** Runs the first code in the right cell of the first row that begins with this text. */
function translate(start: string, names: object): Promise<unknown> {
  const row = page.split("\n").find((line) => line.startsWith(`| ${start}`));
  expect(row, start).toBeDefined();
  return run(`return ${row!.split(" | ")[1]!.split("`")[1]}`, names);
}

test.each(["ann", "12345", "1234567890123456789"])("The string %s comes back unchanged", (value) =>
  withStore(async ({ kv }) => {
    await translate("`set(key, value, { expireIn", { kv, key: "owner", value });
    expect(await translate("`get(key)` of a string", { kv, key: "owner" })).toMatchObject({
      value,
    });
    expect(await translate("`get(key)`, `mget(...keys)` of strings", { kv, key: "owner" })).toBe(
      value,
    );
  }),
);

test("A key is built as the import script builds it", () =>
  withStore(async ({ kv }) => {
    await kv.put("users/a%40b", { credits: 1 });
    expect(await translate('`get(["users", id])`', { kv, id: "a@b" })).toMatchObject({
      value: { credits: 1 },
    });
    expect(
      await translate('`get(key, { consistency: "eventual" })`', { kv, key: "users/a%40b" }),
    ).toMatchObject({ value: { credits: 1 } });
  }));

test("`max` keeps the highest number, and does not stop the other writes", () =>
  withStore(async (store) => {
    const play = (n: number, kv = store.kv) =>
      translate("`atomic().max(key, n).sum(", { kv, key: "record", other: "games", n });
    const stored = async () => [await store.kv.get("record"), await store.kv.get("games")];
    await play(0);
    expect(await stored()).toEqual(["0", "1"]);
    await Promise.all([play(90), play(40, store.open({ from: "weur" }))]);
    await play(40);
    expect(await stored()).toEqual(["90", "4"]);
  }));

test("A list stops at its limit, and has parsed values", () =>
  withStore(async ({ kv }) => {
    for (const id of "abcde") await kv.put(`posts/${id}`, { id });
    const options = { kv, limit: 2, cursor: undefined };
    for (const id of "abc") await kv.put(`users/${id}`, { id });
    expect(await translate('`list({ prefix: ["users"] }, { limit', options)).toMatchObject({
      keys: [{ value: { id: "a" } }, { value: { id: "b" } }],
    });
    expect(
      await translate("`list({ start, end }", { ...options, start: "posts/b", end: "posts/e" }),
    ).toMatchObject({
      keys: [{ value: { id: "b" } }, { value: { id: "c" } }],
    });
  }));

test("A listener runs several jobs at once", () =>
  withStore(async ({ kv, world }) => {
    const jobs = queue("jobs", z.number());
    for (const n of [1, 2, 3]) await jobs(kv).enqueue(n);
    const stop = new AbortController();
    let [running, most] = [0, 0];
    async function handler() {
      most = Math.max(most, ++running);
      await world.pause(2000);
      running--;
      stop.abort();
    }
    await translate("`listenQueue(", { kv, jobs, handler, signal: stop.signal });
    expect(most).toBe(3);
  }));

test("A transaction holds the writes and the bytes that the guide names, but not those of Deno KV", () =>
  withStore(async ({ kv }) => {
    const [, writes, kibibytes] = /at most (\d+) writes.*about (\d+) KiB/.exec(page)!.map(Number);
    function commit(count: number, bytes: number): Promise<string> {
      const txn = kv.txn();
      for (let i = 0; i < count; i++) txn.put(`k${i}`, new Uint8Array(bytes).fill(255));
      return codeOf(txn.commit());
    }
    expect([await commit(writes!, 1), await commit(1, kibibytes! * 1024)]).toEqual([
      "no error",
      "no error",
    ]);
    expect([await commit(writes! + 1, 1), await commit(1, 800 * 1024)]).not.toContain("no error");
  }));

test("`getdel` gives the value to one of two callers", () =>
  withStore(async (store) => {
    await store.kv.put("code", "one-time");
    const take = () => translate("`getdel(key)`", { kv: store.open(), key: "code", asUpstash });
    expect(new Set(await Promise.all([take(), take()]))).toEqual(new Set(["one-time", null]));
  }));

test("`getdel` returns the value after a lost response", () =>
  withStore(async (store) => {
    await store.kv.put("code", "one-time");
    let hasLost = false;
    const kv = store.open({
      async intercept({ method, body }, send) {
        const response = await send();
        if (hasLost || !(method === "DELETE" || body.includes('"delete"'))) return response;
        hasLost = true;
        throw new TypeError("fetch failed");
      },
    });
    expect(await translate("`getdel(key)`", { kv, key: "code", asUpstash })).toBe("one-time");
    expect([hasLost, await kv.get("code")]).toEqual([true, null]);
  }));
