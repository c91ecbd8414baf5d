import { expect, test } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";

onRealStores();

/** Runs a watch until it has printed so many lines. It never ends by itself, so the last write fails. */
async function watch(
  cli: CliUnderTest,
  args: readonly string[],
  lines: number,
  change?: () => unknown,
  command = "watch",
) {
  const { promise, resolve } = Promise.withResolvers<string>();
  let printed = "";
  let hasBegun = false;
  const running = cli.run([command, ...args], {
    fetch: async (url, init) => {
      const response = await cli.fetch(url, init);
      // The first request asks for the revision, the second one is the stream.
      if (hasBegun) void change?.();
      hasBegun = true;
      return response;
    },
    onOutput: (text) => {
      printed += text;
      if (printed.split("\n").length <= lines) return;
      resolve(printed);
      throw new Error("enough");
    },
  });
  const text = await promise;
  expect(await running).toMatchObject({ code: 1, stderr: expect.stringContaining("enough") });
  return text;
}

test("prints changes in lines", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "1\n2"]);
  await cli.output(["put", "b", "1"]);
  await cli.output(["del", "a"]);
  await cli.output(["put", "a"], { stdin: [Buffer.of(255)] });
  expect(await watch(cli, ["--from", "0"], 4)).toBe(
    "1\tput\ta\t1\\n2\n2\tput\tb\t1\n3\tdelete\ta\n4\tput\ta\t(1 bytes)\n",
  );
  const lines = await watch(cli, ["--from", "0", "--json", "--prefix", "a"], 3);
  expect(
    lines
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line)),
  ).toEqual([
    {
      type: "put",
      key: "a",
      revision: 1,
      version: 1,
      content_type: null,
      metadata: null,
      value: "1\n2",
    },
    { type: "delete", key: "a", revision: 3 },
    {
      type: "put",
      key: "a",
      revision: 4,
      version: 1,
      content_type: null,
      metadata: null,
      value_b64: "/w==",
    },
  ]);
});

test("begins with the changes after its start", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "old"]);
  const change = () => cli.run(["put", "a", "new"]);
  expect(await watch(cli, ["a"], 1, change)).toMatch(/^2\tput\ta\tnew\n/);
});

test("fails if there is no store", async () => {
  const fetch = async () => {
    throw new TypeError("fetch failed", {
      cause: Object.assign(new Error("connect"), { code: "ECONNREFUSED" }),
    });
  };
  expect(await new CliUnderTest().run(["watch"], { fetch })).toMatchObject({
    code: 1,
    stderr: "quorumkv: cannot connect to http://store.test: nothing listens there\n",
  });
});

test("prints every digit of metadata", async () => {
  const cli = new CliUnderTest();
  const metadata = '{"id":12345678901234567890}';
  await cli.output(["put", "a", "1", "--metadata", metadata]);
  expect(await watch(cli, ["--from", "0", "--json"], 1)).toContain(`"metadata":${metadata}`);
});

const follow = (cli: CliUnderTest, args: readonly string[], lines: number) =>
  watch(cli, args, lines, undefined, "follow");

test("follow prints the entries of a log, each on one line, and continues after a printed key", async () => {
  const cli = new CliUnderTest();
  const append = async (args: readonly string[], stdin: Buffer[] = []) =>
    (await cli.output(["append", "my log/", ...args], { stdin })).slice(0, -1);
  const keys = [await append(["1\n2"]), await append([], [Buffer.of(255)]), await append([""])];
  for (const key of keys) expect(key).toMatch(/^\.\/my%20log\/\d{16}$/);
  expect(await cli.output(["get", keys[0]!])).toBe("1\n2");
  expect(await follow(cli, ["my log/"], 3)).toBe(
    `${keys[0]}\t1\\n2\n${keys[1]}\t(1 bytes)\n${keys[2]}\t\n`,
  );
  expect(await follow(cli, ["my log/", "--after", keys[1]!], 1)).toBe(`${keys[2]}\t\n`);
});

test("append stores its attributes once for an idempotency key, and follow prints them as JSON", async () => {
  const cli = new CliUnderTest();
  const metadata = '{"id":12345678901234567891}';
  const flags = ["--json", "--ttl", "1h", "--metadata", metadata, "--idempotency-key", "m1"];
  const printed = await cli.output(["append", "log/", "hi", ...flags]);
  expect(await cli.output(["append", "log/", "hi", ...flags])).toBe(printed);
  const { key, revision } = JSON.parse(printed);
  expect(JSON.parse(await cli.output(["get", key, "--json"]))).toMatchObject({
    revision,
    expires: expect.any(Number),
  });
  expect(await follow(cli, ["log/", "--json"], 1)).toBe(
    `{"key":"${key}","metadata":${metadata},"value":"hi"}\n`,
  );
});

test.each([
  [["append", "", "x"], "is empty"],
  [["append", "log", "x"], "separator"],
  [["append", "log/"], "standard input is empty"],
  [["append", "log/", "x", "--file", "y"], "not both"],
  [["follow", ""], "is empty"],
  [["follow", "log"], "separator"],
  [["follow", "log/", "--after", ""], "is empty"],
  [["follow", "log/", "--after", "17"], "key of an entry"],
])("%j is a usage error", async (args, message) => {
  const result = await new CliUnderTest().run(args);
  expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining(message) });
});
