/** Undoing a deletion, and copying some keys to another store. */
import { describe, expect, test, vi } from "vitest";
import { onRealStores, startMs } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";
import { commandAfter, numbered, RestoreUnderTest } from "./restore-under-test.ts";

onRealStores();

const orders = { "o/1": "old", "o/2": "old", other: "old" };

async function open(values: Record<string, string> = orders): Promise<RestoreUnderTest> {
  const cli = await RestoreUnderTest.open();
  await cli.putAll(values);
  return cli;
}

describe("The undo command of del --prefix", () => {
  test.each(["--prefix=o/", "--all"])("keeps later writes, with %s", async (selector) => {
    const cli = await open();
    await cli.output(["put", "o/3", "old", "--ttl", "1m"]);
    const deletion = await cli.run(["del", selector, "--yes"]);
    expect(deletion.stderr).toContain(`keys at revision ${await cli.revision()}\n`);
    const later = { "o/2": "new", "o/3": "new", "o/4": "new" };
    await cli.putAll(later);
    vi.setSystemTime(startMs + 120_000);
    const { stderr } = await cli.run([...commandAfter("to undo this", deletion), "--yes"]);
    expect(await cli.values()).toEqual({ ...orders, ...later });
    expect(stderr).not.toContain("to undo");
  });

  test.each([1, 2 ** 21])("keeps a write during the restore of %d bytes", async (size) => {
    const cli = await open();
    await cli.output(["put", "o/1", "x".repeat(size)]);
    const { undo } = JSON.parse(await cli.output(["del", "--prefix", "o/", "--json"]));
    const racing = cli.beforeWrite(1, () => cli.putAll({ "o/1": "new" }));
    await cli.output([...undo.split(" ").slice(1), "--yes"], racing);
    expect(await cli.values()).toEqual({ ...orders, "o/1": "new" });
  });

  test("keeps its mode in the command to continue", async () => {
    const cli = await open();
    const undo = commandAfter("to undo this", await cli.run(["del", "--prefix", "o/"]));
    const refusal = { code: "forbidden", outcome: "not_applied", detail: "refused" };
    const failing = cli.beforeWrite(1, async () => Response.json(refusal, { status: 403 }));
    expect(commandAfter("To continue", await cli.run([...undo, "-y"], failing))).toEqual(undo);
  });

  test("is printed if the outcome of the first request is unknown", async () => {
    const cli = await open();
    const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
      const response = await cli.fetch(url, init);
      const lost = {
        code: "outcome_unknown",
        outcome: "unknown",
        retryable: false,
        detail: "lost",
      };
      return init?.method === "DELETE" ? Response.json(lost, { status: 500 }) : response;
    };
    const deletion = await cli.run(["del", "--prefix", "o/"], { fetch });
    expect(await cli.values()).toEqual({ other: "old" });
    await cli.output([...commandAfter("to undo this", deletion), "--yes"]);
    expect(await cli.values()).toEqual(orders);
  });

  test("is printed after an interruption during the first request", async () => {
    const cli = await open(numbered(1001, "old"));
    const fetch = (url: string, init?: RequestInit): Promise<Response> => {
      if (init?.method === "DELETE") process.listeners("SIGINT").at(-1)!("SIGINT");
      return cli.fetch(url, init);
    };
    const before = await cli.revision();
    const deletion = await cli.run(["del", "--prefix", "k"], { fetch });
    expect(commandAfter("to undo this", deletion).join(" ")).toContain(`--revision ${before} `);
    expect(Object.keys(await cli.values())).toHaveLength(1);
  });

  test("covers all batches after a lost response, and warns of writes between them", async () => {
    const cli = await open(numbered(1001, "old"));
    const before = await cli.revision();
    let requests = 0;
    const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
      const response = await cli.fetch(url, init);
      if (init?.method !== "DELETE" || ++requests > 1) return response;
      await cli.putAll({ other: "new" });
      throw new TypeError("fetch failed");
    };
    const deletion = await cli.run(["del", "--prefix", "k"], { fetch });
    expect(commandAfter("to undo this", deletion).join(" ")).toContain(`--revision ${before} `);
    expect(deletion.stderr).toContain("deleted 1001 keys");
    expect(deletion.stderr).toContain("changed during the deletion");
  });

  test("is not printed without a history", async () => {
    const cli = new CliUnderTest();
    await cli.output(["put", "a", "1"]);
    const { stderr } = await cli.run(["del", "--prefix", "a"]);
    expect(stderr).toMatch(/keeps no history, so only a backup can undo this\n$/);
  });
});

test("queue delete --all prints its undo command", async () => {
  const letters = { "mails:dead/1": "{}" };
  const cli = await open(letters);
  const deletion = await cli.run(["queue", "delete", "mails", "--all"]);
  expect(await cli.values()).toEqual({});
  await cli.output([...commandAfter("to undo this", deletion), "--yes"]);
  expect(await cli.values()).toEqual(letters);
});

test("queue delete --all prints its undo command if a later page fails", async () => {
  const letters = Object.fromEntries(
    Array.from({ length: 130 }, (_, i) => [`mails:dead/${i}`, "{}"]),
  );
  const cli = await open(letters);
  const failing = cli.beforeWrite(2, async () =>
    Response.json({ code: "forbidden" }, { status: 403 }),
  );
  const deletion = await cli.run(["queue", "delete", "mails", "--all"], failing);
  await cli.output([...commandAfter("to undo this", deletion), "--yes"]);
  expect([deletion.code, await cli.values()]).toEqual([5, letters]);
});

test("queue delete --all warns of a job that dies after the count", async () => {
  const cli = await open({ "mails:dead/1": "{}" });
  const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
    if (url.includes("limit=")) await cli.putAll({ "mails:dead/2": "{}" });
    return cli.fetch(url, init);
  };
  const { stderr } = await cli.run(["queue", "delete", "mails", "--all", "--yes"], { fetch });
  expect(stderr).toContain("the undo lacks any job");
});

test("del of several keys prints its revision and its undo command", async () => {
  const cli = await open();
  const first = Number(await cli.revision()) + 1;
  const deletion = await cli.run(["del", "o/1", "o/2"]);
  expect(deletion.stderr).toContain(`deleted 2 keys, starting at revision ${first}\n`);
  await cli.output(["del", "other"]);
  await cli.output([...commandAfter("to undo this", deletion), "--yes"]);
  expect(await cli.values()).toEqual({ "o/1": "old", "o/2": "old" });
});

test("An export with --prefix can be imported, but replaces no namespace", async () => {
  const file = await (await open()).output(["export", "--prefix", "o/"]);
  const cli = await open({ kept: "1" });
  for (const text of [file, `[${file.trim().replaceAll("\n", ",\n")}]`]) {
    const { stderr } = await cli.run(["import", "--replace", "--no-safety-backup"], {
      stdin: [text],
    });
    expect(stderr).toContain("only the keys with a prefix");
    for (const query of ["replace", "replace&dry_run", "replace&restore=a&piece=1"]) {
      await expect(cli.send("POST", `/import?${query}`, text)).rejects.toThrow("with a prefix");
    }
  }
  await cli.output(["import"], { stdin: [file] });
  expect(await cli.values()).toEqual({ kept: "1", "o/1": "old", "o/2": "old" });
  await cli.send("POST", "/import?overwrite", file);
});

test.each([
  "del --prefix o/",
  "del o/1 o/2",
  "import",
  "import --replace --no-safety-backup",
  "restore --revision 1 --yes",
  "ns delete NS --yes",
  "ns create NS --history none --yes",
  "backup delete 1",
  "queue delete mails --all",
  "cluster remove 1",
  "cluster rebuild --survivor 1 --lost 2 --confirm yes",
])("%s names its store before its first write", async (line) => {
  const cli = await open();
  await cli.putAll({ "mails:dead/1": "{}" });
  const refusal = { code: "forbidden", outcome: "not_applied", detail: "refused" };
  const fetch = async (url: string, init?: RequestInit): Promise<Response> =>
    init?.method === "GET" ? cli.fetch(url, init) : Response.json(refusal, { status: 403 });
  const args = line.replace("NS", cli.namespace).split(" ");
  const run = async (...more: string[]) => (await cli.run([...args, ...more], { fetch })).stderr;
  expect(await run()).toContain("the store is store.test, from QUORUMKV_URL\n");
  expect(JSON.parse(await run("--json")).messages).toContain(
    "the store is store.test, from QUORUMKV_URL",
  );
  expect(await run("--url", "http://b.test:81")).toContain("is b.test:81, from --url\n");
});
