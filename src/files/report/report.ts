import type { Differences } from "../../protocol/import.ts";
import { encodesText, isBase64 } from "../dumps/base64.ts";
import { maxNameChars, maxNames } from "../fields/names.ts";
import { KeySet } from "./key-set.ts";

export type Counted = "repeated" | "spaced" | "zero_expiry" | "distant_expiry" | "invalid_json";

/** Notes in what a file differs from the keys that it becomes. */
export class ImportSummary {
  readonly #keys = new KeySet();
  readonly #ignored = new Map<string, number>();
  readonly #noted: { -readonly [Name in keyof Differences]: Differences[Name] } = {};
  /** Counts the values, and those that decode to text. Null once a value shows that the file is not unmarked base64. */
  #base64: { values: number; texts: number } | null = { values: 0, texts: 0 };

  /** Returns false if the file has had the key before. */
  addKey(key: string): boolean {
    const isNew = this.#keys.add(key);
    if (!isNew) this.count("repeated");
    return isNew;
  }

  count(name: Counted): void {
    this.#noted[name] = (this.#noted[name] ?? 0) + 1;
  }

  note(difference: Pick<Differences, "total_row" | "partial">): void {
    Object.assign(this.#noted, difference);
  }

  /** @param text null if the file states the encoding of the value. */
  noteValue(text: string | null): void {
    if (this.#base64 === null || text?.trim() === "") return;
    if (isBase64(text)) {
      this.#base64.values++;
      if (encodesText(text)) this.#base64.texts++;
    } else this.#base64 = null;
  }

  /** Counts a column or field that has no meaning here, and content. */
  ignore(name: string): void {
    const fits = this.#ignored.size < maxNames && name.length <= maxNameChars;
    const listed = fits || this.#ignored.has(name) ? name : "…";
    this.#ignored.set(listed, (this.#ignored.get(listed) ?? 0) + 1);
  }

  /** Returns only what there is to report. */
  describe(): Differences {
    const { values = 0, texts = 0 } = this.#base64 ?? {};
    return {
      ...(this.#ignored.size > 0 && { ignored: Object.fromEntries(this.#ignored) }),
      ...this.#noted,
      // Many words and ids are valid base64 too, but few of them decode to text.
      ...(texts > 0 && 2 * texts >= values && { unmarked_base64: values }),
    };
  }
}
