import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { storeHeaders } from "../../client/store-response.ts";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest, storeLine } from "../cli-under-test.ts";
import { listen } from "../serve.ts";

onRealStores();

const folder = mkdtempSync(join(tmpdir(), "quorumkv-cli-"));
afterAll(() => rmSync(folder, { recursive: true }));

/** The keys of a store with their values. */
async function contentOf(cli: CliUnderTest) {
  const lines = (await cli.output(["ls", "--values", "--json"])).split("\n").slice(0, -1);
  return Object.fromEntries(
    lines.map((line) => {
      const { name, value, value_b64 } = JSON.parse(line);
      return [name, value ?? { value_b64 }];
    }),
  );
}

describe("An export", () => {
  const cli = new CliUnderTest();

  test("can be imported elsewhere, with all attributes", async () => {
    await cli.output(["put", "a\n", "1\n2", "--metadata", "[12345678901234567890]", "--ttl", "1h"]);
    await cli.output(["put", "b"], { stdin: [Buffer.of(255)] });
    const { stdout, stderr } = await cli.run(["export"]);
    expect(stderr).toBe("quorumkv: exported 2 keys at revision 2\n");
    const copy = new CliUnderTest();
    const imported = await copy.run(["import"], { stdin: [stdout] });
    expect(imported).toMatchObject({
      stdout: "",
      stderr: `${storeLine}quorumkv: imported 2 keys\n`,
    });
    const lines = (text: string) => text.split("\n").slice(1, -2);
    expect(lines(await copy.output(["export"]))).toEqual(lines(stdout));
  });

  test("replaces a file only when it is complete", async () => {
    const own = join(folder, "exports");
    mkdirSync(own);
    const [file, link] = [join(own, "a.ndjson"), join(own, "link")];
    writeFileSync(file, "good");
    symlinkSync(file, link);
    const cut = new Response('{"key":"a","value":"1"}\n{"key":', { headers: storeHeaders });
    const failed = await cli.run(["export", "--output", link], { fetch: async () => cut });
    expect([failed.code, readFileSync(file, "utf8")]).toEqual([1, "good"]);
    expect(await cli.output(["export", "--output", link])).toBe("");
    expect(readFileSync(file, "utf8")).toBe(await cli.output(["export"]));
    expect(readdirSync(own)).toEqual(["a.ndjson", "link"]);
    expect(await cli.run(["export", "--output", join(own, "none", "a")])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("cannot write the file: ENOENT"),
    });
  });

  test("is written through links whose target is missing, and to devices", async () => {
    const own = mkdtempSync(join(folder, "links-"));
    mkdirSync(join(own, "disk/inner"), { recursive: true });
    const links = {
      inner: "disk/inner",
      first: "inner/../second",
      "disk/second": "a",
      loop: "loop",
    };
    for (const [name, target] of Object.entries(links)) symlinkSync(target, join(own, name));
    const whole = await cli.output(["export"]);
    await cli.output(["export", "-o", join(own, "first")]);
    expect(readFileSync(join(own, "disk/a"), "utf8")).toBe(whole);
    expect((await cli.run(["export", "-o", join(own, "loop")])).stderr).toContain("ELOOP");
    expect(await cli.output(["export", "-o", "/dev/null"])).toBe("");
    expect(await cli.output(["export", "-o", "/dev/stdout"])).toBe(whole);
    // As after `3>> log` in a shell.
    const log = openSync(join(own, "log"), "a");
    onTestFinished(() => closeSync(log));
    writeFileSync(log, "earlier\n");
    await cli.output(["export", "-o", `/dev/fd/${log}`]);
    expect(readFileSync(join(own, "log"), "utf8")).toBe(`earlier\n${whole}`);
  });

  test.runIf(process.platform === "linux")("reaches the output of another process", async () => {
    const file = join(folder, "other.log");
    const log = openSync(file, "w");
    const child = spawn("cat", { stdio: ["pipe", log, "ignore"] });
    onTestFinished(() => void child.kill("SIGKILL"));
    closeSync(log);
    expect(await cli.output(["export", "-o", `/proc/${child.pid}/fd/1`])).toBe("");
    expect(readFileSync(file, "utf8")).toBe(await cli.output(["export"]));
  });

  type Line = { readonly key: string };
  const indent = (value: unknown): string => JSON.stringify(value, null, 2);

  test.each<[string, (lines: readonly Line[]) => string]>([
    ["lines", (lines) => lines.map((line) => JSON.stringify(line)).join("\n")],
    ["indented objects", (lines) => lines.map(indent).join("\n")],
    ["an array", indent],
    ["an array of PowerShell", (lines) => indent({ value: lines, Count: lines.length })],
    ["an object", (lines) => indent(Object.fromEntries(lines.map((line) => [line.key, line])))],
  ])("keeps all fields of its keys in %s", async (_, arrange) => {
    const kept = [
      { key: "a", value: "1", metadata_json: "[12345678901234567890]", expires: 1_900_000_000.5 },
      { key: "a2", value_b64: "/wE=", metadata_json: "[1.0]" },
      {
        key: "b",
        value: "2",
        content_type: "text/css",
        metadata: "",
        expires: 1.9e9 + 0.5,
      },
    ];
    const leased = { key: "lock", value: "1", lease: "abc", lease_ttl: 10 };
    const [whole, copy] = [new CliUnderTest(), new CliUnderTest()];
    const lines = [{ format: "quorumkv-export", version: 1, namespace: "a", revision: 1 }, ...kept];
    const text = [...lines, { done: true, count: 3, revision: 1 }].map((x) => JSON.stringify(x));
    await whole.output(["import"], { stdin: [text.join("\n")] });
    await copy.output(["import"], { stdin: [arrange([...kept, leased])] });
    const keysOf = async (store: CliUnderTest) =>
      (await store.output(["export"])).split("\n").slice(1, -2);
    expect(await keysOf(copy)).toEqual(await keysOf(whole));
  });

  test.each([
    ["SIGINT", "export"],
    ["SIGTERM", "get a"],
    ["SIGHUP", "backup download"],
  ] as const)("leaves only the old file after %s in %s", async (signal, line) => {
    const own = mkdtempSync(join(folder, "interrupted-"));
    const file = join(own, "a");
    writeFileSync(file, "good");
    const silent = createServer();
    const url = `http://127.0.0.1:${await listen(silent)}`;
    const main = join(import.meta.dirname, "../../../src/cli/main.ts");
    const child = spawn(process.execPath, [main, "--url", url, ...line.split(" "), "-o", file]);
    onTestFinished(() => void child.kill("SIGKILL"));
    await once(silent, "request");
    expect(readdirSync(own)).toHaveLength(2);
    child.kill(signal);
    expect(await once(child, "exit")).toEqual([null, signal]);
    expect([readdirSync(own), readFileSync(file, "utf8")]).toEqual([["a"], "good"]);
  });

  test("can be of an earlier revision", async () => {
    const undone = new CliUnderTest();
    await undone.output(["put", "a", "1"]);
    expect(await undone.run(["export", "--revision", "2"])).toMatchObject({
      code: 1,
      stderr: "quorumkv: the newest revision is 1; read that or an earlier one\n",
    });
    const history = `http://store.test/v1/ns/${undone.store.namespace}/history?keep=1h`;
    await undone.fetch(history, { method: "PUT" });
    await undone.output(["del", "a"]);
    const { stdout, stderr } = await undone.run(["export", "--revision", "1"]);
    expect(stderr).toBe("quorumkv: exported 1 key at revision 1\n");
    await undone.output(["import"], { stdin: [stdout] });
    expect(await contentOf(undone)).toEqual({ a: "1" });
  });

  test("fails if it is incomplete", async () => {
    const headers = { ...storeHeaders, "Content-Type": "application/x-ndjson" };
    const responses = [
      '{"key":"a","value":"1"}\n{"key":',
      "",
      '{"done":false,"error":{"detail":"too slow"}}\n',
    ];
    const runs = responses.map((text) =>
      cli.run(["export"], { fetch: async () => new Response(text, { headers }) }),
    );
    expect(await Promise.all(runs)).toMatchObject([
      { code: 1, stderr: "quorumkv: the export is incomplete: the connection has ended early\n" },
      { code: 1, stderr: "quorumkv: the export is incomplete: the connection has ended early\n" },
      { code: 1, stderr: "quorumkv: the export is incomplete: too slow\n" },
    ]);
  });

  test.each([
    ['{"done":false,"error":{"detail":"too slow"}}\n', "too slow"],
    ['{"key":', "terminated"],
  ])("names the cause if the response breaks after %j", async (text, cause) => {
    const parts = [new TextEncoder().encode(text)];
    const pull = (controller: ReadableStreamDefaultController): void =>
      parts.length > 0
        ? controller.enqueue(parts.pop())
        : controller.error(new Error("terminated"));
    const body = new ReadableStream({ pull }, { highWaterMark: 0 });
    const fetch = async () => new Response(body, { headers: storeHeaders });
    expect(await cli.run(["export"], { fetch })).toMatchObject({
      code: 1,
      stderr: `quorumkv: the export is incomplete: ${cause}\n`,
    });
  });
});

describe("import", () => {
  test("with --replace ends by the signal that cancels it, so that a script ends too", async () => {
    const file = join(folder, "cancelled.ndjson");
    writeFileSync(file, await new CliUnderTest().output(["export"]));
    const server = createServer((request, response) => {
      if (request.url!.includes("piece=1")) child.kill("SIGINT");
      else response.writeHead(200, storeHeaders).end('{"count":0,"revision":1}');
    });
    const url = `http://127.0.0.1:${await listen(server)}`;
    const main = join(import.meta.dirname, "../../../src/cli/main.ts");
    const child = spawn(process.execPath, [main, "--url", url, "import", "--replace", file]);
    onTestFinished(() => void child.kill("SIGKILL"));
    const stderr = child.stderr.toArray();
    expect(await once(child, "exit")).toEqual([null, "SIGINT"]);
    expect((await stderr).join("")).toContain("interrupted by SIGINT");
  });

  const csv = 'key,value\na,"1,2"\n"b ""x""","two\r\nlines"\nc,\n';
  const content = { a: "1,2", 'b "x"': "two\r\nlines", c: "" };
  const utf16 = (text: string) => Buffer.from(text, "utf16le");

  test.each([
    ["commas", csv],
    ["another order and unused columns", 'Value,,KEY\n"1,2",,a\n"two\r\nlines",,"b ""x"""\n,,c\n'],
    ["a byte-order mark", `\ufeff${csv}`],
    ["Windows line ends", csv.replaceAll(/(?<!\r)\n/g, "\r\n")],
    ["no line end at the end", csv.slice(0, -1)],
    ["empty rows", `\n${csv.replace("\nc", "\n\n,\n  \nc")}`],
    ["a space after each delimiter", 'key, value\na, "1,2"\n"b ""x""", "two\r\nlines"\nc, \n'],
    ["the delimiter in the first line", `sep=,\r\n${csv}`],
    ["UTF-16 and tabs", utf16(`\ufeff${csv.replaceAll(",", "\t").replace("1\t2", "1,2")}`)],
    ["gzip", gzipSync(csv)],
    ["several gzip files", Buffer.concat([gzipSync(csv.slice(0, 20)), gzipSync(csv.slice(20))])],
    [
      "a JSON array",
      JSON.stringify(Object.entries(content).map(([key, value]) => ({ key, value }))),
    ],
    [
      "an export of Windows",
      Object.entries(content)
        .map(([key, value]) => `${JSON.stringify({ key, value })}\r\n`)
        .join("") + '{"done":true,"count":3,"revision":1}\r\n',
    ],
  ])("reads %s", async (_name, text) => {
    const cli = new CliUnderTest();
    const bytes = Buffer.from(text);
    // Parts that end within characters and line ends.
    const stdin = Array.from({ length: Math.ceil(bytes.length / 7) }, (_, i) =>
      bytes.subarray(i * 7, i * 7 + 7),
    );
    expect((await cli.run(["import"], { stdin })).stderr).toBe(
      `${storeLine}quorumkv: imported 3 keys\n`,
    );
    expect(await contentOf(cli)).toEqual(content);
  });

  test("rejects a gzip file that is damaged or incomplete", async () => {
    const cli = new CliUnderTest();
    const file = gzipSync(csv);
    const damaged = Buffer.from(file).fill(0, 12, 20);
    for (const bytes of [file.subarray(0, -9), damaged]) {
      const { code, stderr } = await cli.run(["import"], { stdin: [bytes] });
      expect(code).toBe(1);
      expect(stderr).toBe(
        `${storeLine}quorumkv: standard input: the gzip file is damaged or incomplete\n`,
      );
    }
  });

  test("reads all columns of a CSV file", async () => {
    const cli = new CliUnderTest();
    const rows = [
      "Key;Value;value_b64;Content-Type;metadata;expires",
      'a;;/w==;text/css;"{""n"":12345678901234567890,\n""by"":""ä""}";2027-01-01 02:00:00+0100',
      "b;1;;;;1798765200",
      "old;1;;;;1700000000",
    ];
    const result = await cli.run(["import", "--json"], { stdin: [rows.join("\n")] });
    expect(JSON.parse(result.stdout)).toEqual({
      imported: 2,
      skipped: { leased: 0, expired: 1 },
      revision: expect.any(Number),
    });
    expect(result.stderr).toBe(`${storeLine}quorumkv: imported 2 keys; skipped 1 expired\n`);
    const [, a, b] = (await cli.output(["export"])).split("\n");
    expect(a).toBe(
      String.raw`{"key":"a","value_b64":"/w==","content_type":"text/css","metadata_json":"{\"n\":12345678901234567890,\"by\":\"\\u00e4\"}","expires":1798765200}`,
    );
    expect(JSON.parse(b!)).toEqual({ key: "b", value: "1", expires: 1798765200 });
  });

  test("reads the columns that the user names", async () => {
    const cli = new CliUnderTest();
    const args = ["import", "--key-column", "Code", "--value-column", "Name"];
    await cli.output(args, { stdin: ["Name,Code\nAustria,AT\n"] });
    expect(await contentOf(cli)).toEqual({ AT: "Austria" });
  });

  test("stores whole rows, and asks for a decision about their expiry", async () => {
    const cli = new CliUnderTest();
    const args = ["import", "--key-column", "host", "--whole-row"];
    const stdin = ["host,ttl\na,60\n"];
    expect((await cli.run(args, { stdin })).stderr).toContain("(--other-columns)");
    await cli.output([...args, "--other-columns", "ignore"], { stdin });
    expect(await contentOf(cli)).toEqual({ a: '{"host":"a","ttl":"60"}' });
  });

  test("reads all fields of a file for Workers KV", async () => {
    const cli = new CliUnderTest();
    const elements = [
      { key: "a", value: "/w==", base64: true, metadata: { n: 1 } },
      { key: "b", value: "1", expiration: 1798765200 },
      { key: "c", value: "1", expiration_ttl: 60 },
    ];
    await cli.output(["import"], { stdin: [JSON.stringify(elements)] });
    const keys = (await cli.output(["export"])).split("\n").slice(1, 4);
    expect(keys.map((line) => JSON.parse(line))).toEqual([
      { key: "a", value_b64: "/w==", metadata: { n: 1 } },
      { key: "b", value: "1", expires: 1798765200 },
      { key: "c", value: "1", expires: Date.now() / 1000 + 60 },
    ]);
  });

  test.each([
    ["", "the file is empty"],
    ["a,b\n1,2", /has the columns "a", "b", but no .* \(--key-column, --value-column\)$/m],
    ["key,size\na,1", 'row 1: has the columns "key", "size", but no column "value"'],
    ["key,value,Value\na,1,2", 'row 1: "value" and "Value" have the same meaning'],
    ["key,expires\na,1", 'but no column "value"'],
    ["key,value\na,1\nb,1,2", "row 3: has more cells than the first row"],
    ["key,value\n\na,1\nb", "row 4: has 1 cells instead of 2"],
    ['key,value\na,"1', "row 2: a quote is not closed"],
    ['key,value\na,"1"2"', "row 2: a quote inside a quoted cell must be written twice"],
    ['key,value\na,1"', "row 2: a cell that contains a quote must be in quotes"],
    ["key,value\n,1", "row 2: the key is empty"],
    ["key,value,value_b64\na,1,MQ==", "row 2: has both value and value_b64"],
    ["key,value,expires\na,1,31.12.2027", 'row 2: expires is "31.12.2027"'],
    ["key,value,metadata\na,1,{x}", "row 2: metadata is not JSON"],
    [Buffer.from("key,value\na,\u00e4", "latin1"), "the file is not valid UTF-8"],
    ["[1]", "element 0: must be an object with the texts key and value"],
    ['[{"key":1,"value":"a"}]', "element 0: key: must be of type string, not 1"],
    ['{"cfg":{"n":1}}', /choose the format object;.* \(--format\)$/m],
    ['[{"key":"a"', "the JSON array is not valid"],
    ['{"key":"a","value":"1"}\n', "choose the format list (--format)"],
    [
      '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}\n{"key":"a","value":"1"}\n',
      "the export is incomplete: its last line is missing",
    ],
    [
      '{"key":"a","value":"1"}\n{"done":true,"count":2,"revision":1}',
      "its last line counts 2 keys, but it has 1",
    ],
    ['{"key":"a","value":"1"}\n{"done":false}', "it was interrupted"],
    [
      '{"done":true,"count":0,"revision":1}\n{"key":"a","value":"1"}',
      "line 2: follows the last line",
    ],
    ['\n{"key":"a","vlaue":"1"}\n{"done":true,"count":1,"revision":1}', "line 2: "],
  ])("rejects %j", async (text, message) => {
    const cli = new CliUnderTest();
    const { code, stderr } = await cli.run(["import"], { stdin: [text] });
    expect(stderr).toMatch(message);
    expect(code).toBe(1);
    expect(await contentOf(cli)).toEqual({});
  });

  test("sends a long file in several requests, and names the place of a mistake in it", async () => {
    const cli = new CliUnderTest();
    const rows = Array.from({ length: 10_002 }, (_, i) => `${i},x`);
    const file = join(folder, "long.csv");
    writeFileSync(file, `key,value\n${rows.join("\n")}\n..,x\n`);
    const { code, stderr } = await cli.run(["import", file, "--json"]);
    expect(code).toBe(1);
    expect(JSON.parse(stderr)).toMatchObject({
      code: "bad_key",
      imported: 10_000,
      outcome: "applied",
    });
    expect(JSON.parse(stderr).detail).toMatch(
      /^row 10004: .*; 10000 keys had been imported, and stay$/,
    );
    expect(cli.requests.map((each) => each.split("?")[0])).toEqual([
      "POST /import",
      "POST /import",
    ]);
    writeFileSync(file, `key,value\n${rows.join("\n")}\n"`);
    expect((await cli.run(["import", file])).stderr).toBe(
      `${storeLine}quorumkv: ${file}: row 10004: a quote is not closed; 10000 keys had been imported, and stay\n`,
    );
  });

  test("reads other encodings only if they are stated", async () => {
    const cli = new CliUnderTest();
    const stdin = [Buffer.from("key;value\r\nname;J\u00fcrgen\r\n", "latin1")];
    expect((await cli.run(["import"], { stdin })).stderr).toMatch(/windows-1252.*\(--encoding\)/);
    await cli.output(["import", "--encoding", "windows-1252"], { stdin });
    expect(await contentOf(cli)).toEqual({ name: "J\u00fcrgen" });
    const unknown = await cli.run(["import", "--encoding", "ansi?"], { stdin });
    expect([unknown.code, unknown.stderr]).toEqual([2, expect.stringContaining("windows-1252")]);
  });

  test("reads a file with two readings as --format says", async () => {
    const cli = new CliUnderTest();
    const stdin = ['{"name":"shop","value":"42"}'];
    expect(await cli.run(["import"], { stdin })).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/the format object.*\(--format\)/),
    });
    expect(cli.requests).toEqual([]);
    await cli.output(["import", "--format", "object"], { stdin });
    expect(await contentOf(cli)).toEqual({ name: "shop", value: "42" });
    const unknown = await cli.run(["import", "--format", "yaml"], { stdin });
    expect([unknown.code, unknown.stderr]).toEqual([2, expect.stringContaining("consul, etcd")]);
  });

  test("reads JSON Lines, and reports an expiry of 0", async () => {
    const cli = new CliUnderTest();
    const stdin = ['{"key":"a","value":"1","ttl":0}\n{"key":"b","value":"2","ttl":-1}\n'];
    expect((await cli.run(["import"], { stdin })).stderr).toBe(
      `${storeLine}quorumkv: imported 2 keys; keys with an expiry of 0, which never expire: 1\n`,
    );
    expect(await contentOf(cli)).toEqual({ a: "1", b: "2" });
  });

  test("reads keys with question marks in any order, if a person has written them on Windows", async () => {
    const lines = ['{"key":"b?","value":"1"}', '{"key":"a?","value":"2"}'];
    const stdin = [[...lines, '{"done":true,"count":2,"revision":1}'].join("\r\n")];
    const { stderr } = await new CliUnderTest().run(["import"], { stdin });
    expect(stderr).toBe(`${storeLine}quorumkv: imported 2 keys\n`);
  });

  test("names the remedy for values in base64 without a mark", async () => {
    const cli = new CliUnderTest();
    const value = btoa("Welcome");
    const stdin = [JSON.stringify({ key: "a", value }, null, 2).repeat(2)];
    const { stderr } = await cli.run(["import"], { stdin });
    expect(stderr).toMatch(/look like base64, but count as text: 2.*in the format consul/);
    expect(await contentOf(cli)).toEqual({ a: value });
    expect(
      (await cli.run(["import", "--format", "consul", "--overwrite"], { stdin })).stderr,
    ).not.toMatch("base64");
    expect(await contentOf(cli)).toEqual({ a: "Welcome" });
  });

  test("says how many keys stay if its input fails", async () => {
    const rows = Array.from({ length: 10 }, (_, i) => `k${i},${"x".repeat(1e6)}\n`);
    const stdin = ["key,value\n", ...rows, "cut,the first half", new Error("EIO: i/o error")];
    const cli = new CliUnderTest();
    const { code, stderr } = await cli.run(["import"], { stdin });
    expect([code, stderr]).toEqual([1, expect.stringMatching(/EIO.*8 keys had been imported/)]);
    expect((await cli.run(["get", "cut"])).code).toBe(3);
  });

  test("reports a partial dump", async () => {
    const stdin = ['{"kvs":[{"key":"YQ==","value":"MQ=="}],"more":true,"count":500}'];
    const { stderr } = await new CliUnderTest().run(["import"], { stdin });
    expect(stderr).toBe(
      `${storeLine}quorumkv: imported 1 key; the dump is partial: it has 1 of 500 keys\n`,
    );
  });

  test("reports what the file has besides its keys", async () => {
    const stdin = ["id,key,value\n1,a,x\n2,a,y\n3,b ,z\n"];
    const { stderr } = await new CliUnderTest().run(["import"], { stdin });
    expect(stderr).toBe(
      `${storeLine}quorumkv: imported 3 keys; ignored the fields "id"; repeated keys, of which the last value counts: 1; keys that begin or end with a space: 1\n`,
    );
  });

  test("prints what it would write with --dry-run, and writes nothing", async () => {
    const cli = new CliUnderTest();
    await cli.output(["put", "a", "old"]);
    const stdin = ["key,value,ttl\na,x,\nb,y,-2\n"];
    expect(await cli.run(["import", "--dry-run"], { stdin })).toMatchObject({
      code: 0,
      stdout: '{"key":"a","value":"x"}\n',
      stderr: "quorumkv: would import 1 key; skipped 1 expired\n",
    });
    const { stdout: exported } = await cli.run(["export"]);
    const replace = ["import", "--replace", "--dry-run", "--json"];
    const { stdout } = await cli.run(replace, { stdin: [exported] });
    expect(JSON.parse(stdout)).toMatchObject({ dry_run: true, imported: 1 });
    expect(await contentOf(cli)).toEqual({ a: "old" });
  });

  test("shows its progress on a terminal", async () => {
    const stdin = ["key,value\n", "a,1\n"];
    const { stderr } = await new CliUnderTest().run(["import"], { stdin, terminals: ["stderr"] });
    expect(stderr).toBe(`${storeLine}\r\u001b[K0.0 MB\r\u001b[Kquorumkv: imported 1 key\n`);
  });
});

describe("import --replace", () => {
  test("replaces all keys in one step, in pieces", async () => {
    const cli = new CliUnderTest();
    const line = (key: string) => JSON.stringify({ key, value: "x".repeat(700_000) });
    const keys = Array.from({ length: 13 }, (_, i) => `k${i}`);
    const first = '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}';
    const text = [first, ...keys.map(line), '{"done":true,"count":13,"revision":1}'].join("\n");
    await cli.output(["put", "old", "1"]);
    const replace = ["import", "--replace", "--no-safety-backup"];
    expect((await cli.run(replace, { stdin: [text.slice(0, -2)] })).code).toBe(1);
    expect(await cli.output(["ls"])).toBe("old\n");
    const { stderr } = await cli.run(replace, { stdin: [text] });
    expect(stderr).toMatch(
      /^quorumkv: the store is .*\nquorumkv: warning: replacing [^]*\nquorumkv: imported 13 keys\n$/,
    );
    expect(await cli.output(["ls"])).toBe(`${keys.toSorted().join("\n")}\n`);
    const pieces = cli.requests
      .filter((each) => each.startsWith("POST /import"))
      .slice(-2)
      .map((each) => each.replace(/restore=[\w-]+/, "restore=X"));
    expect(pieces).toEqual([
      "POST /import?replace=true&restore=X&piece=1",
      "POST /import?replace=true&restore=X&piece=2",
    ]);
  });

  test("needs an export", async () => {
    const { code, stderr } = await new CliUnderTest().run(["import", "--replace"], {
      stdin: ["key,value\n"],
    });
    expect([code, stderr]).toEqual([1, expect.stringContaining("--replace needs an export")]);
  });
});
