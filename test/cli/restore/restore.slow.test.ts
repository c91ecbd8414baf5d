import { describe, expect, test, vi } from "vitest";
import { GuardedStore } from "../../edge/access/guarded-store.ts";
import { app, lifetime } from "../../edge/edge-under-test.ts";
import { onRealStores, startMs } from "../../edge/store-under-test.ts";
import { CliUnderTest, storeLine } from "../cli-under-test.ts";
import { commandAfter, RestoreUnderTest } from "./restore-under-test.ts";

onRealStores();

const terminals = ["stdin", "stderr"] as const;
const before = { changed: "1", deleted: "1", rewritten: "1", same: "1" };
const after = { changed: "2", created: "2", rewritten: "1", same: "1" };

/** A namespace with a mistake five minutes after the revision `good`, and five minutes ago. */
async function withMistake() {
  const cli = await RestoreUnderTest.open();
  await cli.putAll(before);
  const good = await cli.revision();
  vi.setSystemTime(startMs + 300_000);
  await cli.putAll({ changed: "2", created: "2", rewritten: "1" });
  await cli.output(["del", "deleted"]);
  vi.setSystemTime(startMs + 600_000);
  return { cli, good, bad: await cli.revision() };
}

test("restore shows the changes, asks, applies them, and prints the command that undoes them", async () => {
  const { cli, good, bad } = await withMistake();
  const result = await cli.run(["restore", "--at", "7m ago"], { terminals, stdin: ["y"] });
  expect(result.code).toBe(0);
  expect(result.stdout).toBe("change\tchanged\ndelete\tcreated\ncreate\tdeleted\n");
  expect(result.stderr).toContain(
    `from revision ${bad} back to ${good}: 1 to create, 1 to change, 1 to delete\nquorumkv: warning: for up to 24 hours, a retry of an undone write with the same idempotency key reports success and changes nothing; to apply such a write again, use a new idempotency key\n${storeLine}quorumkv: restore 3 keys of the namespace ${cli.namespace}? [y/N] `,
  );
  expect(result.stderr).toContain("restored 3 keys (1 created, 1 changed, 1 deleted)");
  expect(await cli.values()).toEqual(before);
  const undo = commandAfter("to undo this", result);
  // The URL is from QUORUMKV_URL.
  expect(undo.join(" ")).toBe(
    `restore --url http://store.test -n ${cli.namespace} --revision ${bad}`,
  );
  expect((await cli.restore(good)).stderr).toMatch(/: nothing to change\n$/);
  await cli.output([...undo, "--yes"]);
  expect(await cli.values()).toEqual(after);
});

test.each([
  ["the answer no", [], { terminals, stdin: ["n"] }, 1, "nothing was changed"],
  ["a script without --yes", [], {}, 2, "add --yes to restore 3 keys"],
  ["a dry run", ["--dry-run", "--yes"], {}, 0, "To apply this, run: quorumkv restore --url"],
  ["an empty prefix", ["--prefix", "", "--yes"], {}, 2, "--prefix is empty"],
  ["a second time", ["--at", "1m ago", "--yes"], {}, 2, "cannot be used with"],
])("%s changes nothing", async (_, args, surroundings, code, message) => {
  const { cli, good, bad } = await withMistake();
  const result = await cli.run(["restore", "--revision", good, ...args], surroundings);
  expect(result).toMatchObject({ code, stderr: expect.stringContaining(message) });
  expect(await cli.revision()).toBe(bad);
});

test.each([
  [[], 2, 'like --at "10m ago" or --revision 42'],
  [["--at", "10m", "ago"], 2, 'Write "10m ago", with the quotes'],
  [["--at", "yesterday"], 2, "ago"],
  [["--at", ""], 2, "--at is empty"],
  [["--at", "2d ago"], 1, "history"],
  [["--revision", "999"], 1, "revision"],
])("restore %j is refused", async (args, code, message) => {
  const { cli, bad } = await withMistake();
  const result = await cli.run(["restore", "--yes", ...args]);
  expect(result).toMatchObject({ code, stdout: "", stderr: expect.stringContaining(message) });
  expect(await cli.revision()).toBe(bad);
});

test("--prefix limits the restore, and the undo has the prefix and the URL but no token", async () => {
  const { cli, good, bad } = await withMistake();
  const args = ["--prefix", "c", "--url", "http://store.test", "--token", "secret", "--json"];
  const { stdout, stderr } = await cli.restore(good, args);
  expect(await cli.values()).toEqual({ changed: "1", rewritten: "1", same: "1" });
  expect(stderr).toBe("quorumkv: the store is store.test, from --url\n");
  expect(
    stdout
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line) as unknown),
  ).toEqual([
    { action: "change", name: "changed" },
    { action: "delete", name: "created" },
    {
      done: true,
      undo: `quorumkv restore --url http://store.test -n ${cli.namespace} --revision ${bad} --prefix c`,
      revision: Number(good),
      undo_revision: Number(bad),
      created: 0,
      changed: 1,
      deleted: 1,
      skipped: 0,
      conflicts: 0,
      warning: expect.stringContaining("use a new idempotency key"),
    },
  ]);
});

test("each attribute returns, also if nothing else has changed", async () => {
  const cli = await RestoreUnderTest.open();
  const attributes = {
    type: ["--content-type", "text/x-a"],
    metadata: ["--metadata", '{"id":12345678901234567890,"é":1.10}'],
    ttl: ["--ttl", "1234567ms"],
  };
  for (const [key, args] of Object.entries(attributes))
    await cli.output(["put", key, "1", ...args]);
  await cli.output(["put", "binary"], { stdin: [Uint8Array.of(0xff, 0, 0xfe)] });
  await cli.putAll({ empty: "", plain: "1", bom: "\ufeff1" });
  const [good, contents] = [await cli.revision(), await cli.contents()];
  await cli.putAll({ type: "1", metadata: "1", ttl: "1", binary: "abc", empty: "x", bom: "1" });
  await cli.output(["put", "plain", "1", ...Object.values(attributes).flat()]);
  expect((await cli.restore(good)).stderr).toContain("restored 7 keys");
  expect(await cli.contents()).toBe(contents);
});

test("keys are matched in the order of their bytes, and no terminal interprets them", async () => {
  const cli = await RestoreUnderTest.open();
  const prefix = "\u001b[2J\n";
  await cli.putAll({ [`${prefix}\uffff`]: "1", [`${prefix}😀`]: "1" });
  const good = await cli.revision();
  await cli.output(["del", `${prefix}\uffff`]);
  const { stdout, stderr } = await cli.restore(good, ["--prefix", prefix]);
  expect(stdout).toBe("create\t./%1B%5B2J%0A%EF%BF%BF\n");
  expect(stderr).not.toContain("\u001b");
  expect(stderr.split("\n")).toHaveLength(6);
});

describe("Expiration", () => {
  test("a value that has expired does not return, and one that replaced it is deleted", async () => {
    const cli = await RestoreUnderTest.open();
    for (const key of ["gone", "replaced"]) await cli.output(["put", key, "1", "--ttl", "1m"]);
    const good = await cli.revision();
    await cli.putAll({ replaced: "2" });
    await cli.output(["put", "brief", "1", "--ttl", "1m"]);
    vi.setSystemTime(startMs + 120_000);
    expect(await cli.restore(good)).toMatchObject({
      code: 0,
      stdout:
        "skip\tgone\tthe earlier value has expired\ndelete\treplaced\tthe earlier value has expired\n",
    });
    expect(await cli.values()).toEqual({});
  });

  test("the clock of the store decides what has expired", async () => {
    const cli = await RestoreUnderTest.open();
    await cli.output(["put", "a", "1", "--ttl", "1m"]);
    const good = await cli.revision();
    await cli.output(["del", "a"]);
    const fetch = async (url: string, init?: RequestInit) => {
      const response = await cli.fetch(url, init);
      response.headers.set("Date", new Date(startMs + 120_000).toUTCString());
      return response;
    };
    expect((await cli.restore(good, [], { fetch })).stdout).toMatch(/^skip\ta/);
  });

  test("values that expire after the preview cause neither an error nor a conflict", async () => {
    const cli = await RestoreUnderTest.open();
    await cli.output(["put", "brief", "1", "--ttl", "1m"]);
    await cli.putAll({ lasting: "1" });
    const good = await cli.revision();
    await cli.putAll({ brief: "2" });
    for (const key of ["lasting", "new"]) await cli.output(["put", key, "2", "--ttl", "1m"]);
    const wait = cli.beforeWrite(1, async () => vi.setSystemTime(startMs + 120_000));
    const { code, stderr } = await cli.restore(good, [], wait);
    expect(code, stderr).toBe(0);
    expect(await cli.values()).toEqual({ lasting: "1" });
  });
});

describe("Leases", () => {
  async function withLeases() {
    const cli = await RestoreUnderTest.open();
    const grant = async () => (await cli.output(["lease", "grant", "--ttl", "1h"])).trim();
    const [alive, ended] = [await grant(), await grant()];
    await cli.output(["put", "alive", "1", "--lease", alive]);
    await cli.output(["put", "ended", "1", "--lease", ended]);
    await cli.putAll({ plain: "1" });
    const good = await cli.revision();
    await cli.output(["del", "alive", "plain"]);
    await cli.output(["lease", "revoke", ended]);
    const lock = await cli.send("POST", "/locks/lock?ttl=1h", "holder");
    return { cli, good, alive, ...(await lock.json<{ token: number }>()) };
  }

  test("keys with a lease are skipped, so a holder keeps its lock", async () => {
    const { cli, good, token } = await withLeases();
    const { stderr } = await cli.restore(good);
    expect(stderr).toContain("skipping 3 keys with a lease, which can be locks; --include-leased");
    expect(await cli.values()).toEqual({ lock: "holder", plain: "1" });
    await cli.send("PUT", `/locks/lock?token=${token}`);
  });

  test("--include-leased restores values whose lease is alive, and so does its undo", async () => {
    const { cli, good, alive } = await withLeases();
    const contents = await cli.contents();
    const result = await cli.restore(good, ["--include-leased"]);
    expect(result.stdout).toContain("skip\tended\tthe lease of the earlier value has expired");
    expect(await cli.values()).toEqual({ alive: "1", plain: "1" });
    expect(await cli.output(["lease", "show", alive])).toContain("key      alive");
    await cli.output([...commandAfter("to undo this", result), "--yes"]);
    expect(await cli.contents()).toBe(contents);
  });

  test("a lease that ends after the preview is reported, and other keys are restored", async () => {
    const { cli, good, alive } = await withLeases();
    const revoke = cli.beforeWrite(1, () => cli.output(["lease", "revoke", alive]));
    expect(await cli.restore(good, ["--include-leased"], revoke)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('did not restore "alive": the lease'),
    });
    expect(await cli.values()).toEqual({ plain: "1" });
  });
});

describe.each([[[]], [["--include-leased", "--include-extended"]]])("With %j", (options) => {
  const states = ["deleted", "", "?ttl=1h", "?ttl=30d", "?lease="];

  test.each(states)("the undo restores a key exactly that was put with %j", async (last) => {
    const cli = await RestoreUnderTest.open();
    const granted = await cli.send("POST", "/leases?ttl=1h");
    const { lease: id } = await granted.json<{ lease: string }>();
    const put = (key: string, state: string, value: string): Promise<Response> =>
      state === "deleted"
        ? cli.send("POST", "/txn", JSON.stringify({ then: [{ op: "delete", key }] }))
        : cli.send("PUT", `/keys/${key}${state.replace(/lease=/, `$&${id}`)}`, value);
    for (const [i, first] of states.entries())
      for (const key of ["same", "other"]) await put(`${key}${i}`, first, "1");
    await cli.send("PUT", "/keys/plain", "1");
    const revision = await cli.revision();
    await cli.send("PUT", "/keys/plain", "2");
    for (const i of states.keys()) {
      await put(`same${i}`, last, "1");
      await put(`other${i}`, last, "2");
    }
    const contents = await cli.contents();
    const restored = await cli.restore(revision, options);
    expect(await cli.contents()).not.toBe(contents);
    await cli.output([...commandAfter("to undo this", restored), "--yes"]);
    expect(await cli.contents()).toBe(contents);
  });
});

describe("After the preview", () => {
  test.each(["changed", "created", "deleted"])("a write of the key %s is kept", async (key) => {
    const { cli, good } = await withMistake();
    const write = cli.beforeWrite(1, () => cli.putAll({ [key]: "3", same: "3" }));
    const result = await cli.restore(good, [], write);
    expect(result.code).toBe(4);
    expect(result.stderr).toContain(`did not restore "${key}": it changed after the preview`);
    expect(result.stderr).toContain("restored 2 keys");
    expect(await cli.values()).toEqual({ ...before, [key]: "3", same: "3" });
    await cli.output([...commandAfter("To restore them too", result), "--yes"]);
    expect(await cli.values()).toEqual(before);
  });

  test("a deletion is kept, and is no conflict if the restore deletes the key too", async () => {
    const { cli, good } = await withMistake();
    const remove = cli.beforeWrite(1, () => cli.output(["del", "changed", "created"]));
    const { code, stdout } = await cli.restore(good, ["--json"], remove);
    expect(code).toBe(4);
    expect(stdout).toContain('{"action":"conflict","name":"changed"}');
    expect(stdout).toContain('"created":1,"changed":0,"deleted":1,"skipped":0,"conflicts":1');
    expect(await cli.values()).toEqual({ deleted: "1", rewritten: "1", same: "1" });
  });

  test("a write whose response is lost is no conflict with itself", async () => {
    const { cli, good } = await withMistake();
    const lose = cli.beforeWrite(1, async (send) => {
      await send();
      throw new Error("connection reset");
    });
    expect((await cli.restore(good, [], lose)).code).toBe(0);
    expect(await cli.values()).toEqual(before);
  });
});

test("a token for a prefix restores its keys, and errors say what a token lacks", async () => {
  const store = new GuardedStore();
  const fetch = async (url: string, init?: RequestInit) =>
    app.fetch(new Request(url, init), store.env, lifetime);
  await store.send("PUT", "/history?keep=1h");
  await store.send("PUT", "/keys/a%2F1", { body: "1" });
  await store.send("PUT", "/keys/a%2F1", { body: "2" });
  const restore = async (can: readonly ("read" | "write")[], ...args: readonly string[]) => {
    const { token } = await store.createToken({
      namespaces: [store.namespace],
      prefixes: ["a/"],
      can,
    });
    const env = { QUORUMKV_TOKEN: token, QUORUMKV_NAMESPACE: store.namespace };
    return new CliUnderTest().run(["restore", "--revision", "1", "-y", ...args], { env, fetch });
  };
  expect((await restore(["read", "write"])).stderr).toContain("name that with --prefix");
  expect(await restore(["read"], "--prefix", "a/")).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/write.*\nNothing was changed\.\nTo continue, run: .*\n$/),
  });
  expect((await restore(["read", "write"], "--prefix", "a/")).code).toBe(0);
  expect(await (await store.send("GET", "/keys/a%2F1")).text()).toBe("1");
});

describe("a key that was written again with a TTL", () => {
  /** Each key first has the value 1 for ten minutes. After the restore, those ten minutes are over. */
  async function renew() {
    const cli = await RestoreUnderTest.open();
    for (const key of ["changed", "permanent", "renewed", "shortened", "touched"]) {
      await cli.send("PUT", `/keys/${key}?ttl=10m`, "1");
    }
    const revision = await cli.revision();
    await cli.send("PUT", "/keys/changed?ttl=1h", "2");
    await cli.send("PUT", "/keys/permanent", "1");
    await cli.send("PUT", "/keys/renewed?ttl=1h", "1");
    await cli.send("PUT", "/keys/shortened?ttl=5m", "1");
    await cli.output(["touch", "touched", "--ttl", "1h"]);
    return { cli, revision };
  }

  test.each([0, 11])(
    "stays if only its expiration was extended, after %i minutes",
    async (minutes) => {
      const { cli, revision } = await renew();
      vi.setSystemTime(startMs + minutes * 60_000);
      const { code, stdout, stderr } = await cli.restore(revision);
      expect(code).toBe(0);
      expect(stdout).toContain("skip\trenewed\tonly its expiration was extended\n");
      expect(stdout.includes("change\tshortened\n")).toBe(minutes === 0);
      expect(stderr).toContain("skipping 2 keys whose expiration was only extended; --include-ext");
      vi.setSystemTime(startMs + 12 * 60_000);
      expect(await cli.values()).toEqual({ renewed: "1", touched: "1" });
    },
  );

  test("gets its earlier expiration with --include-extended", async () => {
    const { cli, revision } = await renew();
    const restored = await cli.restore(revision, ["--include-extended"]);
    expect(commandAfter("to undo this", restored)).toContain("--include-extended");
    vi.setSystemTime(startMs + 12 * 60_000);
    expect(await cli.values()).toEqual({});
  });
});
