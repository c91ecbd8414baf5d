import { isBrokenJson, type TypedValue } from "../../files/fields/json-value.ts";
import { quoteValue } from "../../protocol/json/quote.ts";
import type { Context } from "../context.ts";

/** Warns of a stored value that is not the JSON that its content type promises. */
export async function warnOfBrokenJson(
  context: Context,
  key: string,
  value: TypedValue,
): Promise<void> {
  if (!isBrokenJson(value)) return;
  await context.tell(
    `warning: the value of ${quoteValue(key)} was stored with a JSON content type, but is not JSON in UTF-8. If your shell removes quotes, or saves files in UTF-16, write the value to a file in UTF-8 and use --file`,
  );
}
