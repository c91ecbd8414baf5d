import { Problem } from "../../base/problem.ts";

/** The most characters of a line besides its value. */
const maxOtherChars = 64 * 1024;

/** Characters that are decoded at once. */
const maxPieceChars = 256 * 1024;

const quote = 0x22;
const backslash = 0x5c;

/**
 * Reads a line of an export with a large value, in pieces. Passes the bytes of the value on, and
 * returns the line with an empty value.
 */
export class LongLineReader {
  readonly #add: (bytes: Uint8Array) => Promise<void>;
  /** The line without the value. */
  #others = "";
  #depth = 0;
  /** The last string at the top level, which may be the name of a field. */
  #name = "";
  #string: "name" | "value" | "large value" | null = null;
  /** The position in `#others` at which the current string begins. */
  #stringStart = 0;
  #isAfterColon = false;
  #decoder: ValueDecoder | null = null;
  /** The end of the previous piece, if an escape sequence was cut. */
  #cut = "";

  /** @param add receives the value, part by part. */
  constructor(add: (bytes: Uint8Array) => Promise<void>) {
    this.#add = add;
  }

  async read(pieces: AsyncIterable<string>): Promise<string> {
    for await (const piece of pieces) {
      for (let at = 0; at < piece.length; at += maxPieceChars) {
        await this.#readPiece(this.#cut + piece.slice(at, at + maxPieceChars));
      }
    }
    if (this.#cut !== "") throw invalidCharacter();
    return this.#others;
  }

  async #readPiece(text: string): Promise<void> {
    this.#cut = "";
    for (let at = 0; at < text.length;) {
      const end = this.#string === null ? endOfTokens(text, at) : endOfString(text, at);
      const part = text.slice(at, end);
      if (this.#string === "large value") await this.#addValue(part);
      else this.#addOther(part);
      at = end;
      if (at === text.length) return;
      if (text.charCodeAt(at) !== quote) {
        this.#cut = text.slice(at);
        return;
      }
      if (this.#string === null) this.#beginString();
      else await this.#endString();
      this.#addOther('"');
      at++;
    }
  }

  #addOther(text: string): void {
    if (this.#string === null) {
      for (const char of text) {
        if (char === "{" || char === "[") this.#depth++;
        if (char === "}" || char === "]") this.#depth--;
        if (!/\s/.test(char)) this.#isAfterColon = char === ":";
      }
    }
    this.#others += text;
    if (this.#others.length > maxOtherChars) {
      const detail = `has more than ${maxOtherChars} characters besides its value`;
      throw new Problem("bad_body", detail);
    }
  }

  #beginString(): void {
    const isValue = this.#isAfterColon;
    const isLarge = isValue && this.#depth === 1 && /^value(_b64)?$/.test(this.#name);
    this.#string = isLarge ? "large value" : isValue ? "value" : "name";
    this.#stringStart = this.#others.length + 1;
    if (!isLarge) return;
    if (this.#decoder !== null) throw new Problem("bad_body", "has more than one value");
    this.#decoder = this.#name === "value" ? new TextValueDecoder() : new Base64ValueDecoder();
  }

  async #endString(): Promise<void> {
    if (this.#string === "name") this.#name = this.#others.slice(this.#stringStart);
    if (this.#string === "large value") await this.#add(this.#decoder!.end());
    this.#string = null;
    this.#isAfterColon = false;
  }

  async #addValue(escaped: string): Promise<void> {
    await this.#add(this.#decoder!.decode(unescape(escaped)));
  }
}

/** Returns the position of the next quote, or the end. */
function endOfTokens(text: string, from: number): number {
  const end = text.indexOf('"', from);
  return end === -1 ? text.length : end;
}

/**
 * Returns the position of the next quote that ends the string, or of an escape sequence that is cut
 * off, or the end.
 */
function endOfString(text: string, from: number): number {
  for (let at = from; at < text.length; at++) {
    const char = text.charCodeAt(at);
    if (char === quote) return at;
    if (char !== backslash) continue;
    const end = endOfEscape(text, at);
    if (end > text.length) return at;
    at = end - 1;
  }
  return text.length;
}

/** An escape of a high surrogate belongs together with the one after it. */
function endOfEscape(text: string, at: number): number {
  if (at + 1 >= text.length) return text.length + 1;
  if (text[at + 1] !== "u") return at + 2;
  const isHighSurrogate = /^d[89ab]/i.test(text.slice(at + 2, at + 4));
  return at + (isHighSurrogate ? 12 : 6);
}

function unescape(escaped: string): string {
  try {
    return JSON.parse(`"${escaped}"`) as string;
  } catch {
    throw invalidCharacter();
  }
}

const invalidCharacter = (): Problem =>
  new Problem("bad_body", "is not valid JSON: its value has an invalid character");

interface ValueDecoder {
  decode(text: string): Uint8Array;
  end(): Uint8Array;
}

class TextValueDecoder implements ValueDecoder {
  decode(text: string): Uint8Array {
    if (!text.isWellFormed()) throw new Problem("bad_body", "value: must be well-formed Unicode");
    return new TextEncoder().encode(text);
  }

  end(): Uint8Array {
    return new Uint8Array();
  }
}

class Base64ValueDecoder implements ValueDecoder {
  /** Characters that do not fill a group of four. */
  #barrier = "";
  #isPadded = false;

  decode(text: string): Uint8Array {
    const all = this.#barrier + text;
    const end = all.length - (all.length % 4);
    this.#barrier = all.slice(end);
    return this.#decodeGroups(all.slice(0, end));
  }

  end(): Uint8Array {
    return this.#decodeGroups(this.#barrier);
  }

  #decodeGroups(text: string): Uint8Array {
    const isValid = text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
    if (text !== "" && (!isValid || this.#isPadded)) {
      throw new Problem("bad_body", "value_b64: must be base64");
    }
    this.#isPadded ||= text.endsWith("=");
    return Uint8Array.fromBase64(text);
  }
}
