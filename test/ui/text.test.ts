/** Keys and values on the dashboard. */
import { describe, expect, test } from "vitest";
import { toVisibleParts, toVisibleText } from "../../src/ui/model/characters.ts";
import {
  decodeText,
  formatHex,
  indentJson,
  lineEndOf,
  splitBlocks,
} from "../../src/ui/model/content.ts";
import { compareValues, diffLines } from "../../src/ui/model/diff.ts";
import { formatBytes, formatCount, formatMs, formatSeconds } from "../../src/ui/model/format.ts";

test.each([
  ["cart/42", "cart/42"],
  ["日本語 Ünï 😀", "日本語 Ünï 😀"],
  [" a  b ", "␣a␣ b␣"],
  ["a\tb\r\n\0", String.raw`a\tb\r\n\u0000`],
  // Characters that change the direction of text, or show nothing.
  ["\u202eevil\u200b\u00a0\ufeff", String.raw`\u202eevil\u200b\u00a0\ufeff`],
  ["\u{e0041}", String.raw`\u{e0041}`],
])("The key %j is shown as %s", (key, shown) => {
  expect(toVisibleText(key)).toBe(shown);
});

test("Escapes differ from the same characters in a key", () => {
  expect(toVisibleParts("\\t\t")).toEqual([
    { text: "\\t", isEscape: false },
    { text: "\\t", isEscape: true },
  ]);
});

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

describe("A value", () => {
  test.each(["", "text\r\n", "\ufeffmark", "\u001b[31mred"])("%j is text", (text) => {
    expect(decodeText(bytes(text), true)).toBe(text);
  });

  test.each([[0xff], [0x61, 0], [0xc3]])("of the bytes %j … is not", (...values) => {
    expect(decodeText(Uint8Array.from(values), true)).toBeNull();
  });

  test("whose beginning ends within a character is text", () => {
    expect(decodeText(bytes("aé").subarray(0, 2), false)).toBe("a");
  });

  test("is shown as bytes with their characters", () => {
    expect(formatHex(bytes("0123456789abcdef\n"))).toBe(
      "000000  30 31 32 33 34 35 36 37 38 39 61 62 63 64 65 66  0123456789abcdef\n" +
        `000010  0a${" ".repeat(45)}  ·`,
    );
  });
});

test.each([
  ["a", "\n"],
  ["a\r\nb\r\n", "\r\n"],
  ["a\rb", "\r"],
  ["a\r\nb\n", null],
])("The lines of %j end with %j", (text, end) => {
  expect(lineEndOf(text)).toBe(end);
});

test("A long text is split between lines, and stays complete", () => {
  const line = "a\n";
  expect(splitBlocks(line.repeat(1100)).map(({ length }) => length)).toEqual([1000, 1000, 200]);
  expect(splitBlocks(line.repeat(500))).toHaveLength(1);
  expect(splitBlocks(`${line.repeat(500)}b`)).toEqual([line.repeat(500), "b"]);
});

describe("Indented JSON", () => {
  test.each([
    { a: [1, { b: "x,{[:\"'\\" }, []], "": {} },
    [],
    [[[]], {}],
    "text",
    [null, true, -1.5e300],
  ])("has the form of JSON.stringify: %j", (value) => {
    expect(indentJson(JSON.stringify(value))).toBe(JSON.stringify(value, null, 2));
  });

  test("keeps numbers, escapes and repeated names as they are", () => {
    expect(indentJson('{"n":12345678901234567890,"n":1.10, "s":"\\u0041\\/"}')).toBe(
      '{\n  "n": 12345678901234567890,\n  "n": 1.10,\n  "s": "\\u0041\\/"\n}',
    );
  });

  test.each(["", "{a:1}", "[1,]", "text"])("does not exist for %j", (text) => {
    expect(indentJson(text)).toBeNull();
  });
});

describe("A comparison", () => {
  /** Rebuilds both texts. */
  const rebuild = (before: string, after: string): readonly string[] => {
    const lines = diffLines(before, after).filter((line) => line.type !== "skipped");
    return (["removed", "added"] as const).map((own) =>
      lines
        .filter(({ type }) => type === own || type === "same")
        .map(({ text }) => text)
        .join("\n"),
    );
  };

  test("contains both texts", () => {
    const words = ["a", "b", "c", "d"];
    let seed = 1;
    const next = (limit: number): number => (seed = (seed * 48_271) % 2_147_483_647) % limit;
    const text = (): string => Array.from({ length: next(4) + 1 }, () => words[next(4)]).join("\n");
    for (let run = 0; run < 500; run++) {
      const [before, after] = [text(), text()];
      if (before !== after) expect(rebuild(before, after)).toEqual([before, after]);
    }
  });

  test("shows as few changes as possible", () => {
    const types = diffLines("a\nb\nc\nd", "x\nb\nd\ne").map(({ type }) => type);
    expect(types).toEqual(["removed", "added", "same", "removed", "same", "added"]);
  });

  test("keeps as many lines as the longest common subsequence has", () => {
    let seed = 1;
    const next = (limit: number): number => (seed = (seed * 48_271) % 2_147_483_647) % limit;
    const lines = (): string[] => Array.from({ length: next(8) }, () => "abc"[next(3)]!);
    const common = (a: string[], b: string[]): number => {
      if (a.length === 0 || b.length === 0) return 0;
      if (a[0] === b[0]) return 1 + common(a.slice(1), b.slice(1));
      return Math.max(common(a.slice(1), b), common(a, b.slice(1)));
    };
    for (let run = 0; run < 500; run++) {
      const [a, b] = [lines(), lines()];
      const changes = diffLines(a.join("\n"), b.join("\n")).filter(
        ({ type }) => type === "added" || type === "removed",
      );
      expect(changes).toHaveLength(a.length + b.length - 2 * common(a, b));
    }
  });

  test("leaves out equal lines far from a change", () => {
    const lines = Array.from({ length: 20 }, (_, i) => String(i));
    expect(diffLines(lines.join("\n"), lines.with(10, "x").join("\n"))).toEqual([
      { type: "skipped", count: 7 },
      ...["7", "8", "9"].map((text) => ({ type: "same", text })),
      { type: "removed", text: "10" },
      { type: "added", text: "x" },
      ...["11", "12", "13"].map((text) => ({ type: "same", text })),
      { type: "skipped", count: 6 },
    ]);
  });

  test("of equal texts is empty", () => {
    expect(diffLines("a\nb", "a\nb")).toEqual([]);
  });

  test("of very long texts takes no long time", () => {
    const long = (mark: string): string =>
      Array.from({ length: 50_000 }, (_, i) => `${mark}${i}`).join("\n");
    expect(diffLines(long("a"), long("b"))).toHaveLength(100_000);
  });

  test("finds a few changes that are far apart in a long text", () => {
    const lines = Array.from({ length: 5000 }, (_, i) => String(i));
    const changed = diffLines(lines.join("\n"), lines.with(1, "x").with(4998, "y").join("\n"));
    expect(changed.filter(({ type }) => type === "added")).toHaveLength(2);
  });
});

test.each([
  [formatBytes(1), "1 byte"],
  [formatBytes(999), "999 bytes"],
  [formatBytes(1000), "1.0 kB"],
  [formatBytes(9_960), "10 kB"],
  [formatBytes(999_600), "1.0 MB"],
  [formatBytes(26_214_400), "26 MB"],
  [formatCount(2000, "key"), "2,000 keys"],
  [formatSeconds(59), "59 s"],
  [formatSeconds(5400), "2 h"],
  [formatMs(4.4), "4 ms"],
  [formatMs(1240), "1.2 s"],
])("Formats %s", (actual, expected) => {
  expect(actual).toBe(expected);
});

describe("A comparison of values", () => {
  const valueOf = (content: string | number[], size?: number) => ({
    bytes:
      typeof content === "string" ? new TextEncoder().encode(content) : Uint8Array.from(content),
    contentType: null,
    metadata: null,
    ...(size && { size }),
  });
  const limit = "Only the first 2 bytes are compared here.";

  test.each([
    ["binary values of one size", valueOf([0, 1]), valueOf([0, 2]), "The values differ."],
    ["JSON with other spaces", valueOf("[1, 2]"), valueOf("[1,2] "), "The values differ."],
    ["equal binary values", valueOf([0, 1]), valueOf([0, 1]), "The values are equal."],
    ["long values with one beginning", valueOf("ab", 9), valueOf("ab", 9), limit],
    ["a long and a loaded value", valueOf("ab", 4), valueOf("abcd"), limit],
    ["long values of two sizes", valueOf("ab", 9), valueOf("ab", 8), `The values differ. ${limit}`],
  ])("has a true verdict for %s", (_, before, after, note) => {
    expect(compareValues(before, after)).toEqual({ lines: [], note });
  });

  test("shows a change of the attributes", () => {
    const { lines } = compareValues(valueOf("a"), { ...valueOf("a"), metadata: "1" });
    expect(lines).toContainEqual({ type: "added", text: "Metadata: 1" });
  });
});
