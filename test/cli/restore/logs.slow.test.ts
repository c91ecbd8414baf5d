/** The CLI trims a log, and leaves it out of a restore. */
import { describe, expect, test, vi } from "vitest";
import { refusal } from "../../admin/store-under-test.ts";
import { onRealStores, startMs } from "../../edge/store-under-test.ts";
import { commandAfter, numbered, RestoreUnderTest } from "./restore-under-test.ts";

onRealStores();

const terminals = ["stdin", "stderr"] as const;

describe("del --end", () => {
  const log = { a: "1", "log/1": "1", "log/2": "1", "log/3": "1", z: "1" };

  test("counts and deletes only the keys before the end, and prints the undo", async () => {
    const cli = await RestoreUnderTest.open();
    await cli.putAll(log);
    const args = ["del", "--prefix", "log/", "--end", "log/3"];
    const result = await cli.run(args, { terminals, stdin: ["y"] });
    expect(result.stderr).toMatch(/delete 2 keys of .* with the prefix "log\/" before "log\/3"\?/);
    expect(await cli.values()).toEqual({ a: "1", "log/3": "1", z: "1" });
    await cli.output([...commandAfter("to undo this", result), "--yes"]);
    expect(await cli.values()).toEqual(log);
  });

  test("prints an undo that brings back no key from the end on", async () => {
    const cli = await RestoreUnderTest.open();
    await cli.putAll({ ...log, "log/4": "1" });
    const result = await cli.run(["del", "--prefix", "log/", "--end", "log/3"]);
    await cli.output(["del", "log/3", "log/4"]);
    await cli.output([...commandAfter("to undo this", result), "--yes"]);
    expect(await cli.values()).toEqual({ a: "1", "log/1": "1", "log/2": "1", z: "1" });
    expect(result.stderr).not.toContain("other keys");
  });

  test.each([
    [["--prefix", "log/", "--end", ""], "--end is empty"],
    [["--prefix", "log/", "--end", "z"], "begins with the prefix"],
    [["log/1", "--end", "log/2"], "--end needs --prefix"],
    [["--all", "--end", "log/2"], "--end needs --prefix"],
  ])("refuses %j", async (args, message) => {
    const cli = await RestoreUnderTest.open();
    await cli.putAll(log);
    const result = await cli.run(["del", "--yes", ...args]);
    expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining(message) });
    expect(await cli.values()).toEqual(log);
  });
});

describe("restore --end", () => {
  async function withChanges() {
    const cli = await RestoreUnderTest.open();
    await cli.putAll({ a: "1", "log/1": "1", "log/2": "1", z: "1" });
    const good = await cli.revision();
    await cli.putAll({ a: "2", "log/1": "2", "log/2": "2", z: "2" });
    return { cli, good };
  }

  const range = ["--prefix", "log/", "--end", "log/2"];

  test.each([
    ["--end log/2", "1122"],
    ["--prefix log/ --end log/2", "2122"],
    ["--prefix log/ --end zz", "2112"],
    ["--prefix log/ --end b", "2222"],
    ["--exclude a --end log/2", "2122"],
  ])("restores only the keys of %s", async (args, values) => {
    const { cli, good } = await withChanges();
    expect((await cli.restore(good, args.split(" "))).code).toBe(0);
    expect(Object.values(await cli.values()).join("")).toBe(values);
  });

  test("names the end in its preview and its undo", async () => {
    const { cli, good } = await withChanges();
    const result = await cli.restore(good, range);
    expect(result.stderr).toContain('with the prefix "log/" before "log/2", from');
    await cli.putAll({ "log/2": "3" });
    await cli.output([...commandAfter("to undo this", result), "--yes"]);
    expect(await cli.values()).toEqual({ a: "2", "log/1": "2", "log/2": "3", z: "2" });
  });

  test("needs --ignore-indexes to write records without their index entries", async () => {
    const cli = await RestoreUnderTest.open();
    await cli.putAll({ "users:indexes": '{"index/by":"complete"}' });
    const good = await cli.revision();
    await cli.putAll({ "users/a": "1" });
    const result = await cli.restore(good, ["--end", "users0"]);
    expect(result).toMatchObject({ code: 4, stderr: expect.stringContaining("--ignore-indexes") });
  });

  test("offers no import for a full namespace, because that would write the later keys", async () => {
    const { cli, good } = await withChanges();
    const full = async () => refusal("storage_full", 507);
    const { stderr } = await cli.restore(good, range, cli.beforeWrite(1, full));
    expect(stderr).toContain("Do not shorten the history");
    expect(stderr).not.toContain("quorumkv import");
  });
});

describe("restore --exclude", () => {
  const before = { audit: "1", "audit/1": "1", "audit/2": "1", audit0: "1", "out/1": "1", z: "1" };
  const logs = { "audit/2": "2", "audit/3": "2", "out/1": "2" };
  const after = { audit: "2", audit0: "2", z: "2", ...logs };
  const restored = { audit: "1", audit0: "1", z: "1", ...logs };
  const exclude = ["--exclude", "out/", "--exclude", "audit/", "--exclude", "audit/2"];

  async function withMistake() {
    const cli = await RestoreUnderTest.open();
    await cli.putAll(before);
    const good = await cli.revision();
    vi.setSystemTime(startMs + 300_000);
    await cli.putAll(after);
    await cli.output(["del", "audit/1"]);
    vi.setSystemTime(startMs + 600_000);
    return { cli, good };
  }

  test("leaves the prefixes out of the preview, the question, the writes and the undo", async () => {
    const { cli } = await withMistake();
    const args = ["restore", "--at", "7m ago", ...exclude];
    const result = await cli.run(args, { terminals, stdin: ["y"] });
    expect(result.stdout).toBe("change\taudit\nchange\taudit0\nchange\tz\n");
    expect(result.stderr).toContain(', except "out/", "audit/" and "audit/2", from revision');
    expect(result.stderr).toContain(`restore 3 keys of the namespace`);
    expect(await cli.values()).toEqual(restored);
    await cli.putAll({ "audit/4": "restored" });
    await cli.output([...commandAfter("to undo this", result), "--yes"]);
    expect(await cli.values()).toEqual({ ...after, "audit/4": "restored" });
  });

  test("stays within --prefix, and works with --only-missing", async () => {
    const { cli, good } = await withMistake();
    await cli.restore(good, ["--only-missing", ...exclude]);
    expect(await cli.values()).toEqual(after);
    await cli.restore(good, ["--prefix", "audit", ...exclude]);
    expect(await cli.values()).toEqual({ ...restored, z: "2" });
  });

  test("is part of the commands after a dry run and after a failure", async () => {
    const { cli, good } = await withMistake();
    await cli.putAll(numbered(200, "new"));
    const dryRun = await cli.restore(good, ["--dry-run", ...exclude]);
    const refuse = async () => refusal("forbidden", 403);
    const args = [...commandAfter("To apply this", dryRun), "--yes"];
    const stopped = await cli.run(args, cli.beforeWrite(2, refuse));
    expect(commandAfter("To undo it", stopped).slice(-6)).toEqual(exclude);
    await cli.output([...commandAfter("To continue", stopped), "--yes"]);
    expect(await cli.values()).toEqual(restored);
  });

  test("offers no import for a full namespace, because that would write the excluded keys", async () => {
    const { cli, good } = await withMistake();
    const full = async () => refusal("storage_full", 507);
    const { stderr } = await cli.restore(good, exclude, cli.beforeWrite(1, full));
    expect(stderr).toContain("Do not shorten the history");
    expect(stderr).not.toContain("quorumkv import");
  });

  test("warns of a prefix that leaves out no key", async () => {
    const { cli, good } = await withMistake();
    const more = ["--exclude", "audti/", "--exclude", "audit/1", "--exclude", "audit/3"];
    const { stderr } = await cli.restore(good, ["--dry-run", "--prefix", "a", ...exclude, ...more]);
    expect(stderr.match(/(?<=--exclude )\S+(?= leaves out no key)/g)).toEqual([
      '"out/"',
      '"audti/"',
    ]);
  });

  test("needs --ignore-indexes to leave out a part of a collection", async () => {
    const { cli, good } = await withMistake();
    await cli.putAll({ "out:indexes": '{"index/by":"complete"}' });
    const result = await cli.restore(good, exclude);
    expect(result).toMatchObject({ code: 4, stderr: expect.stringContaining("--ignore-indexes") });
    expect((await cli.restore(good, ["--exclude", "out"])).code).toBe(0);
  });

  test.each([
    ["restore --revision 1 --exclude=", "--exclude is empty"],
    ["restore --revision 1 --prefix audit/2 --exclude audit/", "leaves out all keys"],
    ["backup restore --exclude audit/", "cannot leave out a prefix"],
    ["import --replace --exclude audit/", "cannot leave out a prefix"],
  ])("%s is refused", async (command, message) => {
    const { cli } = await withMistake();
    const result = await cli.run([...command.split(" "), "--yes"]);
    expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining(message) });
    expect(await cli.values()).toEqual(after);
  });
});
