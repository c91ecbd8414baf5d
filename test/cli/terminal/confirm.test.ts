/** The questions before data is deleted or replaced. */
import { describe, expect, test } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest, storeLine } from "../cli-under-test.ts";

onRealStores();

const keys = ["a", "tmp/1", "tmp/2"];
const terminals = ["stdin", "stderr"] as const;

async function open() {
  const cli = new CliUnderTest();
  for (const key of keys) await cli.output(["put", key, "1"]);
  const { namespace } = cli.store;
  const left = async () => (await cli.output(["ls"])).trimEnd().split("\n");
  return { cli, namespace, left };
}

const file = [
  '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}',
  '{"key":"new","value":"1"}',
  '{"done":true,"count":1,"revision":1}',
].join("\n");

describe("On a terminal", () => {
  test.each(["y", "yes", " YES "])("del --prefix deletes after the answer %j", async (answer) => {
    const { cli, namespace, left } = await open();
    const stdin = [answer];
    const result = await cli.run(["del", "--prefix", "tmp/"], { terminals, stdin });
    expect(result).toMatchObject({
      code: 0,
      stderr: `${storeLine}quorumkv: delete 2 keys of the namespace ${namespace} with the prefix "tmp/"? [y/N] quorumkv: deleted 2 keys at revision 4\nquorumkv: the namespace ${namespace} keeps no history, so only a backup can undo this\n`,
    });
    expect(await left()).toEqual(["a"]);
  });

  test.each([[["n"]], [["yesterday"]], [[""]], [[]]])(
    "the answer %j changes nothing, and fails",
    async (stdin) => {
      const { cli, namespace, left } = await open();
      for (const args of [
        ["del", "--prefix", "tmp/"],
        ["del", "--all"],
        ["ns", "delete", namespace],
        ["import", "--replace", "--no-safety-backup", import.meta.filename],
      ]) {
        const { code, stderr } = await cli.run(args, { terminals, stdin });
        expect(code, args.join(" ")).toBe(1);
        expect(stderr).toMatch(
          /^quorumkv: (?:delete|replace) .*\? \[y\/N\] \n?quorumkv: nothing was/m,
        );
      }
      expect(await left()).toEqual(keys);
    },
  );

  test("questions name the keys that are lost, and escape what a terminal interprets", async () => {
    const { cli, namespace } = await open();
    await cli.output(["put", "\u001b[2J", "1"]);
    const questionOf = async (...args: readonly string[]) =>
      (await cli.run(args, { terminals })).stderr.split(" [y/N]")[0]!.split("\n").at(-1);
    expect(await questionOf("del", "--prefix", "\u001b[2J")).toBe(
      String.raw`quorumkv: delete 1 key of the namespace ${namespace} with the prefix "\u001b[2J"?`,
    );
    expect(await questionOf("del", "--all")).toBe(
      `quorumkv: delete 4 keys of the namespace ${namespace}?`,
    );
    expect(await questionOf("ns", "delete", namespace)).toBe(
      `quorumkv: delete the namespace ${namespace} with 4 keys?`,
    );
  });

  test("nothing is asked with --yes, without keys, and for single keys", async () => {
    const { cli, left } = await open();
    for (const args of [
      ["del", "--prefix", "none"],
      ["del", "a"],
      ["del", "--prefix", "tmp/", "--yes"],
      ["put", "b", "1"],
      ["del", "-y", "--all"],
    ]) {
      expect((await cli.run(args, { terminals })).code, args.join(" ")).toBe(0);
    }
    expect(await left()).toEqual([""]);
  });

  test("ns create asks before it deletes a history", async () => {
    const { cli, namespace } = await open();
    const create = (history: string, ...stdin: readonly string[]) =>
      cli.run(["ns", "create", namespace, "--history", history], { terminals, stdin });
    expect((await create("none")).code).toBe(0);
    expect((await create("1h")).code).toBe(0);
    expect(await create("none", "n")).toMatchObject({
      code: 1,
      stderr: `${storeLine}quorumkv: delete all earlier values in the history of the namespace ${namespace}? [y/N] quorumkv: nothing was changed\n`,
    });
    expect((await create("2h")).code).toBe(0);
    expect(await create("1h", "n")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(
        `shorten the history of the namespace ${namespace} from 7200 s to 1h?`,
      ),
    });
    expect(await cli.output(["ns", "show", namespace])).toContain("7200 s");
    expect((await create("none", "y")).stdout).toMatch(/^history +none$/m);
  });

  test.each(["del --all", "ns delete NAME", "import --replace --no-safety-backup"])(
    "%s asks again if keys were added after it has counted them",
    async (line) => {
      const { cli, namespace, left } = await open();
      const fetch = async (url: string, init?: RequestInit) => {
        const response = await cli.fetch(url, init);
        if (url.includes("count=")) await cli.output(["put", "z", "1"]);
        return response;
      };
      const args = line.replace("NAME", namespace).split(" ");
      const { code, stderr } = await cli.run(args, { terminals, stdin: ["y", "n"], fetch });
      expect(stderr).toMatch(/3 keys.*\[y\/N\] .*there are now 4 keys\n.* all keys.*\[y\/N\]/);
      expect([code, await left()]).toEqual([1, [...keys, "z"]]);
    },
  );

  test("ns create asks again if the history was changed after it has read it", async () => {
    const { cli, namespace } = await open();
    const create = ["ns", "create", namespace, "--history"];
    await cli.output([...create, "2h"]);
    const fetch = async (url: string, init?: RequestInit) => {
      const response = await cli.fetch(url, init);
      await cli.output([...create, "3h"]);
      return response;
    };
    const { code, stderr } = await cli.run([...create, "1h"], {
      terminals,
      stdin: ["y", "n"],
      fetch,
    });
    expect([code, stderr]).toEqual([1, expect.stringMatching(/from 7200 s[^]*from 10800 s/)]);
  });

  test("the rest of the typed input belongs to the command", async () => {
    const { cli, left } = await open();
    const stdin = ["y\n", file];
    expect(
      (await cli.run(["import", "--replace", "--no-safety-backup"], { terminals, stdin })).code,
    ).toBe(0);
    expect(await left()).toEqual(["new"]);
  });

  test("a token that cannot read keys can delete them", async () => {
    const { cli, left } = await open();
    const fetch = async (url: string, init?: RequestInit) =>
      url.includes("count=")
        ? Response.json(
            { code: "forbidden", outcome: "not_applied", detail: "refused" },
            { status: 403 },
          )
        : cli.fetch(url, init);
    const result = await cli.run(["del", "--prefix", "tmp/"], { terminals, stdin: ["y"], fetch });
    expect(result).toMatchObject({
      code: 0,
      stderr: expect.stringContaining("delete all keys of"),
    });
    expect(await left()).toEqual(["a"]);
  });
});

describe("Without a terminal", () => {
  test.each([[[]], [["stdin"]], [["stderr"]]] as const)(
    "nothing is asked, and no input is lost, with %j",
    async (some) => {
      const { cli, left } = await open();
      const stdin = [file];
      const replaced = await cli.run(["import", "--replace", "--no-safety-backup"], {
        terminals: some,
        stdin,
      });
      expect([replaced.code, replaced.stderr]).toEqual([0, expect.not.stringContaining("?")]);
      expect(await left()).toEqual(["new"]);
      expect((await cli.run(["del", "--prefix", "n"], { terminals: some })).code).toBe(0);
      expect(await left()).toEqual([""]);
    },
  );

  test("an empty prefix deletes nothing, since it can be a variable that is not set", async () => {
    const { cli, left } = await open();
    for (const other of [[], ["--all"]]) {
      expect(await cli.run(["del", "--prefix", "", "--yes", ...other])).toMatchObject({
        code: 2,
        stderr: "quorumkv: --prefix is empty: to delete all keys, use --all instead\n",
      });
    }
    expect(await left()).toEqual(keys);
  });

  test("--all needs --yes, and takes neither keys nor a prefix", async () => {
    const { cli, namespace, left } = await open();
    expect(await cli.run(["del", "--all"])).toMatchObject({
      code: 2,
      stderr: `${storeLine}quorumkv: --all deletes all keys of the namespace ${namespace}: add --yes to confirm\n`,
    });
    for (const other of ["a", "--prefix=tmp/"])
      expect((await cli.run(["del", "--all", "--yes", other])).code).toBe(2);
    expect(await left()).toEqual(keys);
    const { code, stderr } = await cli.run(["del", "--all", "--yes", "-n", namespace]);
    expect([code, stderr]).toEqual([0, expect.not.stringContaining("warning")]);
    expect(await left()).toEqual([""]);
  });

  test("the deletion of a namespace needs its name again, or --yes", async () => {
    const { cli, namespace, left } = await open();
    expect(await cli.run(["ns", "delete", namespace])).toMatchObject({
      code: 2,
      stderr: `${storeLine}quorumkv: warning: deleting the namespace ${namespace} deletes:
  - its 3 keys
  - its leases and locks
  Backups are not set up, so this cannot be undone.
quorumkv: this deletes all data of the namespace ${namespace}: add --confirm ${namespace}
`,
    });
    expect((await cli.run(["ns", "delete", namespace, "--confirm", "other"])).code).toBe(2);
    expect(await left()).toEqual(keys);
    await cli.output(["ns", "delete", namespace, "--yes"]);
    expect(await left()).toEqual([""]);
  });
});
