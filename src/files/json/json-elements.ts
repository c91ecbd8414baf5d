import { InvalidFile } from "../invalid-file.ts";
import type { TextSource } from "../text/source.ts";
import { describeTextAfter, quotedChars } from "./stray-text.ts";

/** The characters that matter in a string, and outside of strings. */
const inString = /["\\]/g;
const outside = /["[\]{},]/g;

/**
 * Splits the text of a JSON array into those of its elements, or that of an object into those of its
 * fields, like `"a":1`. They need not be valid themselves.
 *
 * @param maxChars the longest element.
 * @param isInner whether other text may follow, which then stays in the source.
 * @throws InvalidFile if the array has no end, or other text follows it.
 */
export async function* splitElements(
  source: TextSource,
  maxChars: number,
  isInner = false,
): AsyncGenerator<string> {
  /** The present element, as far as it is in earlier texts. */
  let element = "";
  let count = 0;
  /** The number of brackets and braces that are open, with that of the array. */
  let depth = 0;
  let isInString = false;
  let hasEnded = false;
  const name = (await source.skipSpace()) === "{" ? "object" : "array";
  const invalid = (reason: string): InvalidFile =>
    new InvalidFile(`the JSON ${name} is not valid (${reason})`);
  /** The position in the present text. An escape at its end continues in the next one. */
  let at = 0;
  for await (const text of source) {
    let start = 0;
    while (at < text.length && !hasEnded) {
      const wanted = isInString ? inString : outside;
      wanted.lastIndex = at;
      at = wanted.test(text) ? wanted.lastIndex : text.length + 1;
      const char = text[at - 1];
      if (char === undefined) at = text.length;
      else if (char === "\\") at++;
      else if (char === '"') isInString = !isInString;
      else if (char === "[" || char === "{") start = ++depth === 1 ? at : start;
      else if (char !== ",") hasEnded = --depth === 0;
      if (!hasEnded && (char !== "," || depth > 1)) continue;
      const whole = element + text.slice(start, at - 1);
      if (whole.length > maxChars) throw elementTooLong(count, maxChars);
      // Only an empty array has no element before its end.
      const isEmpty = whole.trim() === "";
      if (isEmpty && (count > 0 || !hasEnded))
        throw invalid(`element ${count} is empty: remove the comma next to it`);
      if (!isEmpty) yield whole;
      count++;
      element = "";
      start = at;
    }
    if (hasEnded) {
      source.unread(text.slice(start));
      if (isInner || (await source.skipSpace()) === "") return;
      throw invalid(describeTextAfter(await source.peek(quotedChars)));
    }
    at -= text.length;
    element += text.slice(start);
    // So that no more than one element is in memory.
    if (element.length > maxChars) throw elementTooLong(count, maxChars);
  }
  throw invalid("it has no end");
}

const elementTooLong = (position: number, maxChars: number): InvalidFile =>
  new InvalidFile(
    `element ${position} has more than ${maxChars} characters: leave it out, and put its value alone`,
  );
