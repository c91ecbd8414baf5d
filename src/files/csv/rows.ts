import { InvalidFile } from "../invalid-file.ts";

/**
 * Divides the text of a CSV file into pieces that end with a row. A line end inside quotes is a part of its
 * cell. The streams of csv-parse need modules of Node, which a Worker may lack.
 *
 * @param maxChars the longest row.
 */
export async function* splitRows(
  texts: AsyncIterable<string>,
  maxChars: number,
): AsyncGenerator<string> {
  /** The text since the last piece. Joined only once, since a row can have many MB. */
  let waiting: string[] = [];
  let chars = 0;
  let isQuoted = false;
  for await (const text of texts) {
    /** The position after the last complete row. */
    let end = 0;
    // A carriage return at the end of the text may have its line feed in the next one.
    for (const { 0: char, index } of text.matchAll(/["\n]|\r(?=[^\n])/g)) {
      if (char === '"') isQuoted = !isQuoted;
      else if (!isQuoted) end = index + 1;
    }
    if (end > 0) {
      yield waiting.join("") + text.slice(0, end);
      waiting = [];
      chars = 0;
    }
    waiting.push(text.slice(end));
    chars += text.length - end;
    if (chars > maxChars) {
      const detail = `a row has more than ${maxChars} characters, or a quote that is not closed`;
      throw new InvalidFile(detail);
    }
  }
  const rest = waiting.join("");
  if (rest !== "") yield rest;
}
