/** The values that a mirror shows. An update changes them in one synchronous step, in a time proportional to its own size. */
import { QuorumKVError } from "../../client/index.ts";
import type { Update } from "./local-copy.ts";

export class Contents<Value> {
  /** Lacks the keys whose value is not JSON. */
  readonly values = new Map<string, Value>();
  /** The errors of the keys whose value is not JSON. */
  readonly invalid = new Map<string, QuorumKVError>();
  /** The stored texts, which show whether a write has changed a value. */
  readonly #texts = new Map<string, string>();
  readonly #isJson: boolean;

  constructor(isJson: boolean) {
    this.#isJson = isJson;
  }

  /** Returns the keys whose value has changed. */
  apply({ isWhole, values }: Update<string>): string[] {
    const written = isWhole ? new Set([...this.#texts.keys(), ...values.keys()]) : values;
    const changed = [...written.keys()].filter((key) => values.get(key) !== this.#texts.get(key));
    for (const key of changed) this.#set(key, values.get(key));
    return changed;
  }

  #set(key: string, text: string | undefined): void {
    this.invalid.delete(key);
    if (text === undefined) {
      this.#texts.delete(key);
      this.values.delete(key);
      return;
    }
    this.#texts.set(key, text);
    try {
      this.values.set(key, (this.#isJson ? parseFrozen(text) : text) as Value);
    } catch (cause) {
      const message = `the value is not JSON (key ${JSON.stringify(key)}): ${(cause as Error).message}`;
      this.invalid.set(key, new QuorumKVError(message, { code: "bad_value" }, { key }, { cause }));
      this.values.delete(key);
    }
  }
}

/** All readers share a value, so none may change it. Like `kv.get`, this accepts a byte order mark. */
const parseFrozen = (text: string): unknown =>
  JSON.parse(text.replace(/^\uFEFF/, ""), (_, value: unknown) => Object.freeze(value));
