/** Reads of an earlier state. */
import { expect, test, vi } from "vitest";
import { onRealStores, startMs } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";
import { commandAfter, RestoreUnderTest } from "../restore/restore-under-test.ts";

onRealStores();

test.each([
  ["--revision", "1"],
  ["--at", "7m ago"],
  ["--at", "2027-01-01T01:03:00+01:00"],
  ["--at", String(startMs / 1000 + 180)],
])("get, ls and export read the state of %s %s", async (...option) => {
  const cli = await RestoreUnderTest.open();
  await cli.putAll({ a: "old" });
  vi.setSystemTime(startMs + 300_000);
  await cli.putAll({ a: "new", b: "new" });
  vi.setSystemTime(startMs + 600_000);
  expect(await cli.output(["get", "a", ...option])).toBe("old");
  expect((await cli.run(["get", "b", ...option])).code).toBe(3);
  expect(await cli.output(["ls", "--values", ...option])).toBe("a\told\n");
  expect(await cli.output(["export", ...option])).toMatch(/"old".*\n.*"count":1/);
});

test("ls reads a value that is too long for a list at the same revision", async () => {
  const cli = await RestoreUnderTest.open();
  await cli.output(["put", "a", "x".repeat(1_100_000)]);
  const revision = await cli.revision();
  await cli.putAll({ a: "new" });
  const line = await cli.output(["ls", "--values", "--json", "--revision", revision]);
  expect((JSON.parse(line) as { value: string }).value.length).toBe(1_100_000);
});

test.each([["get", "a"], ["ls"], ["export"], ["restore", "--yes"]])(
  "without history, %s names the command that enables it",
  async (...args) => {
    const cli = new CliUnderTest();
    for (const value of ["1", "2"]) await cli.output(["put", "a", value]);
    const byTime = await cli.run([...args, "--at", "1s ago"]);
    expect(byTime).toMatchObject({ code: 1, stdout: "" });
    expect(await cli.run([...args, "--revision", "1"])).toEqual(byTime);
    await cli.output(commandAfter("from now on", byTime));
    await cli.output(["put", "a", "3"]);
    await cli.output([...args, "--revision", "2"]);
  },
);

test("a time before the history names the oldest time, which a restore accepts", async () => {
  const cli = await RestoreUnderTest.open();
  vi.setSystemTime(startMs + 60_000);
  await cli.putAll({ a: "new" });
  const { code, stderr } = await cli.run(["restore", "--at", "10m ago", "--yes"]);
  const oldest = new Date(startMs).toISOString();
  expect([code, stderr]).toEqual([1, expect.stringContaining(`it begins at ${oldest}, and`)]);
  await cli.output(["restore", "--at", oldest, "--yes"]);
  expect(await cli.values()).toEqual({});
});

test("history lists the values of a key, the newest first, and escapes them", async () => {
  const cli = await RestoreUnderTest.open();
  await cli.putAll({ h: "one\n\u001b[31m" });
  const first = await cli.revision();
  vi.setSystemTime(startMs + 60_000);
  await cli.putAll({ h: "two" });
  const lines = (await cli.output(["history", "h"])).trimEnd().split("\n");
  expect(lines.map((line) => line.split("\t"))).toEqual([
    [await cli.revision(), "present", "two"],
    [first, "2027-01-01T00:01:00Z", expect.stringMatching(/^one[ -~]+31m$/)],
  ]);
  const { stdout, stderr } = await cli.run(["history", "h", "--json", "--limit", "1"]);
  expect(JSON.parse(stdout)).toMatchObject({ name: "h", value: "two", replaced: null });
  expect(stderr).toContain("--limit");
  expect((await cli.run(["history", "never"])).code).toBe(3);
});

test("history says what its times mean, and its advice leads to the good value", async () => {
  const cli = await RestoreUnderTest.open();
  for (const [i, value] of ["good", "bad", "worse"].entries()) {
    vi.setSystemTime(startMs + 60_000 * i);
    await cli.putAll({ a: value });
  }
  const { stdout, stderr } = await cli.run(["history", "a"]);
  expect(stderr).toMatch(/when that value was replaced, deleted or expired.*just before/);
  const time = Date.parse(/(\S+)\tgood/.exec(stdout)![1]!);
  await cli.output(["restore", "--at", new Date(time - 1000).toISOString(), "--yes"]);
  expect(await cli.values()).toEqual({ a: "good" });
});

test("without history, history names the command that enables it", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "1"]);
  await cli.output(commandAfter("from now on", await cli.run(["history", "a"])));
  expect(await cli.output(["history", "a"])).toBe("1\tpresent\t1\n");
});
