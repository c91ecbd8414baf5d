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

  addKey(key: string): void {
    if (!this.#keys.add(key)) this.count("repeated");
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

export interface Differences {
  /** Columns and fields that were ignored, with the number of keys that have them. */
  readonly ignored?: Readonly<Record<string, number>>;
  /** Keys that occur again in the file: the last one replaces the others. */
  readonly repeated?: number;
  /** Keys that begin or end with a space. */
  readonly spaced?: number;
  /** Keys whose expiry is more than ten years ahead: they never expire. */
  readonly distant_expiry?: number;
  /** Keys whose expiry is 0: they never expire. */
  readonly zero_expiry?: number;
  /** Values that have a JSON content type, but are not JSON. */
  readonly invalid_json?: number;
  /** Values that look like base64, in a file that does not say so. They are imported as text. */
  readonly unmarked_base64?: number;
  /** The key of the last row of a table, if it is a label like "Total". The row is imported. */
  readonly total_row?: string;
  readonly partial?: PartialDump;
}

/** A dump that says that its store has more keys. */
export interface PartialDump {
  /** The keys in the file. */
  readonly keys: number;
  /** The keys in the store, if the dump counts them. */
  readonly total?: number;
}
