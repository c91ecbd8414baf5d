import { toAscii } from "../../protocol/json/text.ts";
import { maxContentTypeBytes, maxMetadataBytes } from "../../protocol/limits.ts";
import { Problem, type ProblemCode } from "../../base/problem.ts";
import { invalidValue } from "./invalid-value.ts";

/**
 * Headers that change the effect of a write, with the error for operations that do not support
 * them. A client relies on the headers that it sends, so they are rejected and not ignored.
 */
const unsupportedHeaderCodes = {
  "If-Match": "unsupported_condition",
  "If-None-Match": "unsupported_condition",
  "If-Modified-Since": "unsupported_condition",
  "If-Unmodified-Since": "unsupported_condition",
  "Idempotency-Key": "unsupported_header",
  "KV-Metadata": "unsupported_header",
  "Content-Encoding": "unsupported_header",
  "Content-Range": "unsupported_header",
  Range: "unsupported_header",
} as const satisfies Record<string, ProblemCode>;

/** Rejects a write with headers that change its effect, other than the `supported` ones. */
export function checkWriteHeaders(headers: Headers, supported: readonly string[] = []): void {
  for (const [name, code] of Object.entries(unsupportedHeaderCodes)) {
    if (headers.has(name) && !supported.includes(name)) {
      throw new Problem(code, `this operation does not support ${name}: leave it out`);
    }
  }
}

/** True if the request accepts a media type by name, and not only with a wildcard. */
export const acceptsByName = (headers: Headers, mediaType: string): boolean =>
  headers.get("Accept")?.toLowerCase().includes(mediaType) === true;

export const printableAscii = "printable ASCII characters";

/**
 * Reads the content type to store with a value; null without one. It is not interpreted, but must
 * be valid in a response header.
 */
export function readContentType(headers: Headers): string | null {
  const contentType = headers.get("Content-Type");
  if (contentType === null || contentType === "") return null;
  if (!/^[\t\x20-\x7e]*$/.test(contentType)) {
    throw invalidValue("bad_content_type", "Content-Type", contentType, printableAscii);
  }
  if (contentType.length > maxContentTypeBytes) {
    throw new Problem(
      "bad_content_type",
      `the Content-Type has ${contentType.length} bytes; the limit is ${maxContentTypeBytes}`,
    );
  }
  return contentType;
}

const metadataHeader = "KV-Metadata";

/** Reads the JSON to store with a value, exactly as sent; undefined without any. */
export function readMetadata(headers: Headers): string | undefined {
  const text = headers.get(metadataHeader);
  return text === null ? undefined : checkMetadata(text, metadataHeader);
}

/**
 * Returns the text if it is valid metadata.
 *
 * @param source the header or field of the text, for the error.
 */
export function checkMetadata(text: string, source: string): string {
  if (!/^[\x20-\x7e]*$/.test(text)) {
    const accepted = "ASCII, with other characters as JSON escapes, like \\u00e9";
    throw invalidValue("bad_metadata", source, text, accepted);
  }
  if (isJson(checkMetadataSize(text, source))) return text;
  throw invalidValue("bad_metadata", source, text, 'JSON, like {"by":"ann"}');
}

/** Formats a value that was sent as part of a JSON body as metadata, in ASCII. */
export const formatMetadata = (value: unknown): string =>
  // Escapes can make a text six times as long, so its size is checked before them too.
  checkMetadataSize(toAscii(checkMetadataSize(toJson(value), "metadata")), "metadata");

/**
 * Parses metadata; undefined if `formatMetadata` would not restore the exact text, for example
 * because of long numbers.
 */
export function parseMetadata(metadata: string): unknown {
  const value = JSON.parse(metadata) as unknown;
  return toAsciiJson(value) === metadata ? value : undefined;
}

const toAsciiJson = (value: unknown): string => toAscii(toJson(value));

function toJson(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch {
    // JSON.parse accepts any depth, but JSON.stringify overflows the stack.
    throw new Problem(
      "bad_metadata",
      `metadata is nested too deeply; the limit is ${maxMetadataBytes} bytes`,
    );
  }
}

function checkMetadataSize(text: string, source: string): string {
  if (text.length <= maxMetadataBytes) return text;
  const detail = `${source} has ${text.length} bytes; the limit is ${maxMetadataBytes}`;
  throw new Problem("bad_metadata", detail);
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
