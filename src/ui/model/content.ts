/** Control characters that occur in no text. */
// oxlint-disable-next-line no-control-regex
const binaryCharacter = /[\0-\x08\x0b\x0e-\x1a\x1c-\x1f]/;

/**
 * Returns the bytes as text, with a byte order mark if they have one; null if they are not text.
 *
 * @param isComplete false if the bytes are the beginning of a value, and may end within a character.
 */
export function decodeText(bytes: Uint8Array, isComplete: boolean): string | null {
  try {
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    const text = decoder.decode(bytes, { stream: !isComplete });
    return binaryCharacter.test(text) ? null : text;
  } catch {
    return null;
  }
}

/** More than a wide row of the table shows. */
const previewBytes = 240;

/** Returns the start of a value as one line. */
export function previewOf(value: string | Uint8Array): string {
  const bytes = typeof value === "string" ? new TextEncoder().encode(value) : value;
  const isShort = bytes.length <= previewBytes;
  const text = decodeText(bytes.subarray(0, previewBytes), isShort);
  if (text === null) return "(binary)";
  return text.replaceAll(/\s+/g, " ").trim() + (isShort ? "" : "…");
}

/** The lines of a part of a long text. Browsers lay out only the visible parts. */
const blockLines = 500;

/** Splits a text into parts of as many lines. */
export function splitBlocks(text: string): string[] {
  const blocks: string[] = [];
  let start = 0;
  let lines = 0;
  for (let end = text.indexOf("\n"); end !== -1; end = text.indexOf("\n", end + 1)) {
    lines++;
    if (lines % blockLines !== 0) continue;
    blocks.push(text.slice(start, end + 1));
    start = end + 1;
  }
  return start === text.length ? blocks : [...blocks, text.slice(start)];
}

const bytesInRow = 16;

/** Formats bytes in rows of an offset, hexadecimal numbers, and characters. */
export function formatHex(bytes: Uint8Array): string {
  const rows: string[] = [];
  for (let start = 0; start < bytes.length; start += bytesInRow) {
    const row = [...bytes.subarray(start, start + bytesInRow)];
    const numbers = row.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const characters = row.map((byte) =>
      byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : "·",
    );
    const offset = start.toString(16).padStart(6, "0");
    rows.push(`${offset}  ${numbers.padEnd(bytesInRow * 3 - 1)}  ${characters.join("")}`);
  }
  return rows.join("\n");
}

/**
 * Returns what ends the lines of a text; null if they end differently. Text fields turn all line ends
 * into `\n`.
 */
export function lineEndOf(text: string): string | null {
  const [end = "\n", ...others] = new Set(text.match(/\r\n|\r|\n/g));
  return others.length === 0 ? end : null;
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

const jsonToken = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]|[^\s"[\]{},:]+/g;

/**
 * Indents JSON without changing its numbers and strings, as parsing it would. Returns null if the text
 * is not JSON.
 */
export function indentJson(text: string): string | null {
  if (!isJson(text)) return null;
  let depth = 0;
  let previous = "";
  let result = "";
  const newLine = (): string => `\n${"  ".repeat(depth)}`;
  for (const [token] of text.matchAll(jsonToken)) {
    const isEnd = token === "}" || token === "]";
    const isFirst = previous === "{" || previous === "[";
    if (isEnd) depth--;
    if (isEnd ? !isFirst : isFirst || previous === ",") result += newLine();
    result += token === ":" ? ": " : token;
    if (token === "{" || token === "[") depth++;
    previous = token;
  }
  return result;
}
