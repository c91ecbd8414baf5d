import { describeExcess } from "../../protocol/json/size.ts";
import { maxJsonValues } from "../../protocol/limits.ts";
/** A value as a transaction or an export has it, or with its bytes in `value`. */
export interface TypedValue {
  readonly content_type?: unknown;
  readonly value?: string | Uint8Array;
  readonly value_b64?: string;
}

const jsonType = /^\s*[^/;]+\/(?:[^;]*\+)?json\s*(?:;|$)/i;

/** True if the content type is one of JSON, but the value is not JSON in UTF-8. It may have a byte order mark. */
export function isBrokenJson({ content_type: type, value, value_b64 = "" }: TypedValue): boolean {
  if (typeof type !== "string" || !jsonType.test(type)) return false;
  try {
    const content = value ?? Uint8Array.fromBase64(value_b64);
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    const text = typeof content === "string" ? content : decoder.decode(content);
    // A warning is not worth the memory of a complex value.
    if (describeExcess(text, maxJsonValues) === null) JSON.parse(text.replace(/^\ufeff/, ""));
    return false;
  } catch {
    return true;
  }
}
