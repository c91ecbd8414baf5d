import { encodesText, isBase64 } from "../dumps/base64.ts";
import { KeySet } from "./key-set.ts";

/** The most names of fields that a report lists. */
const maxNames = 50;
const maxNameChars = 200;

/** Notes in what a file differs from the keys that it becomes. */
export class ImportSummary {
  readonly #keys = new KeySet();
  readonly #ignored = new Map<string, number>();
  #repeated = 0;
  #spaced = 0;
  #shortened = 0;
  #zeroExpiry = 0;
  #brokenJson = 0;
  /** Counts the values, and those that decode to text. Null once a value shows that the file is not unmarked base64. */
  #base64: { values: number; texts: number } | null = { values: 0, texts: 0 };
  #totalRow: string | null = null;
  #partial: PartialDump | null = null;

  addKey(key: string): void {
    if (!this.#keys.add(key)) this.#repeated++;
  }

  /** Counts a key that begins or ends with a space, which may only fill its column. */
  noteSpaces(): void {
    this.#spaced++;
  }

  /** Counts a key or value such as 1.23457E+15, to which a spreadsheet shortens long numbers. */
  noteShortened(): void {
    this.#shortened++;
  }

  /** Counts a key whose expiry is 0, and which is stored without one. */
  noteZeroExpiry(): void {
    this.#zeroExpiry++;
  }

  /** Counts a value that is not JSON, although its content type says so. */
  noteBrokenJson(): void {
    this.#brokenJson++;
  }

  /** @param text null if the file states the encoding of the value. */
  noteValue(text: string | null): void {
    if (this.#base64 === null || text?.trim() === "") return;
    if (isBase64(text)) {
      this.#base64.values++;
      if (encodesText(text)) this.#base64.texts++;
    } else this.#base64 = null;
  }

  /** Notes that the last row of a table has a key like "Total", and may hold sums instead of data. */
  noteTotalRow(key: string): void {
    this.#totalRow = key.trim();
  }

  notePartial(partial: PartialDump): void {
    this.#partial = partial;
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
      ...(this.#repeated > 0 && { repeated: this.#repeated }),
      ...(this.#spaced > 0 && { spaced: this.#spaced }),
      ...(this.#shortened > 0 && { shortened: this.#shortened }),
      ...(this.#zeroExpiry > 0 && { zero_expiry: this.#zeroExpiry }),
      ...(this.#brokenJson > 0 && { invalid_json: this.#brokenJson }),
      // Many words and ids are valid base64 too, but few of them decode to text.
      ...(texts > 0 && 2 * texts >= values && { unmarked_base64: values }),
      ...(this.#totalRow !== null && { total_row: this.#totalRow }),
      ...(this.#partial !== null && { partial: this.#partial }),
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
  /** Keys and values such as 1.23457E+15, to which spreadsheets shorten long numbers. */
  readonly shortened?: number;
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
