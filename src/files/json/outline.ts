import { endOfString } from "../../protocol/json/size.ts";

/** The fields of an object, without those of its values. */
export interface Outline {
  /** The first fields. */
  readonly fields: readonly OutlinedField[];
  /** The position after the object; null if the text ends before it. */
  readonly end: number | null;
}

export interface OutlinedField {
  readonly name: string;
  /** The JSON of the value, as far as the text has it. */
  readonly text: string;
  /** The position of the value. */
  readonly at: number;
}

/** More than the fields of one key. */
export const maxFields = 100;

const tokens = /["[\]{},:]/g;

/** Outlines the object with which a text begins. The text can be cut anywhere, and need not be valid. */
export function outlineObject(text: string): Outline {
  const fields: OutlinedField[] = [];
  let depth = 0;
  let start = 0;
  let colon: number | null = null;
  const endField = (end: number): void => {
    if (colon !== null && fields.length < maxFields) {
      const value = text.slice(colon + 1, end).trimStart();
      const name = parseName(text.slice(start, colon));
      fields.push({ name, text: value.trimEnd(), at: end - value.length });
    }
    colon = null;
    start = end + 1;
  };
  for (let at = nextToken(text, 0); at < text.length; at = nextToken(text, at + 1)) {
    const char = text[at];
    if (char === '"') at = endOfString(text, at);
    else if (char === "{" || char === "[") start = ++depth === 1 ? at + 1 : start;
    else if (char === "}" || char === "]") depth--;
    else if (depth === 1 && char === ":") colon ??= at;
    else if (depth === 1) endField(at);
    if (depth > 0) continue;
    endField(at);
    return { fields, end: at + 1 };
  }
  endField(text.length);
  return { fields, end: null };
}

function nextToken(text: string, from: number): number {
  tokens.lastIndex = from;
  return tokens.test(text) ? tokens.lastIndex - 1 : text.length;
}

/** Returns an invalid name as it is: the reader of the object reports it. */
function parseName(json: string): string {
  try {
    const name: unknown = JSON.parse(json);
    return typeof name === "string" ? name : json;
  } catch {
    return json;
  }
}
