/** The edge parses plain URLs and checks short keys itself. The results must be those of the standard classes. */
import { expect, test } from "vitest";
import { Problem } from "../../../src/base/problem.ts";
import { readQuery } from "../../../src/edge/request/query.ts";
import { checkKey, pathOf } from "../../../src/edge/request/target.ts";
import { maxKeyBytes } from "../../../src/protocol/limits.ts";

/** All texts that consist of at most `count` of the pieces. */
function combinations(pieces: readonly string[], count: number): readonly string[] {
  if (count === 0) return [""];
  const ends = combinations(pieces, count - 1);
  return ["", ...pieces.flatMap((piece) => ends.map((end) => piece + end))];
}

const characters = Array.from({ length: 0x180 }, (_, code) => String.fromCharCode(code));

/** The result, or the message of the Problem. */
function outcomeOf(read: () => unknown): string {
  try {
    return JSON.stringify(read());
  } catch (error) {
    if (error instanceof Problem) return `${error.code}: ${error.message}`;
    throw error;
  }
}

test("pathOf returns the pathname of the standard parser", () => {
  const paths = [
    ...combinations(["/", ".", "%2e", "%2E", "%", "a", "?", "#", "\\", " ", "\n"], 4),
    ...characters.flatMap((each) => [each, `a${each}`, `${each}a/b`, `a?${each}`]),
  ];
  const urls = [
    ...["https://kv.example", "http://127.0.0.1:8787", "http://[::1]", "HTTP://u:p@KV"].flatMap(
      (origin) => paths.map((path) => `${origin}/${path}`),
    ),
    "https://kv",
    "https://kv?a/b",
    "https://kv#/a",
    "https:///kv/a",
  ];
  expect(urls.filter((url) => pathOf(url) !== new URL(url).pathname)).toEqual([]);
});

test("readQuery has the same result or error as with the standard parser", () => {
  const queries = [
    ...combinations(["prefix", "values", "=", "&", "a", "?", "+", "%41", "true"], 4),
    ...combinations(["prefix=a", "values", "values=no.", "__proto__=a", "=", "&"], 5),
    ...characters.flatMap((each) => [`${each}a`, `prefix=a${each}b`]),
  ];
  const read = (url: string) => outcomeOf(() => readQuery(url, ["prefix", "values"]));
  // A fragment changes nothing in the query, but leaves the URL to the standard parser.
  const isDifferent = (url: string) => read(url) !== read(`${url}#`);
  expect(queries.map((query) => `https://kv/a?${query}`).filter(isDifferent)).toEqual([]);
  expect(read("https://kv/a#b?prefix=c")).toBe("{}");
});

test("checkKey rejects exactly the keys with a segment . or ..", () => {
  const keys = combinations([".", "/", "a", "\n"], 5).filter((key) => key !== "");
  const isRejected = (key: string) => outcomeOf(() => checkKey(key)).startsWith("bad_key");
  const hasDots = (key: string) => key.split("/").some((each) => each === "." || each === "..");
  expect(keys.filter((key) => isRejected(key) !== hasDots(key))).toEqual([]);
});

test.each(["a", "é", "€", "😀", "\ud800"])("checkKey counts the bytes of %j", (character) => {
  const longest = character.repeat(maxKeyBytes / new TextEncoder().encode(character).byteLength);
  expect(checkKey(longest)).toBe(longest);
  expect(() => checkKey(longest + character)).toThrow(`the limit is ${maxKeyBytes}`);
});
