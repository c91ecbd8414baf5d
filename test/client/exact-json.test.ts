import { expect, test } from "vitest";
import { parseExactJson } from "../../src/client/json.ts";
import { parseValue } from "../../src/client/value.ts";
import { Random } from "../../src/raft/random.ts";

/** Returns a JSON text with one number of any form, and the same text without its white space. */
function textsOf(seed: number): [spaced: string, compact: string] {
  const random = new Random(seed);
  const oneOf = (...choices: string[]): string => choices[random.between(0, choices.length - 1)]!;
  const digits = (max: number): string =>
    Array.from({ length: random.between(1, max) }, () => oneOf("0", "0", "1", "5", "9")).join("");
  const number = [
    oneOf("", "-"),
    oneOf("0", "7", `9${digits(22)}`),
    oneOf("", "", `.${digits(20)}`),
    oneOf("", "", "", oneOf("e", "E") + oneOf("", "+", "-") + digits(3)),
  ].join("");
  // Text that looks like a number must not hide the real one.
  const other = (): string => oneOf("1", "2.5", "null", '"a:1e"', '",-0.5"', '"["', '"\\""');
  let tokens = [number];
  for (let depth = random.between(0, 2); depth > 0; depth--) {
    tokens = [
      ["[", ...tokens, "]"],
      ["[", other(), ",", ...tokens, ",", other(), "]"],
      ["{", '"a"', ":", other(), ",", '"b"', ":", ...tokens, "}"],
    ][random.between(0, 2)]!;
  }
  const spaced = tokens.map((token) => oneOf("", "", " ", "\n", "\r\t") + token);
  return [spaced.join(""), tokens.join("")];
}

test("Each number is written again as it was, wherever it is", () => {
  const changed = Array.from({ length: 5000 }, (_, seed) => textsOf(seed + 1)).filter(
    ([spaced, compact]) => JSON.stringify(parseExactJson(spaced)) !== compact,
  );
  expect(changed).toEqual([]);
});

test.each(["text", "json", "arrayBuffer"] as const)(
  "A value has the same %s whether it arrives as text or as bytes",
  (type) => {
    for (const text of ['"é😀"', '\uFEFF{"a":"\uFEFF"}', "0"]) {
      const bytes = new TextEncoder().encode(text);
      const [ofText, ofBytes] = [text, bytes].map((value) => parseValue(value, type, "key"));
      const expected = {
        text,
        json: JSON.parse(text.replace("\uFEFF", "")),
        arrayBuffer: bytes.buffer,
      };
      expect([ofText, ofBytes]).toStrictEqual([expected[type], expected[type]]);
    }
  },
);
