import { quoteValue } from "../../protocol/json/quote.ts";
import { parseExactJson } from "../../protocol/json/text.ts";
import { toLine, withJson } from "../fields/fields.ts";
import { meaningOf } from "../fields/names.ts";
import { InvalidFile, needsFormat, refuseExcess, withPlace } from "../invalid-file.ts";
import type { JsonObject } from "./elements.ts";
import { convertRecord } from "./json.ts";
import type { RecordReader } from "./record-reader.ts";
import { describeSyntaxError } from "./stray-text.ts";
import type { FileLine } from "../text/lines.ts";

/**
 * Converts an object with a value for each key, like the output of `wrangler kv bulk get`.
 *
 * @param fields the text of each field, like `"a":"1"`.
 */
export async function* readObject(
  fields: AsyncIterable<string>,
  reader: RecordReader,
): AsyncGenerator<FileLine> {
  /** True if objects have the value in a field. The first content that is no text decides for the file. */
  let hasWrappers = reader.choices.wholeRow ? false : undefined;
  let position = 0;
  for await (const field of fields) {
    const place = `element ${position++}`;
    try {
      const [, name, json = ""] = /^\s*("(?:[^"\\]|\\.)*")\s*:(\s*\S[^]*)$/.exec(field) ?? [];
      if (name === undefined) throw new InvalidFile(`is not valid JSON: ${quoteValue(field)}`);
      const [value, key] = [parse(`[${json}]`), parse(`[${name}]`) as string];
      const isWrapped = typeof (value ?? "") !== "string" && (hasWrappers ??= isWrapper(value));
      const text = (isWrapped ? convertWrapper : convertValue)(key, value, json, reader);
      if (text !== null) yield { text, place };
    } catch (error) {
      throw withPlace(error, place);
    }
  }
}

function convertValue(
  key: string,
  value: unknown,
  json: string,
  { report, choices }: RecordReader,
): string | null {
  // `wrangler kv bulk get` has null for a key that does not exist. As an expired key, it cancels an earlier entry.
  if (value === null)
    return report.addKey(key) ? null : JSON.stringify({ key, value: "", expires: 1 });
  if (typeof value === "object" && choices.format === undefined) {
    throw needsFormat(
      `${quoteValue(key)} can be a key with a JSON value, or enclose the records: to store its JSON, choose the format object; ` +
        "to import the records, save them as an array in a file of their own",
    );
  }
  const fields = { key: { name: "key", value: key }, value: { name: "value", value } };
  return toLine(
    typeof value === "string" ? fields : withJson(fields, JSON.stringify(parseExactJson(json))),
    report,
  );
}

/** True for an object like `{"value":"1","metadata":{}}`, but not for data like `{"value":5,"unit":"kg"}`. */
function isWrapper(content: unknown): content is JsonObject {
  if (typeof content !== "object" || !("value" in content! || "value_b64" in content!))
    return false;
  const { value } = content as JsonObject;
  const describesKey = (name: string): boolean => name !== "name" && meaningOf(name) !== null;
  return typeof (value ?? "") === "string" || Object.keys(content).every(describesKey);
}

function convertWrapper(
  key: string,
  value: unknown,
  json: string,
  reader: RecordReader,
): string | null {
  if (!isWrapper(value)) {
    throw new InvalidFile(
      `${quoteValue(key)} is ${quoteValue(value)}, but earlier keys have an object with the field value: to keep each object as it is, store the whole row in the format object`,
      { options: ["format", "wholeRow"] },
    );
  }
  if (reader.choices.format === undefined && "key" in value && value["key"] !== key) {
    throw needsFormat(
      `${quoteValue(key)} contains another key, ${quoteValue(value["key"])}: to use the inner keys, write the objects as an array; ` +
        `to use the names of the fields, choose the format object`,
    );
  }
  if ((value["value"] ?? value["value_b64"] ?? null) === null)
    return convertValue(key, null, json, reader);
  return convertRecord({ ...value, key }, json, reader);
}

function parse(array: string): unknown {
  refuseExcess(array);
  try {
    return (JSON.parse(array) as readonly unknown[])[0];
  } catch (error) {
    throw new InvalidFile(describeSyntaxError(error));
  }
}
