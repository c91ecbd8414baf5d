/** `kv.follow` yields each appended entry once and in order, and `kv.watch` shows where a transaction ends. */
import { expect, test } from "vitest";
import { type FollowOptions, QuorumKV } from "../../../src/client/index.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

type Intercept = (url: URL, send: () => Promise<Response>) => Promise<Response>;

const clientIn = (world: World, options = {}, intercept: Intercept = (_, send) => send()) =>
  new QuorumKV(
    {
      fetch: (url: string, init?: RequestInit) =>
        intercept(new URL(url), () => world.binding("weur").fetch(url, init)),
    },
    { namespace: "shop", timeout: "5s", warn() {}, ...options },
  );

/** Returns the first values of the log `log/`. */
async function take(kv: QuorumKV, count: number, options: Partial<FollowOptions<never>> = {}) {
  const values: unknown[] = [];
  const stop = new AbortController();
  setTimeout(() => stop.abort(new Error("an entry is missing")), 30_000);
  for await (const { value } of kv.follow({ prefix: "log/", signal: stop.signal, ...options }))
    if (values.push(value) === count) break;
  return values;
}

const isWatch = ({ pathname }: URL): boolean => pathname.endsWith("/watch");

/** Runs `change` between the first list and the first watch. */
function beforeWatch(change: () => Promise<unknown>): Intercept {
  let changing: Promise<unknown> | undefined;
  return async (url, send) => {
    if (isWatch(url)) await (changing ??= change());
    return send();
  };
}

test("A watch marks the last event of each transaction", () =>
  inWorld({}, async (world) => {
    const kv = clientIn(world, { namespace: "fresh" });
    await kv.txn().put("a/1", "x").put("a/2", "x".repeat(100_000)).put("b", "x").commit();
    await kv.txn().delete("a/1").delete("a/2").commit();
    await kv.put("a/3", "x");
    const marks: boolean[] = [];
    for await (const { last } of kv.watch({ prefix: "a/", from: 0 }))
      if (marks.push(last) === 5) break;
    expect(marks).toEqual([false, true, false, true, true]);
  }));

test.each([
  [{ prefix: undefined }, /prefix/],
  [{ prefix: "" }, /prefix/],
  [{ prefix: null }, /prefix/],
  [{ prefix: "log" }, /separator/],
  [{ after: "" }, /null for none/],
  [{ after: 17 }, /key of an entry/],
  [{ after: "log/17" }, /key of an entry/],
  [{ after: "mop/1799186769958000" }, /key of an entry/],
  [{ from: 3 }, /no option "from"/],
  [{ type: "stream" }, /type must be/],
])("follow throws at once for %o", (options, message) => {
  const kv = new QuorumKV({ fetch: () => Promise.reject(new Error("no request is expected")) });
  expect(() => kv.follow({ prefix: "log/", ...options } as never)).toThrow(message);
});

test("follow ignores other keys, and changes of entries that it has yielded", () =>
  inWorld({}, async (world) => {
    const kv = clientIn(world);
    const writeOthers = async (first: string) => {
      for (const name of ["title", "1", "9", "7/1799186769958000", "91799186769958000"])
        await kv.put(`log/${name}`, "no JSON");
      await kv.touch(first, { ttl: "1h" });
    };
    const { key } = await kv.append("log/", 1);
    await writeOthers(key);
    const change = () => writeOthers(key).then(() => kv.append("log/", 2));
    const reader = clientIn(world, {}, beforeWatch(change));
    expect(await take(reader, 2, { type: "json" as never })).toEqual([1, 2]);
  }));

test("follow yields long, empty and binary values and exact metadata from lists and watches", () =>
  inWorld({}, async (world) => {
    const kv = clientIn(world);
    const values = [new Uint8Array(600_000).fill(255), new Uint8Array(), Uint8Array.of(0, 200)];
    const metadataJson = '{"id":12345678901234567891}';
    async function appendAll() {
      for (const value of [...values, values[0]!]) await kv.append("log/", value, { metadataJson });
    }
    await appendAll();
    const reader = clientIn(world, {}, beforeWatch(appendAll));
    const seen: unknown[] = [];
    for await (const entry of reader.follow({ prefix: "log/", type: "arrayBuffer" })) {
      expect(entry.metadataJson).toBe(metadataJson);
      if (seen.push(new Uint8Array(entry.value)) === 8) break;
    }
    expect(seen).toEqual([...values, values[0], ...values, values[0]]);
  }));

test("follow keeps the place of a long entry that was replaced, and skips a deleted one", () =>
  inWorld({}, async (world) => {
    const kv = clientIn(world);
    async function change() {
      const long = "x".repeat(100_000);
      const [replaced, deleted] = [await kv.append("log/", long), await kv.append("log/", long)];
      await kv.append("log/", "last");
      await kv.txn().put(replaced.key, "redacted").delete(deleted.key).commit();
    }
    expect(await take(clientIn(world, {}, beforeWatch(change)), 2)).toEqual(["redacted", "last"]);
  }));

test("follow lists again after `compacted`, and after a list that fails", () =>
  inWorld({}, async (world) => {
    const kv = clientIn(world);
    await kv.append("log/", "1");
    const requests: string[] = [];
    const reader = clientIn(world, { retryMs: 0 }, async (url, send) => {
      const count = requests.push(isWatch(url) ? "watch" : "list");
      if (count === 3) throw new Error("the connection was lost");
      if (count !== 2 && count !== 5) return send();
      await kv.append("log/", String(count));
      const problem = { code: "compacted", detail: "", outcome: "not_applied" };
      return count === 2 ? Response.json(problem, { status: 410 }) : send();
    });
    expect(await take(reader, 3)).toEqual(["1", "2", "5"]);
    expect(requests).toEqual(["list", "watch", "list", "list", "watch"]);
  }));

test("follow continues after streams that break within a transaction", () =>
  inWorld({}, async (world) => {
    const kv = clientIn(world);
    const values = Array.from({ length: 12 }, (_, i) => String(i));
    const append = beforeWatch(async () => {
      for (let i = 0; i < values.length; i += 2)
        await kv
          .txn()
          .append("log/", String(i))
          .append("log/", String(i + 1))
          .commit();
    });
    let streams = 0;
    const reader = clientIn(world, {}, async (url, send) => {
      const response = await append(url, send);
      if (!isWatch(url)) return response;
      streams++;
      let text = "";
      for await (const chunk of response.body!) {
        text += Buffer.from(chunk).toString();
        if (text.includes("event: put") && text.endsWith("\n\n")) break;
      }
      // The field `retry`, one transaction and half of the next.
      return new Response(`${text.split("\n\n").slice(0, 4).join("\n\n")}\n\n`, response);
    });
    expect(await take(reader, values.length)).toEqual(values);
    expect(streams).toBe(6);
  }));

test("An aborted follow yields no further entry of its page", () =>
  inWorld({}, async (world) => {
    const kv = clientIn(world);
    await kv.txn().append("log/", "1").append("log/", "2").commit();
    const stop = new AbortController();
    const entries = kv.follow({ prefix: "log/", signal: stop.signal });
    await entries.next();
    stop.abort();
    await expect(entries.next()).rejects.toBe(stop.signal.reason);
  }));

test("follow needs the permissions read and watch for its prefix", () =>
  withAccessControl(async (world) => {
    const append = () =>
      world.succeed("enam", "POST", "/append?prefix=log/", { body: "x", ...bearer(rootToken) });
    const follow = async (can: string[]) => {
      const { token } = await createToken(world, { can, prefixes: ["log/"] });
      return take(clientIn(world, { token }, beforeWatch(append)), 2);
    };
    await append();
    expect(await follow(["read", "watch"])).toEqual(["x", "x"]);
    await expect(follow(["watch"])).rejects.toMatchObject({ code: "forbidden" });
  }));
