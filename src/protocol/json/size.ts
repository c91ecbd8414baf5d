import { maxJsonDepth, maxKeyJsonValues } from "../limits.ts";

/**
 * Says why a text is too complex to parse, such as "has more than 20000 JSON values"; null if it is not. A limit of its
 * length is not enough: parsed, each `{}` takes 20 times its size. The text need not be valid.
 */
export function describeExcess(json: string, maxValues: number = maxKeyJsonValues): string | null {
  if (json.length <= maxJsonDepth) return null;
  for (let at = 0, values = 0, depth = 0; at < json.length; at++) {
    const char = json[at];
    const opens = char === "[" || char === "{";
    if (char === '"') at = endOfString(json, at);
    else if (char === "]" || char === "}") depth--;
    else if (opens && ++depth > maxJsonDepth)
      return `is nested more than ${maxJsonDepth} levels deep`;
    else if ((opens || char === ",") && ++values > maxValues)
      return `has more than ${maxValues} JSON values`;
  }
  return null;
}

/** Returns the position of the closing quote, or the length of the text. */
export function endOfString(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at !== -1; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text[at - backslashes - 1] === "\\") backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return text.length;
}
