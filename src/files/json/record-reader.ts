import { quoteValue } from "../../protocol/json/quote.ts";
import { parseExactJson } from "../../protocol/json/text.ts";
import { toFields } from "../fields/fields.ts";
import type { Choices } from "../fields/ignored.ts";
import {
  type Fields,
  findMeanings,
  isText,
  type Meaning,
  refuseRepeated,
} from "../fields/names.ts";
import { InvalidFile } from "../invalid-file.ts";
import type { ImportSummary } from "../report/report.ts";
import type { JsonObject } from "./elements.ts";

/** Sorts the fields of the records of one file. All of them have the key and the value in the same fields. */
export class RecordReader {
  readonly report: ImportSummary;
  readonly choices: Choices;
  readonly #names = new Map<Meaning, string>();

  constructor(report: ImportSummary, choices: Choices) {
    this.report = report;
    this.choices = choices;
  }

  read(record: JsonObject, text: string): Fields {
    const names = Object.keys(record);
    // A field with null keeps others from becoming the key or the value.
    const meanings = findMeanings("field", names, this.choices).map((meaning, i) =>
      record[names[i]!] === null && !isText(meaning) ? null : meaning,
    );
    refuseRepeated(names, meanings);
    const all = Object.entries(record).flatMap(([name, value], i) => {
      const meaning = meanings[i]!;
      const isChosen = isText(meaning) && this.#assign(meaning, name);
      if (value === null && meaning !== "key" && meaning !== "value") return [];
      if (value === "" && meaning !== null && meaning !== "metadata" && !isText(meaning)) return [];
      const isLiteral = isChosen && meaning !== "value_b64" && /number|boolean/.test(typeof value);
      const isJson = typeof value !== "string" && (meaning === "metadata" || meaning === "value");
      if (!isJson && !isLiteral) return { name, meaning, value };
      // With each digit of its numbers, which JSON.parse has rounded.
      const exact = (parseExactJson(text) as JsonObject)[name];
      return { name, meaning, value: isLiteral ? JSON.stringify(exact) : exact };
    });
    return toFields(all, this.report, this.choices);
  }

  /** Gives a field the role of the key or the value. Returns true if the user has chosen it. */
  #assign(meaning: Meaning, name: string): boolean {
    const role = meaning === "key" ? "key" : "value";
    const first = this.#names.get(meaning) ?? name;
    this.#names.set(meaning, first);
    const isChosen = this.choices[`${role}Column`] !== undefined;
    if (isChosen ? name === first : name.toLowerCase() === first.toLowerCase()) return isChosen;
    throw new InvalidFile(
      `would take its ${role} from ${quoteValue(name)}, but earlier records have it in ${quoteValue(first)}: give each record the same field for the ${role}`,
    );
  }
}
