/** The output of the CLI is safe to pass on, to log and to keep. */
import { chmodSync, chownSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";

onRealStores();

const folder = mkdtempSync(join(tmpdir(), "quorumkv-scripts-"));
afterAll(() => rmSync(folder, { recursive: true }));

test.each(["a\nb", "a b", "a\tb", "a\\b", "a'b", 'a"b', "--prefix=b", "a %20"])(
  "ls | xargs del deletes only the key %j",
  async (key) => {
    const cli = new CliUnderTest();
    await cli.output(["put", "--", key, "1"]);
    const listed = await cli.output(["ls"]);
    expect(listed).toMatch(/^[^-][^\s"'\\]*\n$/);
    const word = listed.trim();
    const others = ["a", "b", "ab", word.slice(2)].filter((each) => each !== key);
    for (const other of others) await cli.output(["put", other, "2"]);
    expect(await cli.output(["get", word])).toBe("1");
    expect(await cli.output(["ls", "--start", word, "--limit", "1"])).toBe(listed);
    await cli.output(["del", word]);
    expect(await cli.output(["ls"])).toBe(`${others.toSorted().join("\n")}\n`);
  },
);

test.each([
  ["--url", "http://:secret@store.test"],
  ["--url", "http://secret/x@store.test"],
  ["--url", "app:secret@store.test"],
  ["--url", "http://store.test?token=secret"],
  ["--url=http://:secret@a.test", "--url=http://:secret@b.test"],
  ["--yes", "--ulr=http://:secret@store.test?token=secret"],
  ["--yes", "--uri=app:secret@store.test"],
  ["--yes", "--tokn=secret"],
  ["--yes", "-token=secret"],
  ["--namespace", "https://app:secret@store.test"],
  ["--namespace", "app:secret@store.test"],
])("%s %s is refused without showing the secret", async (...flags) => {
  const { code, stderr } = await new CliUnderTest().run(["del", "--prefix", "a", ...flags]);
  expect([code, stderr]).toEqual([2, expect.not.stringContaining("secret")]);
});

test.each([
  "import https://app:secret@files.test/a.csv",
  "import https://app:secret@files.test/a.csv --json",
  "backup verify https://app:secret@files.test/a",
  "dev --allow-host app:secret@kv.test",
  "help https://app:secret@store.test",
  "import app:secret@files.test/a.csv",
  "export --output app:secret@files.test/a.csv",
  "backup verify app:secret@files.test",
  "ns list --prefix https://app:secret@store.test",
  "ns list --prefix app:secret@store.test",
  "ns create a --regions app:secret@store.test",
])("%s does not show the password", async (line) => {
  const { stderr } = await new CliUnderTest().run(line.split(" "));
  expect(stderr).toContain(".test");
  expect(stderr).not.toContain("secret");
});

test("a password stays hidden in a value that the store has shortened", async () => {
  const address = `https://app:${"secret".repeat(12)}@store.test`;
  const { stderr } = await new CliUnderTest().run(["ns", "create", "a", "--placement", address]);
  expect(stderr).toContain("https://app:…");
  expect(stderr).not.toContain("secret");
});

test.each(["ns create a --placement", "ns create a --regions"])(
  "%s hides a long password in an address without a scheme",
  async (line) => {
    const address = `app:${"secret".repeat(12)}@store.test`;
    const { stderr } = await new CliUnderTest().run([...line.split(" "), address]);
    expect(stderr).toContain("app:…");
    expect(stderr).not.toContain("secret");
  },
);

test("a command names the local store once, and only if no URL is set", async () => {
  const cli = new CliUnderTest();
  const env = { QUORUMKV_URL: undefined };
  await cli.output(["put", "a", "1"]);
  for (const line of ["put a 1", `get a -o ${join(folder, "local")}`, "del --prefix b"]) {
    const { stderr } = await cli.run(line.split(" "), { env });
    expect(stderr.match(/the store is .*/g)).toEqual([
      "the store is 127.0.0.1:8787, the local default, since QUORUMKV_URL is not set",
    ]);
  }
  expect((await cli.run(["get", "a"])).stderr).toBe("");
});

describe.skipIf(process.platform === "win32").each(["export", "get a", "ls"])("%s -o", (line) => {
  const path = join(folder, line);
  async function write() {
    const cli = new CliUnderTest();
    await cli.output(["put", "a", "1"]);
    await cli.output([...line.split(" "), "-o", path]);
    const { uid, gid, mode } = statSync(path);
    return { uid, gid, mode: mode & 0o777 };
  }

  test("creates a private file", async () => {
    expect(await write()).toMatchObject({ mode: 0o600 });
  });

  test("keeps the owner and the mode of a file", async () => {
    writeFileSync(path, "old");
    chmodSync(path, 0o664);
    // Only root can give a file away.
    if (process.getuid!() === 0) chownSync(path, 4321, 4322);
    const { uid, gid } = statSync(path);
    expect(await write()).toEqual({ uid, gid, mode: 0o664 });
  });
});
