/** Explains errors that come from text around the JSON of a file, such as a log line or a shell prompt. */
import { escapeText, quoteValue } from "../../protocol/json/quote.ts";
import { outlineObject } from "./outline.ts";

/** The text to read ahead for a quote: more than a message shows. */
export const quotedChars = 100;

/** Quotes the first line of a text that is not empty. */
export const quoteLine = (text: string): string =>
  quoteValue(/[^\r\n]*/.exec(text.trimStart())![0].trimEnd());

export const describeTextAfter = (text: string): string =>
  `other text follows it: ${quoteLine(text)}`;

/** Explains a line or element that is no object, or has text after the object. Returns null for others. */
export function describeStrayText(text: string): string | null {
  if (!text.trimStart().startsWith("{")) return `is not valid JSON: ${quoteLine(text)}`;
  const rest = text.slice(outlineObject(text).end ?? text.length);
  return rest.trim() === "" ? null : `is not valid JSON (${describeTextAfter(rest)})`;
}

/** The message of `JSON.parse` contains a part of the text. */
export const describeSyntaxError = (error: unknown): string =>
  `is not valid JSON (${escapeText((error as Error).message)})`;
