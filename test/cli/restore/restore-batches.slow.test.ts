/** Restores that need several writes. */
import { expect, test, vi } from "vitest";
import { onRealStores, startMs } from "../../edge/store-under-test.ts";
import { commandAfter, numbered, RestoreUnderTest } from "./restore-under-test.ts";

onRealStores();

async function withChanged(count: number, history?: string) {
  const cli = await RestoreUnderTest.open(history);
  await cli.putAll(numbered(count, "old"));
  const good = await cli.revision();
  await cli.putAll(numbered(count, "new"));
  return { cli, good };
}

const countOld = async (cli: RestoreUnderTest): Promise<number> =>
  Object.values(await cli.values()).filter((value) => value === "old").length;

const problem = (outcome: string): Response =>
  Response.json(
    {
      code: "unavailable",
      detail: "down; nothing was changed, so try again",
      outcome,
      retryable: false,
    },
    { status: 503 },
  );

test("a plan that is too long for memory still keeps a write after the preview", async () => {
  const { cli, good } = await withChanged(1100);
  await cli.putAll({ z: "new" });
  const write = cli.beforeWrite(1, () => cli.putAll({ k11099: "newer", zz: "newer" }));
  const { code, stdout, stderr } = await cli.restore(good, [], { ...write, terminals: ["stdout"] });
  expect(code).toBe(4);
  expect(stdout.split("\n").slice(19)).toEqual(["change\tk10019", "delete\tz", ""]);
  expect(stderr).toContain("and 1080 more; --dry-run lists all keys");
  expect(await cli.values()).toEqual({ ...numbered(1100, "old"), k11099: "newer", zz: "newer" });
});

test("values of all sizes return with their attributes, unless they changed after the preview", async () => {
  const cli = await RestoreUnderTest.open();
  const sizes = { a: 500_000, b: 500_000, c: 786_000, d: 900_000, e: 1_100_000, f: 900_000 };
  const attributes = ["--ttl", "1h", "--content-type", "a/b", "--metadata", '["é",1.0]'];
  const put = (key: string, size: number, last: number) =>
    cli.output(["put", key, ...attributes], {
      stdin: [Buffer.alloc(size - 1, 0xff), Buffer.of(last)],
    });
  for (const [key, size] of Object.entries(sizes)) await put(key, size, 1);
  const [good, contents] = [await cli.revision(), await cli.contents()];
  await cli.output(["del", "a", "b", "c", "d"]);
  await put("e", sizes.e, 2);
  await put("f", sizes.f, 1);
  const write = cli.beforeWrite(1, () => cli.putAll({ d: "3", e: "3" }));
  const { stdout, stderr } = await cli.restore(good, [], write);
  expect(stdout).toBe("create\ta\ncreate\tb\ncreate\tc\ncreate\td\nchange\te\n");
  expect(stderr).toContain("did not restore 2 keys");
  await cli.output(["del", "d"]);
  expect((await cli.restore(good)).stderr).toContain("restored 2 keys");
  // Not toBe, whose message would have all values.
  expect((await cli.contents()) === contents).toBe(true);
});

test("after an outage, the printed commands continue and undo the restore", async () => {
  const { cli, good } = await withChanged(300);
  const result = await cli.restore(
    good,
    [],
    cli.beforeWrite(2, async () => problem("not_applied")),
  );
  expect(result.code).toBe(1);
  // The second round has two writes, of which either can be the one that fails.
  const count = await countOld(cli);
  expect([128 + 44, 128 + 128]).toContain(count);
  expect(result.stderr).toContain(
    `the restore has stopped: down\nIt has restored ${count} keys (0 created, ${count} changed, 0 deleted) of 300.\nTo continue`,
  );
  const continued = await cli.run([...commandAfter("To continue", result), "--yes"]);
  expect(continued.stderr).toContain(`restored ${300 - count} keys`);
  expect(await countOld(cli)).toBe(300);
  await cli.output([...commandAfter("To undo it", result), "--yes"]);
  expect(await cli.values()).toEqual(numbered(300, "new"));
});

test("a first write with an unknown outcome is not reported as no change", async () => {
  const { cli, good } = await withChanged(130);
  const lose = cli.beforeWrite(1, (send) => send().then(() => problem("unknown")));
  const { code, stdout, stderr } = await cli.restore(good, ["--json"], lose);
  expect(code).toBe(5);
  expect(stderr).toContain("The writes of another 128 keys may or may not be applied");
  expect(JSON.parse(stdout.trimEnd().split("\n").at(-1)!)).toMatchObject({
    done: false,
    changed: 0,
    unknown: 128,
    continue: expect.stringContaining(`--revision ${good}`),
    undo: expect.stringContaining("--revision"),
  });
});

test("Ctrl-C lets the current write finish, and counts it", async () => {
  const { cli, good } = await withChanged(300);
  const others = process.listeners("SIGINT");
  const interrupt = cli.beforeWrite(2, async () =>
    process.listeners("SIGINT").find((each) => !others.includes(each))!("SIGINT"),
  );
  const { code, stderr } = await cli.restore(good, [], interrupt);
  expect(code).toBe(130);
  expect(stderr).toMatch(/by SIGINT\nIt has restored 256 keys .*\nTo continue.*\nTo undo it/);
  expect(await countOld(cli)).toBe(256);
});

test("a restore whose revision leaves the history stops, and can be undone", async () => {
  const { cli, good } = await withChanged(130, "1m");
  const wait = cli.beforeWrite(1, async () => {
    vi.setSystemTime(startMs + 150_000);
    cli.store.alarm();
  });
  const result = await cli.restore(good, [], wait);
  expect(result.code).toBe(1);
  expect(result.stderr).toContain(`cannot continue: the history no longer has revision ${good}`);
  expect(result.stderr).not.toContain("To continue");
  expect(await countOld(cli)).toBe(128);
  await cli.output([...commandAfter("To undo it", result), "--yes"]);
  expect(await countOld(cli)).toBe(0);
});

test("a restore deletes no more keys when the history is turned off, and promises no undo", async () => {
  const cli = await RestoreUnderTest.open();
  const good = await cli.revision();
  await cli.putAll(numbered(130, "new"));
  const turnOff = cli.beforeWrite(1, async () => void (await cli.send("DELETE", "/history")));
  const { code, stderr } = await cli.restore(good, [], turnOff);
  expect(code).toBe(1);
  expect(stderr).toMatch(/128 deleted\) of 130\.\nWithout the history, only a backup can undo it/);
  expect(Object.keys(await cli.values())).toHaveLength(2);
});
