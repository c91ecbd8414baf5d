/** Exports reach an import unchanged, however people save them. */
import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { Random } from "../../../src/raft/random.ts";
import { storeHeaders } from "../../client/store-response.ts";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";
import { streamOf } from "../../support/stream.ts";

onRealStores();

const toWindows = (text: string): string => text.replaceAll("\n", "\r\n");

/** Windows PowerShell reads the output of a program in the code page of the console. */
const decode = (bytes: Uint8Array, codePage: string): string =>
  toWindows(new TextDecoder(codePage).decode(bytes));

const redirections: Readonly<Record<string, (bytes: Uint8Array) => Uint8Array>> = {
  "cmd, or a shell of Unix": (bytes) => bytes,
  "> of PowerShell 5": (bytes) => Buffer.from(`\ufeff${decode(bytes, "ibm866")}`, "utf16le"),
  "> of PowerShell 5 in Japan": (bytes) =>
    Buffer.from(`\ufeff${decode(bytes, "shift_jis")}`, "utf16le"),
  "> of PowerShell 7": (bytes) => Buffer.from(decode(bytes, "ibm866")),
  "Out-File -Encoding utf8": (bytes) => Buffer.from(`\ufeff${decode(bytes, "windows-1252")}`),
  "Out-File -Encoding ascii": (bytes) =>
    Buffer.from(decode(bytes, "utf-8").replaceAll(/[^\0-\u007f]/g, "?")),
  "an editor that adds an empty line": (bytes) => Buffer.concat([bytes, Buffer.from("\n")]),
  "an editor that removes the last line end": (bytes) => bytes.subarray(0, -1),
};

const odd = [
  "ä",
  "€",
  "\u0085",
  "\u2028",
  "日本",
  "😀",
  "\ufffd",
  "\ufeff",
  "?",
  "Ã¤",
  "\u007f",
  "\n",
];

/** Writes keys with all attributes, in which characters that a redirection could change are frequent. */
async function fill(cli: CliUnderTest, seed: number): Promise<void> {
  const random = new Random(seed);
  const text = (): string =>
    Array.from({ length: random.between(1, 6) }, () =>
      random.between(0, 1) === 0 ? "a" : odd[random.between(0, odd.length - 1)]!,
    ).join("");
  for (let i = 0; i < 8; i++) {
    const metadata = ["--metadata", JSON.stringify({ [text()]: text() })];
    await cli.output(["put", ...metadata, "--", text(), text()]);
  }
  await cli.output(["put", "bytes"], { stdin: [Buffer.of(0xc3)] });
}

const keysIn = (text: string): readonly string[] => text.split("\n").slice(1, -2);

describe.each([1, 2, 3])("The export of store %i", async (seed) => {
  const cli = new CliUnderTest();

  test.for(Object.entries(redirections))("survives %s", async ([, redirect]) => {
    if (cli.requests.length === 0) await fill(cli, seed);
    const { bytes, stdout } = await cli.run(["export"]);
    expect(stdout).toMatch(/^[\n\x20-\x7e]+$/);
    const copy = new CliUnderTest();
    await copy.output(["import"], { stdin: [redirect(bytes)] });
    expect(keysIn(await copy.output(["export"]))).toEqual(keysIn(stdout));
  });
});

/** Text that exports of release 0.2 contain as it is. */
const unescape = (text: string): string =>
  text.replaceAll(/\\u(?!00[01])[\da-f]{4}/g, (escape) => JSON.parse(`"${escape}"`) as string);

describe("An export of release 0.2", async () => {
  const content = { "a/ä": "Zoë", "a/z": "1", ö: "日本語のテキスト" };

  test.for<[string, BufferEncoding]>([
    ["UTF-8", "utf8"],
    ["UTF-16", "utf16le"],
  ])("is read after Windows has saved it in %s", async ([, encoding]) => {
    const cli = new CliUnderTest();
    for (const [key, value] of Object.entries(content)) await cli.output(["put", key, value]);
    const { stdout } = await cli.run(["export"]);
    const bytes = Buffer.from(`\ufeff${toWindows(unescape(stdout))}`, encoding);
    const copy = new CliUnderTest();
    await copy.output(["import"], { stdin: [bytes] });
    expect(keysIn(await copy.output(["export"]))).toEqual(keysIn(stdout));
  });
});

test("An export of a terminal can be copied, and that of an older store is ASCII as well", async () => {
  const text =
    '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}\n{"key":"ä😀","value":"\u0085"}\n{"done":true,"count":1,"revision":1}\n';
  // Ends a part within a character.
  const [start, end] = [Buffer.from(text).subarray(0, 82), Buffer.from(text).subarray(82)];
  const headers = { ...storeHeaders, "Content-Type": "application/x-ndjson" };
  const fetch = async () => new Response(streamOf([start, end]), { headers });
  for (const terminals of [[], ["stdout"] as const]) {
    const exported = await new CliUnderTest().output(["export"], { fetch, terminals });
    expect(exported).toContain(String.raw`{"key":"\u00e4\ud83d\ude00","value":"\u0085"}`);
  }
});

test("JSON is ASCII, except on a terminal", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "ä", "é"]);
  for (const args of [
    ["get", "ä"],
    ["ls", "--values"],
  ]) {
    expect(await cli.output([...args, "--json"])).toMatch(/\\u00e4.*\\u00e9/);
    expect(await cli.output([...args, "--json"], { terminals: ["stdout"] })).toMatch(/ä.*é/);
  }
});

test("Keys are listed in a file, in UTF-8", async () => {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-cli-"));
  try {
    const file = join(folder, "keys");
    const cli = new CliUnderTest();
    await cli.output(["put", "ä", "1"]);
    expect(await cli.output(["ls", "-o", file], { terminals: ["stdout"] })).toBe("");
    expect(readFileSync(file, "utf8")).toBe("ä\n");
    for (const mode of [0o600, 0o666]) {
      chmodSync(file, mode);
      await cli.output(["ls", "-o", file]);
      expect(statSync(file).mode & 0o777, "a replaced file keeps its mode").toBe(mode);
    }
  } finally {
    rmSync(folder, { recursive: true });
  }
});
