import { quoteValue } from "../../protocol/json/quote.ts";
import { needsFormat } from "../invalid-file.ts";

/** Removes characters from a long text, piece by piece. `replaceAll` would keep 40 bytes for each match. */
export function without(text: string, chars: RegExp): string {
  if (!chars.test(text)) return text;
  return text.replaceAll(/[^]{1,8192}/g, (piece) => piece.split(chars).join(""));
}

/** Programs such as base64 write lines of 76 characters, which Consul and etcd accept. */
const joinLines = (text: string): string => without(text, /[\r\n]/);

export function isBase64(value: unknown): value is string {
  if (typeof value !== "string") return false;
  const text = joinLines(value);
  return text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
}

export function checkBase64(name: string, value: unknown): string {
  if (isBase64(value)) return joinLines(value);
  throw needsFormat(
    `${name}: must be base64, not ${quoteValue(value)}; to store all keys and values as they are, choose the format list`,
  );
}

/** Returns null if the bytes are not UTF-8. */
export function decodeKey(base64: string): string | null {
  const bytes = Uint8Array.fromBase64(joinLines(base64));
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** True if base64 begins with UTF-8 that has no control characters other than white space. */
export function encodesText(base64: string): boolean {
  const joined = joinLines(base64);
  const start = joined.slice(0, 1024);
  const text = new TextDecoder().decode(Uint8Array.fromBase64(start), { stream: start !== joined });
  return !/(?![\t\n\r])\p{Cc}|\ufffd/u.test(text);
}
