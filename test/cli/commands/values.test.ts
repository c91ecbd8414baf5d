import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest, storeLine } from "../cli-under-test.ts";

onRealStores();

const folder = mkdtempSync(join(tmpdir(), "quorumkv-cli-"));
afterAll(() => rmSync(folder, { recursive: true }));

describe("put and get", () => {
  const cli = new CliUnderTest();

  test.each([
    ["text", "käse"],
    ["a line break at the end", "käse\n"],
    ["nothing", ""],
    ["what is not text", Buffer.from([0, 255, 10, 13, 27])],
    ["a mark at the beginning", "\ufeffa"],
  ])("keep %s byte for byte", async (_, value) => {
    await cli.output(["put", "a", ...(value === "" ? [""] : [])], { stdin: [value] });
    const { bytes } = await cli.run(["get", "a"]);
    expect(bytes).toEqual(Buffer.from(value));
  });

  test("accept a value as argument, from standard input and from a file", async () => {
    const file = join(folder, "-dash file");
    writeFileSync(file, "from a file");
    expect(await cli.output(["put", "b", "an argument"])).toBe("");
    expect(await cli.output(["get", "b"])).toBe("an argument");
    await cli.output(["put", "b", "-"], { stdin: ["in ", "parts"] });
    expect(await cli.output(["get", "b"])).toBe("in parts");
    await cli.output(["put", "b", "--file", file]);
    expect(await cli.output(["get", "b"])).toBe("from a file");
  });

  test("write a value to a file, which a missing key does not change", async () => {
    const file = join(folder, "output");
    await cli.output(["put", "b"], { stdin: [Buffer.of(255, 10)] });
    expect(await cli.output(["get", "b", "-o", file])).toBe("");
    expect(readFileSync(file)).toEqual(Buffer.of(255, 10));
    expect(await cli.run(["get", "none", "-o", file])).toMatchObject({ code: 3 });
    expect(readFileSync(file)).toEqual(Buffer.of(255, 10));
    await cli.output(["get", "b", "--json", "-o", file]);
    expect(JSON.parse(readFileSync(file, "utf8"))).toMatchObject({ value_b64: "/wo=" });
  });

  test("keep every digit of metadata", async () => {
    const metadata = '{"id":12345678901234567890,"price":1.10}';
    await cli.output(["put", "m", "x", "--metadata", metadata]);
    expect(await cli.output(["get", "m", "--json"])).toContain(`"metadata":${metadata}`);
    expect(await cli.output(["export"])).toContain(JSON.stringify(metadata));
  });

  test("explain that the value is read from a terminal", async () => {
    const { stderr } = await cli.run(["put", "b"], { stdin: ["x"], terminals: ["stdin"] });
    expect(stderr).toBe("quorumkv: type the input, and end it with Ctrl-D in a new line\n");
    expect(await cli.output(["get", "b"])).toBe("x");
  });

  test.each(["-key", "--json", "a/b//c", "ä %2F?#&", "two\nlines", "..a", " "])(
    "accept the key %j",
    async (key) => {
      await cli.output(["put", "--", key, "-value"]);
      expect(await cli.output(["get", "--", key])).toBe("-value");
      await cli.output(["del", "--", key]);
      expect((await cli.run(["get", "--", key])).code).toBe(3);
    },
  );

  test("show attributes as JSON", async () => {
    const options = ["--metadata", '{"by":"Jürgen"}', "--content-type", "text/css", "--ttl", "1h"];
    const put = JSON.parse(await cli.output(["put", "c", "x", ...options, "--json"]));
    expect(put).toEqual({ name: "c", revision: expect.any(Number), created: true });
    expect(JSON.parse(await cli.output(["get", "c", "--json"]))).toEqual({
      name: "c",
      revision: put.revision,
      create_revision: put.revision,
      version: 1,
      size: 1,
      content_type: "text/css",
      metadata: { by: "Jürgen" },
      expires: Date.now() / 1000 + 3600,
      lease: null,
      value: "x",
    });
  });

  test("write only under a condition", async () => {
    const { revision } = JSON.parse(await cli.output(["put", "d", "1", "--json"]));
    expect((await cli.run(["put", "d", "2", "--if-revision", "0"])).code).toBe(4);
    expect((await cli.run(["del", "d", "--if-revision", String(revision + 1)])).code).toBe(4);
    await cli.output(["put", "d", "2", "--if-revision", String(revision)]);
    expect(await cli.output(["get", "d"])).toBe("2");
  });

  test("end the value with a line break on a terminal, and escape control characters", async () => {
    const terminals = ["stdout"] as const;
    await cli.output(["put", "e", "a\tb\r\n\u001b[31mred\u009b\u202e"]);
    expect(await cli.output(["get", "e"], { terminals })).toBe(
      "a\tb\r\n\\u001b[31mred\\u009b\\u202e\n",
    );
    await cli.output(["put", "e", "line\n"]);
    expect(await cli.output(["get", "e"], { terminals })).toBe("line\n");
  });
});

describe("del", () => {
  const cli = new CliUnderTest();

  test("deletes several keys, and a prefix", async () => {
    for (const key of ["a", "b", "tmp/1", "tmp/2"]) await cli.output(["put", key, "1"]);
    const lines = await cli.output(["del", "a", "none", "--json"]);
    expect(
      lines
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line).deleted),
    ).toEqual([true, false]);
    expect((await cli.run(["del", "--prefix", "tmp/"])).stderr).toBe(
      `${storeLine}quorumkv: deleted 2 keys at revision 6\nquorumkv: the namespace ${cli.store.namespace} keeps no history, so only a backup can undo this\n`,
    );
    expect(await cli.output(["ls"])).toBe("b\n");
  });

  test("deletes nothing without a key", async () => {
    expect(await cli.run(["del"])).toMatchObject({
      code: 2,
      stderr: "quorumkv: name the keys to delete, or a --prefix, or --all\n",
    });
  });
});

describe("A value with a JSON content type", () => {
  const cli = new CliUnderTest();

  test.each([
    ["application/json", "{items:3}", true],
    ["Application/LD+JSON; charset=utf-8", "'{}'", true],
    ["application/json", Buffer.from('\ufeff{"items":3}', "utf16le"), true],
    ["application/json", Buffer.from('"käse"', "latin1"), true],
    ["application/json", '\ufeff{"items":3}\r\n', false],
    ["application/json", "null", false],
    ["application/x-ndjson", "1\n2\n", false],
    ["text/plain; was=application/json", "{", false],
  ])("is stored, with a warning unless it is JSON: %s %j", async (type, value, warns) => {
    const field = typeof value === "string" ? { value } : { value_b64: value.toString("base64") };
    const pair = { key: "a", ...field, content_type: type };
    const put = { op: "put", ...pair };
    for (const [args, input] of [
      [["put", "a", "--content-type", type], value],
      [["txn"], JSON.stringify({ then: [put] })],
      [["txn"], JSON.stringify({ if: [{ key: "absent", exists: true }], then: [], else: [put] })],
      [["import", "--overwrite"], JSON.stringify([pair])],
    ] as const) {
      await cli.output(["put", "a", "old"]);
      const { code, stderr } = await cli.run(args, { stdin: [input] });
      expect([args, code, stderr.includes("not JSON")]).toEqual([args, 0, warns]);
      expect((await cli.run(["get", "a"])).bytes).toEqual(Buffer.from(value));
    }
  });
});

test.each([
  ["put a", "the first half"],
  ["txn", '{"then":[{"op":"put","key":"a","value":"new"}]}'],
  ["import", "key,value\na,the first half"],
  ["import", '{"key":"a","value":"new"}\n{"key":"b","value":"new"}\n'],
  ["import", '[{"key":"a","value":"new"}]'],
  ["import", '{"a":"new"}'],
  [
    "import --replace --no-safety-backup",
    '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}\n{"done":true,"count":0,"revision":1}\n',
  ],
])("%s stores nothing if its input fails after %j", async (line, start) => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "old"]);
  // With the empty lines, the input fails after its format has been recognised.
  for (const padding of ["", "\n".repeat(20_000)]) {
    const stdin = [start + padding, new Error("EIO: i/o error")];
    const { code, stderr } = await cli.run(line.split(" "), { stdin });
    expect([code, stderr]).toEqual([1, expect.stringContaining("EIO")]);
    expect(await cli.output(["get", "a"])).toBe("old");
  }
});
