const maxQuotedChars = 60;

/** Quotes the beginning of a value, without characters that a terminal would interpret. */
export function quoteValue(value: unknown): string {
  const isText = typeof value === "string";
  const text = shorten(isText ? value : toJson(value));
  return isText && !text.includes('"') ? `"${text}"` : text;
}

const maxListedNames = 5;

/** Lists the first few names of a request, such as its unknown fields. */
export function listFirst(names: readonly string[]): string {
  const more = names.length - maxListedNames;
  const first = names.slice(0, maxListedNames).map(shorten).join(", ");
  return more > 0 ? `${first} and ${more} more` : first;
}

function shorten(text: string): string {
  if (text.length <= maxQuotedChars) return escapeText(text);
  const start = text.slice(0, maxQuotedChars);
  // Once the `@` of `user:password@host` is cut off, no later redaction can recognise the password.
  const cutsAddress = /^\S*@/.test(text.slice(maxQuotedChars));
  return escapeText(`${cutsAddress ? start.replace(/(?<!"):(?!\/\/)\S*$/, ":") : start}…`);
}

/** Escapes control characters, lone surrogates, and characters that change the direction of text. */
export const escapeText = (text: string): string =>
  text.replaceAll(/[\p{Cc}\p{Cs}\u2028-\u202e\u2066-\u2069]/gu, (char) =>
    char < " "
      ? JSON.stringify(char).slice(1, -1)
      : `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

function toJson(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch {
    // JSON.parse accepts any depth, but JSON.stringify overflows the stack.
    return "a deeply nested value";
  }
}
