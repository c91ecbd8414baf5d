/** The names of commands that users know from shells and other stores. */
import { expect, test } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";

onRealStores();

test("set, incr, ls with a prefix and rm work on keys", async () => {
  const cli = new CliUnderTest();
  await cli.output(["set", "flags/a", "on", "--ttl", "1h"]);
  await cli.output(["incr", "visits"]);
  expect(await cli.output(["ls", "flags/", "--values"])).toBe("flags/a\ton\n");
  await cli.output(["rm", "flags/a"]);
  expect(await cli.output(["list"])).toBe("visits\n");
});

test("ls refuses two prefixes", async () => {
  expect(await new CliUnderTest().run(["ls", "a", "--prefix", "b"])).toMatchObject({
    code: 2,
    stderr: "quorumkv: give the prefix either as an argument or with --prefix, not both\n",
  });
});

test.each([
  ["delete a", "del a"],
  ["status --check", "cluster status --check"],
  ["status --all --prefix a", "cluster status --all --prefix a"],
  ["ns ls", "ns list"],
  ["ns del a --yes", "ns delete a --yes"],
  ["token ls", "token list"],
  ["backup ls", "backup list"],
  ["backup rm 1 --yes", "backup delete 1 --yes"],
  ["queue ls mails", "queue list mails"],
  ["queue rm mails 1", "queue delete mails 1"],
])("%s sends the requests of %s", async (alias, command) => {
  const cli = new CliUnderTest();
  const observe = async (line: string) => {
    const requests: string[] = [];
    const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
      requests.push(`${init?.method} ${url}`);
      const problem = { code: "forbidden", detail: "refused", outcome: "not_applied" };
      return Response.json(problem, { status: 403 });
    };
    return { ...(await cli.run(line.split(" "), { fetch })), requests };
  };
  const expected = await observe(command);
  expect(expected.requests).not.toEqual([]);
  expect(await observe(alias)).toEqual(expected);
});

test("rm and ns rm ask on a terminal, and need --yes in a script", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "1"]);
  for (const args of [
    ["rm", "--all"],
    ["ns", "rm", cli.store.namespace],
  ]) {
    expect(await cli.run(args, { terminals: ["stdin", "stderr"], stdin: ["n"] })).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("? [y/N]"),
    });
    expect(await cli.run(args)).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/add --(?:yes|confirm)/),
    });
  }
  expect(await cli.output(["ls"])).toBe("a\n");
});

test.each([
  ["help set", "put|set [options] <key> [value]"],
  ["help ns rm", "ns delete|rm [options] <name>"],
  ["help status", "status [options]"],
  ["ls --help", "ls|list [options] [prefix]"],
])("%s explains the command", async (line, usage) => {
  const help = await new CliUnderTest().output(line.split(" "));
  expect(help.split("\n")[0]).toBe(`Usage: quorumkv ${usage}`);
});
