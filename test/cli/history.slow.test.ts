/** Reads of an earlier state. */
import { expect, test, vi } from "vitest";
import { onRealStores, startMs } from "../edge/store-under-test.ts";
import { CliUnderTest } from "./cli-under-test.ts";
import { commandAfter, RestoreUnderTest } from "./restore-under-test.ts";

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
