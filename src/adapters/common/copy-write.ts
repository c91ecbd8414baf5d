/**
 * For adapters that wait before they call `put`: their caller may change its arguments meanwhile. An invalid argument is
 * passed on as it is, so that the client reports it.
 */
import type { PutOptions, ValueBody } from "../../client/index.ts";
import { checkedJson, dataToJson, isBytes, isStream, toBytes } from "../../client/value.ts";

/** Returns arguments for `put` that store what these would store now. A stream cannot be copied. */
export function copyWrite<Value>(
  value: Value,
  given: PutOptions,
): { readonly body: Value | ValueBody; readonly options: PutOptions } {
  const options = copyOptions(given);
  if (isBytes(value)) return { body: toBytes(value).slice(), options };
  if (isStream(value)) {
    // A stream of Node crashes the process if it fails before it has a reader. That reader still gets the error.
    (value as { on?(event: string, listener: () => void): void }).on?.("error", () => {});
    return { body: value, options };
  }
  const json = toJson(value, dataToJson);
  if (json === undefined) return { body: value, options };
  return { body: json, options: { contentType: "application/json", ...options } };
}

export function copyOptions<Options extends PutOptions>(options: Options): Options {
  const metadataJson = toJson(options.metadata, checkedJson);
  return { ...options, ...(metadataJson && { metadata: undefined, metadataJson }) };
}

/** Returns undefined for a primitive value, which needs no copy, and for an object that is refused. */
function toJson(
  value: unknown,
  format: (data: object) => string | null | undefined,
): string | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  try {
    return format(value) ?? undefined;
  } catch {
    return undefined;
  }
}
