import { concatenate } from "../request/body.ts";
import { Problem } from "../../base/problem.ts";
import { quoteValue } from "../../protocol/json/quote.ts";

/** A piece of a field. A field has at least one, which may be empty. */
export interface FormPiece {
  readonly name: string;
  readonly data: Uint8Array;
}

/** The headers of a field are a few lines. */
const maxHeaderBytes = 8192;

/**
 * Reads the fields of a form (multipart/form-data, RFC 7578) while it arrives. `Request.formData`
 * would hold several copies of the form in memory, and decode fields without a file name as text.
 *
 * @throws Problem if the form is invalid or incomplete.
 */
export async function* readForm(
  chunks: AsyncIterable<Uint8Array>,
  contentType: string,
): AsyncGenerator<FormPiece> {
  const delimiter = encode(`\r\n--${boundaryOf(contentType)}`);
  // The first delimiter may be at the very beginning, without an end of line before it.
  let buffer = encode("\r\n");
  /** Null before the first delimiter, and after the last. */
  let name: string | null = null;
  const names = new Set<string>();
  let isComplete = false;
  for await (const chunk of chunks) {
    // The rest of the body has no meaning, but is read: some clients fail otherwise.
    if (isComplete) continue;
    buffer = concatenate([buffer, chunk], buffer.byteLength + chunk.byteLength);
    for (;;) {
      const end = indexOf(buffer, delimiter);
      // Without a delimiter, one may have begun in the last bytes.
      const known = end === -1 ? Math.max(buffer.byteLength - delimiter.byteLength, 0) : end;
      if (name !== null && known > 0) yield { name, data: buffer.subarray(0, known) };
      buffer = buffer.subarray(known);
      if (end === -1) break;
      const headers = readHeaders(buffer, delimiter.byteLength);
      if (headers === null) break;
      isComplete = headers === "end";
      if (headers === "end") break;
      ({ name } = headers);
      if (names.has(name)) throw invalidForm(`it has the field ${quoteValue(name)} more than once`);
      names.add(name);
      yield { name, data: new Uint8Array() };
      buffer = buffer.subarray(headers.size);
    }
  }
  if (!isComplete) throw invalidForm("it has no end; send all of it again");
}

/**
 * Reads the headers of a field after the delimiter.
 *
 * @returns null if they are incomplete, and "end" if the delimiter is the last one.
 */
function readHeaders(
  buffer: Uint8Array,
  delimiterBytes: number,
): { readonly name: string; readonly size: number } | "end" | null {
  const rest = buffer.subarray(delimiterBytes);
  if (rest.byteLength < 2) return null;
  if (rest[0] === hyphen && rest[1] === hyphen) return "end";
  const end = indexOf(rest, headerEnd);
  if (end > maxHeaderBytes || (end === -1 && rest.byteLength > maxHeaderBytes)) {
    throw invalidForm(`the headers of a field exceed ${maxHeaderBytes} bytes`);
  }
  if (end === -1) return null;
  const text = new TextDecoder().decode(rest.subarray(0, end));
  const [, quoted, plain] =
    /^content-disposition:[^\r\n]*?;\s*name=(?:"([^"\r\n]*)"|([^\s;"]+))/im.exec(text) ?? [];
  const name = quoted ?? plain;
  if (name === undefined) throw invalidForm("a field has no name");
  return { name, size: delimiterBytes + end + headerEnd.byteLength };
}

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);

const headerEnd = encode("\r\n\r\n");
const hyphen = 0x2d;

function boundaryOf(contentType: string): string {
  const [, quoted, plain] = /;\s*boundary=(?:"([^"]+)"|([^\s;"]+))/i.exec(contentType) ?? [];
  const boundary = quoted ?? plain;
  // RFC 2046, 5.1.1.
  if (boundary !== undefined && boundary.length <= 70) return boundary;
  throw invalidForm("its Content-Type must have a boundary of 1 to 70 characters");
}

function indexOf(bytes: Uint8Array, wanted: Uint8Array): number {
  let at = bytes.indexOf(wanted[0]!);
  while (at !== -1 && !wanted.every((byte, i) => bytes[at + i] === byte)) {
    at = bytes.indexOf(wanted[0]!, at + 1);
  }
  return at;
}

const invalidForm = (reason: string): Problem =>
  new Problem("bad_body", `the form cannot be read: ${reason}`);
