import { expect, test } from "vitest";
import { readFile } from "../../src/files/file.ts";

/** The lines of a file that arrives in pieces of `size` bytes. */
async function linesOf(text: string, size: number): Promise<string[]> {
  const bytes = Buffer.from(text);
  async function* pieces() {
    for (let i = 0; i < bytes.length; i += size) yield bytes.subarray(i, i + size);
  }
  const lines: string[] = [];
  for await (const line of (await readFile(pieces())).lines) {
    lines.push(`${line.place}: ${line.text as string}`);
  }
  return lines;
}

test.each(["\n", "\r\n", "\r"])(
  "A table with line ends %j is the same in any pieces",
  async (end) => {
    const rows = ["key,value", 'a,"1""\n2"', "", 'b,"\r"', "", "", "c,3", ""];
    const expected = [
      String.raw`row 2: {"key":"a","value":"1\"\n2"}`,
      String.raw`row 4: {"key":"b","value":"\r"}`,
      'row 7: {"key":"c","value":"3"}',
    ];
    // Longer than the start by which the format is recognised.
    const padding = Array.from({ length: 600 }, (_, i) => `k${i},12345`);
    const text = [...rows, ...padding, ...rows.slice(1)].join(end);
    const whole = await linesOf(text, 1_000_000);
    expect(whole.slice(0, 3)).toEqual(expected);
    expect(whole.at(-1)).toBe('row 614: {"key":"c","value":"3"}');
    for (const size of [1, 3, 1000]) expect(await linesOf(text, size)).toEqual(whole);
  },
);

test("A table with many quotes takes no long time", async () => {
  const rows = Array.from({ length: 50_000 }, (_, i) => `${i},"""${i}"""`);
  expect(await linesOf(`key,value\n${rows.join("\n")}`, 10_000_000)).toHaveLength(50_000);
});

test("A repeated key counts in a line that is too long to be parsed", async () => {
  const values = ["1", "x".repeat(5000)];
  const text = values.map((value) => JSON.stringify({ key: "a", value })).join("\n");
  async function* pieces() {
    yield Buffer.from(text);
  }
  const { lines, report } = await readFile(pieces(), { maxChars: 1000 });
  await Array.fromAsync(lines);
  expect(report.describe()).toEqual({ repeated: 1 });
});
