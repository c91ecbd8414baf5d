/** The format that is recognised does not depend on the contents of keys and values. */
import { describe, expect, test } from "vitest";
import { type ReadOptions, readFile } from "../../src/files/file.ts";
import type { FileFormat } from "../../src/files/formats.ts";
import { Random } from "../../src/raft/random.ts";

type Pairs = readonly (readonly [key: string, value: string])[];

const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** Reads a file that arrives in pieces of `size` bytes. `pairs` receives its keys. */
async function read(text: string, size: number, options: ReadOptions = {}, pairs: string[][] = []) {
  const bytes = Buffer.from(text);
  async function* pieces() {
    for (let i = 0; i < bytes.length; i += size) yield bytes.subarray(i, i + size);
  }
  const { format, lines } = await readFile(pieces(), options);
  for await (const line of lines) {
    const { key, value, value_b64: encoded } = JSON.parse(line.text as string);
    if (key !== undefined) pairs.push([key, value ?? Buffer.from(encoded, "base64").toString()]);
  }
  return { format, pairs };
}

/** The names of fields in any format. */
const names = "key value name Value flags kvs header count more ttl format version done".split(" ");

/** Parts of each format, and text that is valid base64 or longer than any sample. */
const parts = [
  ..."quorumkv-export|true|0|abcd|MQ==|a b|é🙂".split("|"),
  ...'{|}|[|]|{id}|"|\\|\\"|,|:|;|\n|}\n{|```|# a'.split("|"),
  '"flags":0',
  '{"kvs":[',
  '}{"key":',
  '{"format":"quorumkv-export","version":1}',
  '\n{"done":true,"count":1,"revision":1}',
  "x".repeat(5000),
];

/** Returns two to five keys, of which one at least has a value, and a size for the pieces of their file. */
function randomCase(seed: number): { pairs: Pairs; size: number } {
  const numbers = new Random(seed);
  const random = (below: number): number => numbers.between(0, below - 1);
  const pick = (words: readonly string[]): string => words[random(words.length)]!;
  const word = (): string => pick(random(3) === 0 ? parts : names);
  const text = (): string => (random(4) === 0 ? word() + word() : word());
  const content = new Map([[text(), text()]]);
  const count = 2 + random(4);
  while (content.size < count) content.set(text(), random(8) === 0 ? "" : text());
  // In the order in which an object has them.
  const pairs = Object.entries(Object.fromEntries(content));
  return { pairs, size: [61, 4096, 1_000_000][random(3)]! };
}

const seeds = Array.from({ length: 150 }, (_, i) => i + 1);

const rows = (pairs: Pairs) => pairs.map(([key, value]) => ({ key, value }));
const consul = (pairs: Pairs) =>
  pairs.map(([key, value]) => ({ key, flags: 0, value: base64(value) }));
const etcd = (pairs: Pairs) =>
  pairs.map(([key, value]) => ({
    key: base64(key),
    mod_revision: 2,
    ...(value !== "" && { value: base64(value) }),
  }));
const exported = (pairs: Pairs) => [
  { format: "quorumkv-export", version: 1, namespace: "a", revision: 1 },
  ...rows(pairs),
  { done: true, count: pairs.length, revision: 1 },
];
const json = (content: unknown): string => JSON.stringify(content);
const pretty = (content: unknown): string => JSON.stringify(content, null, "\t");
const lines = (objects: readonly object[]): string => objects.map(json).join("\n");
const cell = (text: string): string => `"${text.replaceAll('"', '""')}"`;

test.each<[string, FileFormat, (pairs: Pairs) => string]>([
  ["An export", "export", (pairs) => lines(exported(pairs))],
  ["An export without its first line", "export", (pairs) => lines(exported(pairs).slice(1))],
  ["An export in an array", "export", (pairs) => pretty(exported(pairs))],
  ["A bulk file", "list", (pairs) => json(rows(pairs))],
  ["An array of PowerShell", "powershell", (pairs) => pretty({ value: rows(pairs), Count: 2 })],
  ["JSON Lines", "jsonl", (pairs) => lines(rows(pairs))],
  ["The output of jq .[]", "jsonl", (pairs) => rows(pairs).map(pretty).join("\n")],
  ["An export of Consul", "consul", (pairs) => pretty(consul(pairs))],
  ["An export of Consul in lines", "consul", (pairs) => lines(consul(pairs))],
  ["A dump of etcd", "etcd", (pairs) => json({ header: {}, kvs: etcd(pairs), count: 2 })],
  ["The keys of a dump of etcd", "etcd", (pairs) => json(etcd(pairs))],
  [
    "The local output of wrangler kv bulk get",
    "object",
    (pairs) => pretty(Object.fromEntries(pairs.map(([key, value]) => [key, { value }]))),
  ],
  [
    "A table",
    "csv",
    (pairs) => ["key,value", ...pairs.map((pair) => pair.map(cell).join(","))].join("\n"),
  ],
])("%s is read as %s, whatever its keys and values are", async (name, format, write) => {
  for (const seed of seeds) {
    const { pairs, size } = randomCase(seed);
    // A table has no row without content, and no second header.
    const isNoData = (pair: readonly string[]): boolean =>
      /^(?:(?:key|name),value|value,(?:key|name)|,)$/i.test(pair.map((each) => each.trim()).join());
    if (name === "A table" && pairs.some(isNoData)) continue;
    expect(await read(write(pairs), size), `seed ${seed}`).toEqual({ format, pairs });
  }
});

test("An object of texts has a key for each field, or is refused until its format is stated", async () => {
  let refused = 0;
  for (const seed of seeds) {
    const { pairs, size } = randomCase(seed);
    const text = json(Object.fromEntries(pairs));
    const result = await read(text, size).catch((error: unknown) => {
      expect(String(error), `seed ${seed}`).toContain("choose the format object");
      refused++;
      return read(text, size, { format: "object" });
    });
    expect(result, `seed ${seed}`).toEqual({ format: "object", pairs });
  }
  expect(refused).toBeGreaterThan(0);
  expect(refused).toBeLessThan(seeds.length / 5);
});

describe("Evidence late in a file", () => {
  const many: Pairs = Array.from({ length: 1000 }, (_, i) => [`k${i}`, "1"]);
  const empty: Pairs = many.map(([key]) => [key, ""]);
  const late = { key: "z", flags: 0, value: "a text" };

  test.each([
    ["a value that Consul cannot have", json([...consul(many), late]), "choose the format list"],
    ["no value of etcd up to the end", json({ kvs: etcd(empty) }), "choose the format etcd"],
  ])("is awaited before the first key: %s", async (_, text, offer) => {
    const pairs: string[][] = [];
    await expect(read(text, 4096, {}, pairs)).rejects.toThrow(offer);
    expect(pairs).toEqual([]);
  });

  test("shows that the values of etcd before it are empty", async () => {
    const pairs: Pairs = [...empty, ["z", "1"]];
    expect(await read(json({ kvs: etcd(pairs) }), 4096)).toEqual({ format: "etcd", pairs });
  });

  test("that is beyond the memory never lets an empty value of etcd pass", async () => {
    const pairs: string[][] = [];
    const text = json({ kvs: etcd([...empty, ["z", "1"]]) });
    await expect(read(text, 4096, { maxChars: 1000 }, pairs)).rejects.toThrow(
      "choose the format etcd",
    );
    expect(pairs).toEqual([]);
  });

  test("that is beyond the memory ends a dump of Consul, instead of changing its format", async () => {
    const pairs: string[][] = [];
    const reading = read(json([...consul(many), late]), 4096, { maxChars: 1000 }, pairs);
    await expect(reading).rejects.toThrow("element 1000: value: must be base64");
    expect(pairs).toEqual(many);
  });

  test("is found after a first value of many MB", async () => {
    const long = "x".repeat(9 * 1024 * 1024);
    const options = { maxChars: 2 * long.length };
    const formatOf = async (text: string) => (await read(text, 1_000_000, options)).format;
    expect(await formatOf(lines([{ value: long, key: "a", db: 0 }, late]))).toBe("jsonl");
    expect(await formatOf(json({ value: long, color: "red" }))).toBe("object");
    await expect(formatOf(json({ value: long, name: "shop" }))).rejects.toThrow("two readings");
  });
});
