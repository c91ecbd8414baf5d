import { quoteValue } from "../../protocol/json/quote.ts";
import { InvalidFile, refuseExcess, withPlace } from "../invalid-file.ts";
import type { FileLine } from "../text/lines.ts";
import type { TextSource } from "../text/source.ts";
import { splitElements } from "./json-elements.ts";
import {
  describeStrayText,
  describeSyntaxError,
  describeTextAfter,
  quotedChars,
} from "./stray-text.ts";

export type JsonObject = Readonly<Record<string, unknown>>;

/** The JSON of one key. Only a line of JSON Lines can be so long that it comes in pieces. */
export type Element = FileLine;

/** @param first the position of the first element in the file. */
export async function* numberElements(
  texts: AsyncIterable<string>,
  first = 0,
): AsyncGenerator<Element> {
  let position = first;
  for await (const text of texts) yield { text, place: `element ${position++}` };
}

/** Splits objects that follow each other, such as those of jq in several lines each. */
export async function* splitSequence(source: TextSource, maxChars: number): AsyncGenerator<string> {
  for (let char = await source.skipSpace(); char !== ""; char = await source.skipSpace()) {
    if (char !== "{")
      throw new InvalidFile(
        `the JSON is not valid (${describeTextAfter(await source.peek(quotedChars))})`,
      );
    let object = "";
    for await (const field of splitElements(source, maxChars, true)) {
      object += object === "" ? field : `,${field}`;
      if (object.length > maxChars) {
        throw new InvalidFile(`an object has more than ${maxChars} characters`);
      }
    }
    yield `{${object}}`;
  }
}

/** @throws InvalidFile with the place if the text is no object. */
export function parseElement(text: string, place: string): JsonObject {
  try {
    return parseObject(text);
  } catch (error) {
    throw withPlace(error, place);
  }
}

function parseObject(text: string): JsonObject {
  refuseExcess(text);
  let element: unknown;
  try {
    element = JSON.parse(text);
  } catch (error) {
    throw new InvalidFile(describeStrayText(text) ?? describeSyntaxError(error));
  }
  if (typeof element === "object" && element !== null && !Array.isArray(element)) {
    return element as JsonObject;
  }
  throw new InvalidFile(
    `must be an object with the texts key and value, not ${quoteValue(element)}`,
  );
}

/** The size of an element that is held back, in characters. Even `{}` takes memory for its place. */
export const heldSizeOf = (text: string): number => Math.max(text.length, 32);

/** Continues elements of which some were read ahead, and releases those. */
export async function* resume(
  held: Element[],
  rest: AsyncIterator<Element>,
): AsyncGenerator<Element> {
  yield* held.splice(0);
  yield* { [Symbol.asyncIterator]: () => rest };
}
