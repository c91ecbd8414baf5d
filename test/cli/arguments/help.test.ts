import { expect, test } from "vitest";
import { CliUnderTest } from "../cli-under-test.ts";

const headingsOf = async (...args: readonly string[]): Promise<string[] | null> =>
  (await new CliUnderTest().output([...args, "--help"])).match(/^.*commands:$/gim);

test("each command of the program is in a group", async () => {
  const groups = ["Project", "Key", "Coordination", "Data", "Administration", "Other"];
  expect(await headingsOf()).toEqual(groups.map((each) => `${each} commands:`));
});

test("subcommands have one heading", async () => {
  expect(await headingsOf("ns")).toEqual(["Commands:"]);
});
