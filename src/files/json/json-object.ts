import { quoteValue } from "../../protocol/json/quote.ts";
import type { Choices } from "../fields/ignored.ts";
import { InvalidFile, needsFormat, refuseExcess, withPlace } from "../invalid-file.ts";
import type { JsonObject } from "./elements.ts";
import { convertRecord } from "./json.ts";
import { describeSyntaxError } from "./stray-text.ts";
import type { FileLine } from "../text/lines.ts";
import type { ImportSummary } from "../report/report.ts";

/**
 * Converts an object with a value for each key, like the output of `wrangler kv bulk get`.
 *
 * @param fields the text of each field, like `"a":"1"`.
 */
export async function* readObject(
  fields: AsyncIterable<string>,
  report: ImportSummary,
  choices: Choices,
): AsyncGenerator<FileLine> {
  let position = 0;
  for await (const field of fields) {
    const place = `element ${position++}`;
    try {
      const text = convertField(field, report, choices);
      if (text !== null) yield { text, place };
    } catch (error) {
      throw withPlace(error, place);
    }
  }
}

const fieldPattern = /^\s*("(?:[^"\\]|\\.)*")\s*:([^]*)$/;

/** Returns null for a key that does not exist, which `wrangler kv bulk get` returns as null. */
function convertField(field: string, report: ImportSummary, choices: Choices): string | null {
  const [, name, text = ""] = fieldPattern.exec(field) ?? [];
  const value = parse(`[${text}]`);
  if (name === undefined) throw new InvalidFile(`is not valid JSON: ${quoteValue(field)}`);
  const key = parse(`[${name}]`) as string;
  if (value === null) return null;
  if (typeof value === "string") return convertRecord({ key, value }, "", report, choices);
  if (typeof value !== "object" || !("value" in value || "value_b64" in value)) {
    throw new InvalidFile(`${quoteValue(key)} must be text, not ${quoteValue(value)}`);
  }
  if (choices.format === undefined && "key" in value && value.key !== key) {
    throw needsFormat(
      `${quoteValue(key)} contains another key, ${quoteValue(value.key)}: to use the inner keys, write the objects as an array; ` +
        `to use the names of the fields, choose the format object`,
    );
  }
  const element: JsonObject = { ...value, key };
  if ((element["value"] ?? element["value_b64"] ?? null) === null) return null;
  // With metadata, or an expiry.
  return convertRecord(element, text, report, choices);
}

function parse(array: string): unknown {
  refuseExcess(array);
  try {
    return (JSON.parse(array) as readonly unknown[])[0];
  } catch (error) {
    throw new InvalidFile(describeSyntaxError(error));
  }
}
