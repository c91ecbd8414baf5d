import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test, vi } from "vitest";
import { WorkersKVSource } from "../../../src/cli/migrate/source.ts";
import { app, lifetime } from "../../edge/edge-under-test.ts";
import { NamespacesUnderTest, newName } from "../../edge/namespaces/namespaces-under-test.ts";
import { onRealStores, startMs } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";
import { WorkersKVMock } from "./workers-kv-mock.ts";

onRealStores();

const folder = mkdtempSync(join(tmpdir(), "quorumkv-migrate-"));
afterAll(() => rmSync(folder, { recursive: true }));

let count = 0;

/** A store, and a namespace of Workers KV to copy. */
class Migration {
  readonly cli = new CliUnderTest();
  readonly source = new WorkersKVMock(this.cli.fetch);
  readonly state = join(folder, `state-${count++}.json`);

  run(args: readonly string[] = [], env: Record<string, string> = {}) {
    const source = args.includes("--from-kv") ? [] : ["--from-kv", "src"];
    return this.cli.run(["migrate", ...source, "--state", this.state, ...args], {
      fetch: this.source.fetch,
      env: { ...this.source.env, ...env },
    });
  }

  /** Copies all, and returns the message. */
  async copy(...args: readonly string[]): Promise<string> {
    const { code, stderr } = await this.run(args);
    expect(stderr).toMatch(/^quorumkv: /);
    expect(code, stderr).toBe(0);
    return stderr.slice("quorumkv: ".length, -1);
  }

  /** The lines of an export without the revisions, which differ. */
  async content() {
    const lines = (await this.cli.output(["export"])).split("\n").slice(1, -2);
    return lines.map((line) => {
      const { key, value, value_b64, metadata = null, expires = null } = JSON.parse(line);
      return {
        key,
        value: value ?? Buffer.from(value_b64, "base64").toString("latin1"),
        metadata,
        expires,
      };
    });
  }
}

const later = startMs / 1000 + 3600;

describe("migrate", () => {
  test("ignores whitespace around its environment variables", async () => {
    const migration = new Migration();
    migration.source.items.set("a", { value: "1" });
    const padded = Object.entries(migration.source.env).map(([name, text]) => [
      name,
      ` ${text}\r\n`,
    ]);
    expect(await migration.run([], Object.fromEntries(padded))).toMatchObject({
      code: 0,
      stderr: "quorumkv: copied 1 key, deleted 0, compared 1\n",
    });
  });

  test("continues with a state file whose URL ends with a line break", async () => {
    const migration = new Migration();
    migration.source.items.set("a", { value: "1" });
    await migration.copy();
    const state = readFileSync(migration.state, "utf8");
    writeFileSync(migration.state, state.replace("store.test", String.raw`store.test\r\n`));
    expect(await migration.copy()).toBe("copied 0 keys, deleted 0, compared 1");
  });

  test("copies values with metadata and expiry, and verifies them", async () => {
    const migration = new Migration();
    const { items } = migration.source;
    items.set("text", { value: "é🙂", metadata: { by: "ann", id: 1.5 } });
    items.set("__proto__", { value: "1" });
    items.set("toString", { value: "" });
    items.set("bytes", { value: Uint8Array.of(0, 255, 1), expiration: later });
    items.set("large", { value: "x".repeat(2 ** 20 + 5), metadata: ["y"] });
    items.set("ends at once", { value: "1", expiration: startMs / 1000 + 5 });
    expect(await migration.copy()).toBe("copied 5 keys, deleted 0, compared 6");
    expect(await migration.content()).toEqual([
      { key: "__proto__", value: "1", metadata: null, expires: null },
      { key: "bytes", value: "\u0000ÿ\u0001", metadata: null, expires: later },
      { key: "large", value: "x".repeat(2 ** 20 + 5), metadata: ["y"], expires: null },
      { key: "text", value: "é🙂", metadata: { by: "ann", id: 1.5 }, expires: null },
      { key: "toString", value: "", metadata: null, expires: null },
    ]);
    expect(await migration.copy()).toBe("copied 0 keys, deleted 0, compared 6");
  });

  test("copies an expiry beyond ten years when it is nearer", async () => {
    const migration = new Migration();
    const expiration = startMs / 1000 + 11 * 366 * 86_400;
    migration.source.items.set("a", { value: "1", expiration });
    expect(await migration.copy()).toBe("copied 1 key, deleted 0, compared 1");
    expect(await migration.content()).toMatchObject([{ expires: null }]);
    vi.setSystemTime(startMs + 2 * 366 * 86_400_000);
    expect(await migration.copy()).toBe("copied 1 key, deleted 0, compared 1");
    expect(await migration.content()).toMatchObject([{ expires: expiration }]);
  });

  test("copies several pages, in the order of both lists", async () => {
    const migration = new Migration();
    const { items } = migration.source;
    for (let i = 0; i < 1100; i++) items.set(`key ${i}`, { value: String(i) });
    for (const name of ["\uffff", "\u{10000}", "\u0001"]) items.set(name, { value: name });
    expect(await migration.copy()).toMatch(/^copied 1103 keys, deleted 0, compared 1103/);
    expect(await migration.content()).toHaveLength(1103);
    expect(migration.source.requests.filter((each) => each === "POST /bulk/get")).toHaveLength(24);
  });

  test("keeps the digits of numbers in metadata", async () => {
    const migration = new Migration();
    const list = '{"success":true,"result":[{"name":"a","metadata":12345678901234567890}]}';
    migration.source.items.set("a", { value: "1" });
    migration.source.fault = (request) => (request === "GET /keys" ? new Response(list) : null);
    await migration.copy();
    expect(await migration.cli.output(["export"])).toContain("12345678901234567890");
  });

  test("copies later changes and deletions", async () => {
    const migration = new Migration();
    const { items } = migration.source;
    for (const name of ["a", "b", "c", "d", "e"]) items.set(name, { value: "old" });
    await migration.copy();
    items.set("a", { value: "new" });
    items.set("b", { value: "old", metadata: 1 });
    items.set("c", { value: "old", expiration: later });
    items.delete("d");
    items.set("f", { value: "more" });
    expect(await migration.copy()).toBe("copied 4 keys, deleted 1, compared 5");
    expect(await migration.content()).toEqual([
      { key: "a", value: "new", metadata: null, expires: null },
      { key: "b", value: "old", metadata: 1, expires: null },
      { key: "c", value: "old", metadata: null, expires: later },
      { key: "e", value: "old", metadata: null, expires: null },
      { key: "f", value: "more", metadata: null, expires: null },
    ]);
  });

  test("keeps what others have written in the store", async () => {
    const migration = new Migration();
    const { cli, source } = migration;
    await cli.output(["put", "own", "1"]);
    await cli.output(["put", "equal", "1"]);
    for (const name of ["a", "b", "c", "equal"]) source.items.set(name, { value: "1" });
    await migration.copy();
    await cli.output(["put", "a", "mine"]);
    await cli.output(["put", "b", "mine"]);
    source.items.set("a", { value: "2" });
    source.items.delete("b");
    source.items.set("c", { value: "2" });
    const { code, stdout, stderr } = await migration.run(["--json"]);
    expect(code).toBe(4);
    expect(JSON.parse(stdout)).toEqual({
      keys: 3,
      copied: 1,
      deleted: 0,
      kept: 1,
      kept_names: ["a"],
      others: 2,
      other_names: ["b", "own"],
      invalid: [],
    });
    expect(stderr.split("\n")).toEqual([
      "quorumkv: copied 1 key, deleted 0, compared 3",
      "quorumkv: kept 1 key that others have changed in the store: a. --overwrite replaces them",
      "quorumkv: kept 2 keys of the store that the source does not have: b, own",
      "",
    ]);
    const values = async () =>
      (await migration.content()).map(({ key, value }) => `${key} ${value}`);
    expect(await values()).toEqual(["a mine", "b mine", "c 2", "equal 1", "own 1"]);
    expect(await migration.copy("--overwrite")).toMatch(
      /^the store is .*\nquorumkv: copied 1 key, deleted 0, compared 3/,
    );
    expect(await values()).toEqual(["a 2", "b mine", "c 2", "equal 1", "own 1"]);
  });

  test("revives no key that others have deleted, and still copies new ones", async () => {
    const migration = new Migration();
    const { cli, source } = migration;
    for (const name of ["a", "session"]) source.items.set(name, { value: "1" });
    await migration.copy();
    await cli.output(["del", "session"]);
    source.items.set("new", { value: "2" });
    for (let run = 0; run < 2; run++) {
      const { code, stderr } = await migration.run();
      expect(stderr).toContain("kept 1 key that others have changed in the store: session.");
      expect(code).toBe(4);
    }
    expect((await migration.content()).map(({ key }) => key)).toEqual(["a", "new"]);
    expect(await migration.copy("--overwrite")).toContain("copied 1 key");
  });

  test("copies a key again that it has deleted itself, or whose copy has expired", async () => {
    const migration = new Migration();
    const { items } = migration.source;
    items.set("a", { value: "1" }).set("b", { value: "1" });
    items.set("c", { value: "1", expiration: startMs / 1000 + 90 });
    await migration.copy();
    items.delete("b");
    await migration.copy();
    vi.setSystemTime(startMs + 100_000);
    items.set("b", { value: "2" }).set("c", { value: "2" });
    expect(await migration.copy()).toBe("copied 2 keys, deleted 0, compared 3");
  });

  test.each([[["session"]], [["a", "session"]]])(
    "without its state files, revives none of %j unless it is told to",
    async (names) => {
      const migration = new Migration();
      for (const name of names) migration.source.items.set(name, { value: "1" });
      await migration.copy();
      for (const ending of ["", ".keys"]) rmSync(migration.state + ending);
      await migration.cli.output(["del", "session"]);
      for (let run = 0; run < 2; run++) {
        const { code, stderr } = await migration.run();
        expect([code, stderr]).toEqual([4, expect.stringContaining("add --copy-missing")]);
      }
      expect(await migration.content()).toHaveLength(names.length - 1);
      expect(await migration.copy("--overwrite")).toContain("copied 1 key");
    },
  );

  test("without its state files, revives no key a week later, and its advice keeps newer values", async () => {
    const migration = new Migration();
    for (const name of ["a", "b", "session"]) migration.source.items.set(name, { value: "1" });
    await migration.copy();
    for (const ending of ["", ".keys"]) rmSync(migration.state + ending);
    await migration.cli.output(["del", "session"]);
    vi.setSystemTime(startMs + 7 * 86_400_000);
    await migration.cli.output(["put", "a", "2"]);
    const { stderr } = await migration.run();
    expect(await migration.content()).toHaveLength(2);
    await migration.run([/add (--[\w-]+)/.exec(stderr)![1]!]);
    expect((await migration.content()).map(({ value }) => value)).toEqual(["2", "1", "1"]);
  });

  test.each([
    ["deleted", ["put trial 1", "del trial"]],
    ["changed", ["put other 1", "put other 2"]],
    ["changed a key of the source", ["put a 2", "put a 3"]],
  ])("copies for the first time after others have %s", async (_, commands) => {
    const migration = new Migration();
    for (const name of ["a", "b"]) migration.source.items.set(name, { value: "1" });
    for (const command of commands) await migration.cli.output(command.split(" "));
    await migration.run();
    expect(await migration.cli.output(["get", "b"])).toBe("1");
  });

  test("needs no state files while the store lacks no key", async () => {
    const migration = new Migration();
    migration.source.items.set("a", { value: "1" });
    await migration.copy();
    for (const ending of ["", ".keys"]) rmSync(migration.state + ending);
    for (const value of ["1", "2"]) await migration.cli.output(["put", "other", value]);
    expect(await migration.copy()).toContain("copied 0 keys");
  });

  test("without its list of keys, copies no missing key once others have written", async () => {
    const migration = new Migration();
    for (const name of ["a", "session"]) migration.source.items.set(name, { value: "1" });
    await migration.copy();
    rmSync(`${migration.state}.keys`);
    await migration.cli.output(["del", "session"]);
    for (let run = 0; run < 2; run++) expect((await migration.run()).code).toBe(4);
    expect((await migration.content()).map(({ key }) => key)).toEqual(["a"]);
  });

  test.each([
    ["shop", "eu.shop"],
    ["us.shop", "eu.shop"],
  ])("takes no data from the EU to the namespace %s", async (namespace, suggestion) => {
    const migration = new Migration();
    migration.source.jurisdiction = "eu";
    migration.source.items.set("a", { value: "1" });
    const { code, stderr } = await migration.run(["-n", namespace]);
    expect(stderr).toContain(`nothing was copied. Use -n ${suggestion}\n`);
    expect(code).toBe(1);
    expect(migration.source.requests).toEqual(["GET /"]);
  });

  test("continues after an interruption, without reading everything again", async () => {
    const migration = new Migration();
    const { source } = migration;
    for (let i = 100; i < 400; i++) source.items.set(`key ${i}`, { value: String(i) });
    const refused = () => Response.json({ errors: [{ message: "no" }] }, { status: 403 });
    const reads = () => source.requests.filter((each) => each === "POST /bulk/get").length;
    source.fault = () => (reads() === 3 ? refused() : null);
    expect(await migration.run()).toMatchObject({ code: 1, stderr: expect.stringContaining("no") });
    expect(await migration.content()).toHaveLength(200);
    // Not yet copied, and a change in the part that is.
    source.items.set("key 100", { value: "new" });
    source.fault = () => null;
    source.requests.length = 0;
    expect(await migration.copy()).toBe("copied 101 keys, deleted 0, compared 300");
    // The rest, a pass that finds the change, and one that confirms it.
    expect(reads()).toBe(1 + 3 + 3);
  });

  test("compares all keys again after an interrupted comparison", async () => {
    const migration = new Migration();
    const { source } = migration;
    for (let i = 100; i < 400; i++) source.items.set(`key ${i}`, { value: String(i) });
    let reads = 0;
    source.fault = (request) => {
      if (request === "POST /bulk/get") reads++;
      // The third of the comparison after the copy.
      return reads === 6 ? Response.json({ errors: [] }, { status: 403 }) : null;
    };
    expect((await migration.run()).code).toBe(1);
    source.fault = () => null;
    source.items.set("key 100", { value: "new" });
    expect(await migration.copy()).toBe("copied 1 key, deleted 0, compared 300");
  });

  test("knows its writes after an error of the store", async () => {
    const migration = new Migration();
    const { cli, source, state } = migration;
    // Each has a request of its own.
    for (const name of ["a", "b"]) source.items.set(name, { value: name.repeat(2 ** 20) });
    const problem = {
      code: "storage_full",
      outcome: "not_applied",
      retryable: false,
      detail: "full",
    };
    const fetch = async (url: string, init?: RequestInit) =>
      url.endsWith("/keys/b") ? Response.json(problem, { status: 507 }) : source.fetch(url, init);
    const args = ["migrate", "--from-kv", "src", "--state", state];
    const { code, stderr } = await cli.run(args, { env: source.env, fetch });
    expect([code, stderr]).toEqual([1, "quorumkv: full\n"]);
    source.items.set("a", { value: "new" });
    expect(await migration.copy()).toBe("copied 2 keys, deleted 0, compared 2");
  });

  test("keeps a value that appears in the store during the copy", async () => {
    const migration = new Migration();
    const { cli, source } = migration;
    for (const name of ["a", "b", "c"]) source.items.set(name, { value: "1" });
    source.fault = async (request) => {
      if (request === "POST /bulk/get") await cli.output(["put", "b", "mine"]);
      return null;
    };
    const { code, stderr } = await migration.run();
    expect([code, stderr]).toEqual([
      4,
      expect.stringContaining("copied 2 keys, deleted 0, compared 3"),
    ]);
    expect(stderr).toContain("kept 1 key that others have changed in the store: b.");
    expect((await migration.content()).map(({ value }) => value)).toEqual(["1", "mine", "1"]);
  });

  test("repeats requests that fail for a while", async () => {
    const migration = new Migration();
    const { source } = migration;
    for (const name of ["a", "b"]) source.items.set(name, { value: name });
    const faults = [
      Response.json({}, { status: 429, headers: { "Retry-After": "0" } }),
      null,
      new Response("<html>", { status: 502, headers: { "Retry-After": "0" } }),
    ];
    source.fault = () => faults.shift() ?? null;
    expect(await migration.copy()).toMatch(/^copied 2 keys/);
    expect(faults).toEqual([]);
  });

  test("stays below the limit of Cloudflare's API", async () => {
    vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"] });
    const pauses: number[] = [];
    const source = new WorkersKVSource(async () => new Response("1"), {
      url: "http://cloudflare.test",
      account: "acc",
      namespace: "src",
      token: "secret",
      onPause: async (ms) => void pauses.push(ms),
    });
    const read = () => source.values(["a"]).next();
    for (let i = 0; i < 1000; i++) await read();
    expect(pauses).toEqual([]);
    let isDone = false;
    const next = read().then(() => (isDone = true));
    await vi.advanceTimersByTimeAsync(299_999);
    expect([isDone, pauses]).toEqual([false, [300_000]]);
    await vi.advanceTimersByTimeAsync(1);
    await next;
    await read();
    expect(pauses).toHaveLength(1);
    // The five minutes can begin at any time: no more than one other request is as old as that.
    await vi.advanceTimersByTimeAsync(299_000);
    for (let i = 0; i < 998; i++) await read();
    await vi.advanceTimersByTimeAsync(2000);
    for (let i = 0; i < 2; i++) await read();
    expect(pauses).toHaveLength(1);
    void read();
    await vi.advanceTimersByTimeAsync(0);
    expect(pauses).toEqual([300_000, 298_000]);
  });

  test("reads values one by one if they are not text", async () => {
    const migration = new Migration();
    const { source } = migration;
    source.items.set("a", { value: Uint8Array.of(255) });
    source.items.set("b", { value: "b" });
    source.fault = (request) =>
      request === "POST /bulk/get" ? Response.json({ errors: [] }, { status: 400 }) : null;
    expect(await migration.copy()).toMatch(/^copied 2 keys/);
    expect((await migration.content())[0]).toMatchObject({ key: "a", value: "ÿ" });
  });

  test("leaves out keys that no store can have", async () => {
    const migration = new Migration();
    for (const name of ["a/../b", "a/...", "./a"]) migration.source.items.set(name, { value: "1" });
    migration.source.items.set("long", { value: "1", metadata: "é".repeat(171) });
    migration.source.items.set("short", { value: "1", metadata: "é".repeat(170) });
    const { code, stderr } = await migration.run();
    expect(code).toBe(1);
    expect(stderr).toMatch(/left out keys .*: \.\/a, a\/\.\.\/b, long\n$/);
    expect(await migration.content()).toMatchObject([{ key: "a/..." }, { key: "short" }]);
  });

  test("deletes nothing because of an incomplete list, or an empty source", async () => {
    const migration = new Migration();
    const { source } = migration;
    for (const name of ["a", "b"]) source.items.set(name, { value: name });
    await migration.copy();
    source.unlisted.add("b");
    expect(await migration.copy()).toMatch(/deleted 0/);
    source.items.clear();
    const { code, stderr } = await migration.run();
    expect([code, stderr]).toEqual([
      1,
      "quorumkv: the source has no keys any more; those in the store were not deleted\n",
    ]);
    expect(await migration.content()).toHaveLength(2);
  });

  test("reports a source that never stands still", async () => {
    const migration = new Migration();
    const { source } = migration;
    let changes = 0;
    source.fault = () => {
      source.items.set("a", { value: String(changes++) });
      return null;
    };
    const { code, stderr } = await migration.run();
    expect(code).toBe(1);
    expect(stderr).toContain("the source continues to change: end its writes");
  });

  test("lets keys expire that end while the lists are compared", async () => {
    const migration = new Migration();
    const { items } = migration.source;
    items.set("a", { value: "1" });
    items.set("b", { value: "1", expiration: later });
    await migration.copy();
    migration.source.fault = () => {
      vi.setSystemTime((later + 1) * 1000);
      items.delete("b");
      return null;
    };
    expect(await migration.copy()).toBe("copied 0 keys, deleted 0, compared 1");
  });

  test("leaves out values that expire while the source is slow", async () => {
    const migration = new Migration();
    migration.source.items.set("a", { value: Uint8Array.of(255), expiration: later });
    migration.source.fault = (request) => {
      if (request === "GET /values/a") vi.setSystemTime((later + 1) * 1000);
      return null;
    };
    expect(await migration.copy()).toBe("copied 0 keys, deleted 0, compared 1");
  });

  test("deletes a copy whose source ends within a minute", async () => {
    const migration = new Migration();
    migration.source.items.set("a", { value: "old" });
    await migration.copy();
    migration.source.items.set("a", { value: "new", expiration: startMs / 1000 + 30 });
    expect(await migration.copy()).toBe("copied 0 keys, deleted 1, compared 1");
    expect(await migration.content()).toEqual([]);
  });

  test.each([1, 3])("knows %i keys whose write was interrupted", async (size) => {
    const migration = new Migration();
    const { cli, source, state } = migration;
    const names = ["a", "b", "c"].slice(0, size);
    for (const name of names) source.items.set(name, { value: name });
    const lost = { code: "outcome_unknown", outcome: "unknown", retryable: false, detail: "lost" };
    const fetch = async (url: string, init?: RequestInit) => {
      const response = await source.fetch(url, init);
      const isWrite = init?.method === "PUT" || JSON.stringify(init ?? {}).includes("put");
      return isWrite ? Response.json(lost, { status: 500 }) : response;
    };
    const args = ["migrate", "--from-kv", "src", "--state", state];
    const { code } = await cli.run(args, { env: source.env, fetch });
    expect(code).toBe(5);
    expect(await migration.content()).toHaveLength(size);
    // Of these, one was replaced by someone else.
    if (size > 1) await cli.output(["put", "b", "mine"]);
    source.items.clear();
    source.items.set("a", { value: "new" });
    expect(await migration.copy()).toMatch(size > 1 ? /^copied 1 key, deleted 1/ : /^copied 1 key/);
    const values = (await migration.content()).map(({ value }) => value);
    expect(values).toEqual(size > 1 ? ["new", "mine"] : ["new"]);
  });

  test.each([1, 3])("keeps values of others that equal %i lost ones", async (size) => {
    const migration = new Migration();
    const { cli, source, state } = migration;
    const names = ["a", "b", "c"].slice(0, size);
    for (const name of names) source.items.set(name, { value: "1" });
    const lost = { code: "outcome_unknown", outcome: "unknown", retryable: false, detail: "lost" };
    const fetch = async (url: string, init?: RequestInit) =>
      init?.method === "PUT" || JSON.stringify(init ?? {}).includes("put")
        ? Response.json(lost, { status: 500 })
        : source.fetch(url, init);
    const args = ["migrate", "--from-kv", "src", "--state", state];
    expect((await cli.run(args, { env: source.env, fetch })).code).toBe(5);
    await cli.output(["put", "a", "1"]);
    source.items.clear();
    source.items.set("x", { value: "new" });
    expect((await migration.run()).stderr).toContain("copied 1 key, deleted 0");
    expect((await migration.content()).map(({ key }) => key)).toEqual(["a", "x"]);
  });

  test("keeps the values of a store that was set up again", async () => {
    const migration = new Migration();
    migration.source.items.set("a", { value: "1" });
    await migration.copy();
    // The state of a store that had more revisions than this one.
    const file = JSON.parse(readFileSync(migration.state, "utf8")) as object;
    writeFileSync(migration.state, JSON.stringify({ ...file, written: [[1, 1000]], after: "x" }));
    await migration.cli.output(["put", "own", "1"]);
    expect(await migration.copy()).toMatch(/deleted 0/);
    expect((await migration.content()).map(({ key }) => key)).toEqual(["a", "own"]);
  });

  test("holds no more than one value that is not text", async () => {
    const migration = new Migration();
    const { cli, source } = migration;
    for (const name of ["a", "b"]) source.items.set(name, { value: Uint8Array.of(255) });
    const writes: string[][] = [];
    source.fault = (request) => {
      if (request === "GET /values/b")
        writes.push(cli.requests.filter((each) => each.startsWith("PUT")));
      return null;
    };
    await migration.copy();
    expect(writes[0]).toEqual(["PUT /keys/a"]);
  });

  test("reports at once that the source cannot be reached", async () => {
    const migration = new Migration();
    const cause = Object.assign(new AggregateError([], ""), { code: "ECONNREFUSED" });
    migration.source.fault = () => new TypeError("fetch failed", { cause });
    expect(await migration.run()).toMatchObject({
      code: 1,
      stderr: "quorumkv: no response from the source: nothing listens there\n",
    });
  });

  test("waits although the source names a date for the next attempt", async () => {
    const migration = new Migration();
    migration.source.items.set("a", { value: "1" });
    const headers = { "Retry-After": "Fri, 01 Jan 2027 00:00:00 GMT" };
    const faults = [Response.json({}, { status: 503, headers })];
    migration.source.fault = () => faults.shift() ?? null;
    const { code, stderr } = await migration.run();
    expect(code).toBe(0);
    expect(stderr).toContain("waiting 1 s: the source returned status 503");
  });

  test("shows names without the characters that a terminal interprets", async () => {
    const migration = new Migration();
    await migration.cli.output(["put", "a\nb", "mine"]);
    migration.source.items.set("a\nb", { value: "1" });
    migration.source.items.set("./\nc", { value: "1" });
    const { stderr } = await migration.run();
    expect(stderr).toContain(String.raw`in the store: a\nb.`);
    expect(stderr).toContain(String.raw`ASCII: ./\nc`);
  });

  test("copies from another store, through its REST API of Workers KV", async () => {
    const migration = new Migration();
    const other = new CliUnderTest();
    await other.output(["put", "a/b", "é", "--metadata", '{"id":12345678901234567890}']);
    await other.output(["put", "bytes", "--ttl", "1h"], { stdin: [Uint8Array.of(0, 255)] });
    await other.output(["put", "large"], { stdin: ["x".repeat(2 ** 20 + 1)] });
    const args = ["migrate", "--from-kv", other.store.namespace, "--state", migration.state];
    const { code, stderr } = await migration.cli.run(args, {
      env: { ...migration.source.env, CLOUDFLARE_API_BASE_URL: "http://other.test/client/v4" },
      fetch: (url, init) =>
        (url.startsWith("http://other.test/") ? other : migration.cli).fetch(url, init),
    });
    expect([code, stderr]).toEqual([0, "quorumkv: copied 3 keys, deleted 0, compared 3\n"]);
    const lines = async (cli: CliUnderTest) =>
      (await cli.output(["export"])).split("\n").slice(1, -2);
    expect(await lines(migration.cli)).toEqual(await lines(other));
  });

  test("takes the token from a file", async () => {
    const migration = new Migration();
    migration.source.items.set("a", { value: "1" });
    const path = join(folder, "token");
    writeFileSync(path, "secret\n");
    const { code } = await migration.run(["--token-file", path], { CLOUDFLARE_API_TOKEN: "" });
    expect(code).toBe(0);
    expect(readFileSync(migration.state, "utf8")).not.toContain("secret");
  });

  test.each([
    [{ CLOUDFLARE_API_TOKEN: "" }, [], 2, "set CLOUDFLARE_API_TOKEN, or name a file"],
    [{ CLOUDFLARE_API_TOKEN: "…" }, [], 2, "the API token must be of ASCII characters"],
    [{ CLOUDFLARE_ACCOUNT_ID: "" }, [], 2, "name the account with --account"],
    [{ CLOUDFLARE_API_BASE_URL: "localhost:1" }, [], 2, "CLOUDFLARE_API_BASE_URL must be a URL"],
    [{}, ["--from-kv", "../a"], 2, "--from-kv must be the id of a namespace"],
    [{}, ["--token-file", "/none"], 1, "cannot read the file: ENOENT"],
    [{ CLOUDFLARE_API_TOKEN: "wrong" }, [], 1, "status 401: Authentication error. The token needs"],
    [{ CLOUDFLARE_ACCOUNT_ID: "other" }, [], 1, "status 404: namespace not found"],
  ])("with %j and %j returns %i: %s", async (env, args, expected, message) => {
    const { code, stderr } = await new Migration().run(args, env);
    expect(stderr).toContain(message);
    expect(code).toBe(expected);
  });

  test.each([
    "app:secret@cloudflare.test",
    "https://app:secret@cloudflare.test",
    "https://cloudflare.test?key=secret",
  ])("does not print the invalid URL %s of the API", async (url) => {
    const env = { CLOUDFLARE_API_BASE_URL: url };
    const { code, stderr } = await new Migration().run([], env);
    expect(code).toBe(2);
    expect(stderr).not.toContain("secret");
  });

  test("rejects the state of another migration", async () => {
    const migration = new Migration();
    migration.source.items.set("a", { value: "1" });
    await migration.copy();
    const other = await migration.run(["-n", "other"]);
    expect(other).toMatchObject({ code: 2, stderr: expect.stringContaining("name another file") });
    writeFileSync(migration.state, "{}");
    const broken = await migration.run();
    expect(broken).toMatchObject({ code: 2, stderr: expect.stringContaining("is not the state") });
  });
});

/** A namespace that does not exist at first, and can begin anew with its whole store. */
class NewStore {
  readonly namespace = newName("migrated-");
  readonly state = join(folder, `state-${count++}.json`);
  readonly #cli = new CliUnderTest();
  readonly source = new WorkersKVMock(async (url, init) =>
    app.fetch(new Request(url, init), this.#objects.env, lifetime),
  );
  #objects = new NamespacesUnderTest();

  beginAnew(): void {
    vi.setSystemTime(Date.now() + 1000);
    this.#objects = new NamespacesUnderTest();
  }

  run(...args: readonly string[]) {
    return this.#cli.run(args, {
      fetch: this.source.fetch,
      env: { ...this.source.env, QUORUMKV_NAMESPACE: this.namespace },
    });
  }

  migrate(...args: readonly string[]) {
    return this.run("migrate", "--from-kv", "src", "--state", this.state, ...args);
  }

  /** Copies keys with a revision for each. */
  async copy(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      this.source.items.set(name, { value: "1" });
      expect(await this.migrate()).toMatchObject({ code: 0 });
    }
  }

  async values(): Promise<string> {
    const { stdout } = await this.run("ls", "--values");
    return stdout.trimEnd().replaceAll("\t", " ").replaceAll("\n", ", ");
  }

  /** Changes the state to that of a migration by release 0.2. */
  removeCreation(): void {
    const { created, ...file } = JSON.parse(readFileSync(this.state, "utf8"));
    expect(created).toEqual(expect.any(Number));
    writeFileSync(this.state, JSON.stringify(file));
  }
}

const beginsAgain = expect.stringContaining("quorumkv: beginning again, since ");

describe("migrate into a namespace that may not be that of the last run", () => {
  test("needs no state file for a namespace that was created with a history", async () => {
    const store = new NewStore();
    expect((await store.run("ns", "create", store.namespace, "--history", "1d")).code).toBe(0);
    await store.copy("a");
    expect(await store.values()).toBe("a 1");
  });

  test("needs no state file for a namespace that was deleted and created again", async () => {
    const store = new NewStore();
    await store.copy("a", "b");
    for (const ending of ["", ".keys"]) rmSync(store.state + ending);
    await store.run("ns", "delete", store.namespace, "--confirm", store.namespace);
    expect((await store.run("ns", "create", store.namespace)).code).toBe(0);
    await store.copy("a");
    expect(await store.values()).toBe("a 1, b 1");
  });

  test("knows its own values in a namespace that it has created", async () => {
    const store = new NewStore();
    await store.copy("a", "b", "c");
    store.source.items.set("a", { value: "2" });
    store.source.items.delete("b");
    expect(await store.migrate()).toMatchObject({
      code: 0,
      stderr: "quorumkv: copied 1 key, deleted 1, compared 2\n",
    });
    expect(await store.values()).toBe("a 2, c 1");
  });

  test("begins again in a new store, and keeps the values of others there", async () => {
    const store = new NewStore();
    await store.copy("a", "b", "c");
    store.beginAnew();
    for (const key of ["mine/1", "a", "mine/2"]) await store.run("put", key, "mine");
    const { code, stderr } = await store.migrate();
    expect([code, stderr]).toEqual([4, beginsAgain]);
    expect(stderr).toContain("copied 2 keys, deleted 0, compared 3\n");
    expect(stderr).toContain("in the store: a.");
    expect(stderr).toContain(
      "kept 2 keys of the store that the source does not have: mine/1, mine/2\n",
    );
    expect(await store.values()).toBe("a mine, b 1, c 1, mine/1 mine, mine/2 mine");
    // From now on, it knows the new store.
    store.source.items.delete("b");
    expect((await store.migrate()).stderr).toMatch(/^quorumkv: copied 0 keys, deleted 1, /);
  });

  test("begins again in a namespace that was deleted and created again", async () => {
    const store = new NewStore();
    await store.copy("a", "b");
    await store.run("ns", "delete", store.namespace, "--confirm", store.namespace);
    vi.setSystemTime(Date.now() + 1000);
    await store.run("put", "mine", "1");
    expect(await store.migrate()).toMatchObject({ code: 0, stderr: beginsAgain });
    expect(await store.values()).toBe("a 1, b 1, mine 1");
  });

  test("keeps the keys that a restore has brought back", async () => {
    const store = new NewStore();
    await store.copy("a", "b");
    const backup = (await store.run("export")).stdout;
    store.source.items.delete("b");
    await store.migrate();
    const file = join(folder, "backup.ndjson");
    writeFileSync(file, backup);
    await store.run("import", "--replace", "--no-safety-backup", file);
    const { code, stderr } = await store.migrate();
    expect([code, stderr]).toEqual([0, expect.stringContaining("does not have: b\n")]);
    expect(await store.values()).toBe("a 1, b 1");
  });

  test("runs again after the restore of another namespace's keys", async () => {
    const [store, other] = [new NewStore(), new NewStore()];
    await store.copy("a");
    await other.copy("a");
    const file = join(folder, "other.ndjson");
    writeFileSync(file, (await other.run("export")).stdout);
    expect((await store.run("import", "--replace", "--no-safety-backup", file)).code).toBe(0);
    await store.copy("b");
    expect(await store.values()).toBe("a 1, b 1");
  });

  test("deletes and replaces nothing on the word of a state of release 0.2", async () => {
    const store = new NewStore();
    await store.copy("a", "b", "c");
    store.removeCreation();
    store.source.items.set("a", { value: "2" });
    store.source.items.delete("b");
    store.source.items.set("d", { value: "1" });
    const { code, stderr } = await store.migrate();
    expect([code, stderr]).toEqual([4, beginsAgain]);
    expect(stderr).toContain("copied 1 key, deleted 0, compared 3\n");
    expect(await store.values()).toBe("a 1, b 1, c 1, d 1");
    expect((await store.migrate("--overwrite")).code).toBe(0);
    expect(await store.values()).toBe("a 2, b 1, c 1, d 1");
  });
});
