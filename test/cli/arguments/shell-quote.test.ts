import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { quoteOption } from "../../../src/cli/arguments/shell-quote.ts";

test("bash reads each quoted text as it was, and none has a control character", () => {
  const texts = [
    "cart/",
    "a b",
    "it's",
    "$HOME`echo x`$(echo y)",
    "a\\",
    "*",
    "~",
    "#",
    "!1",
    "é😀",
  ];
  texts.push("a\nb\n", "\u001b[2Jab", "\u202e1", "\u009b", '";&|<>{a,b}');
  const options = [...texts, "-n 'x"]
    .map((text) => quoteOption("--prefix", text, "linux"))
    .join(" ");
  expect(options).not.toMatch(/[\p{Cc}\u202e]/u);
  const { stdout } = spawnSync("bash", ["-c", `printf '%s\\0' ${options}`]);
  const expected = [...texts.flatMap((text) => ["--prefix", text]), "--prefix=-n 'x", ""];
  expect(stdout.toString().split("\0")).toEqual(expected);
});

test.each([
  ["cart/", "cart/"],
  ["$a's\u2019", "'$a''s\u2019\u2019'"],
  ['$a"\n', '"`$a`"$([char]10)"'],
])("PowerShell gets %j as %s", (text, quoted) => {
  expect(quoteOption("--prefix", text, "win32")).toBe(`--prefix ${quoted}`);
});
